/** Starts the Chromium that is installed, for the console's tests and its screenshot. */
import { type Browser, chromium } from 'playwright-core';
import { findProgram } from '../../lab/chaos/os/tools.ts';
import { requirePackages } from './programs.ts';

const FLAGS = [
  ...['--disable-gpu', '--disable-quic', '--no-first-run', '--disable-sync'],
  ...['--disable-background-networking', '--disable-component-update'],
  // The browser reaches nothing but this machine.
  '--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1, EXCLUDE localhost',
];

/** Launches the program that RINGKEEP_CHROMIUM names, or else `chromium` on the PATH. */
export function launchChromium(): Promise<Browser> {
  const setting = process.env.RINGKEEP_CHROMIUM;
  if (!setting) requirePackages('chromium');
  return chromium.launch({ executablePath: setting || findProgram('chromium')!, args: FLAGS });
}
