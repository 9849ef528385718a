/** Packs both packages, once for all tests of this folder. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TestProject } from 'vitest/node';
import { ROOT, runIn } from '../support/user-project.ts';

declare module 'vitest' {
  interface ProvidedContext {
    /** The tarball and its contents. */
    packed: { file: string; paths: string[] };
    /** The tarball of `ringkeep-client`. */
    packedClient: string;
  }
}

export async function setup(project: TestProject): Promise<() => void> {
  const directory = mkdtempSync(join(tmpdir(), 'ringkeep-packed-'));
  const output = await runIn(ROOT, 'npm', ['pack', '--json', '--silent', '--pack-destination', directory]);
  const [{ filename, files }]: [{ filename: string; files: { path: string }[] }] = JSON.parse(
    output.slice(output.indexOf('[\n')),
  );
  project.provide('packed', { file: join(directory, filename), paths: files.map(({ path }) => path) });
  const client = await runIn(ROOT, 'npm', [
    'run',
    '--silent',
    'pack:client',
    '--',
    '--pack-destination',
    directory,
  ]);
  project.provide('packedClient', join(directory, client.trim()));
  return () => rmSync(directory, { recursive: true });
}
