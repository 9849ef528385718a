/**
 * Usage: node scripts/measure-up.mjs BUILT_FOLDER [PAIRS]
 * Times `ringkeep up` of a new cluster until it is ready, in this build and in another one, open and secure. The two
 * builds take turns to go first. Prints the median times, and the median and quartiles of the ratios within pairs.
 */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';

const [other, pairs = 15] = process.argv.slice(2);
if (other === undefined) throw new Error('usage: node scripts/measure-up.mjs BUILT_FOLDER [PAIRS]');
const FOLDERS = [other, join(import.meta.dirname, '..')];
/** A server saves its code cache after one second. */
const WARM_UP_MS = 2_000;
const home = mkdtempSync(join(tmpdir(), 'ringkeep-measure-'));

async function time(folder, flags, stayMs = 0) {
  const args = [join(folder, 'bin/ringkeep.js'), 'up', '--ephemeral', '--json', '--port', '0', ...flags];
  const startedAt = performance.now();
  const up = spawn(process.execPath, args, { env: { HOME: home }, stdio: ['ignore', 'pipe', 'inherit'] });
  const closed = once(up, 'close');
  const [line] = await Promise.race([once(createInterface({ input: up.stdout }), 'line'), closed]);
  const ms = performance.now() - startedAt;
  if (typeof line !== 'string') throw new Error(`up of ${folder} has ended with status ${line}`);
  await delay(stayMs);
  up.kill('SIGINT');
  await closed;
  return ms;
}

const quantile = (values, fraction) =>
  values.toSorted((a, b) => a - b)[Math.round((values.length - 1) * fraction)];

async function compare(flags) {
  const times = [[], []];
  for (const folder of FOLDERS) await time(folder, flags, WARM_UP_MS);
  for (let pair = 0; pair < Number(pairs); pair += 1)
    for (const at of [pair % 2, 1 - (pair % 2)]) times[at].push(await time(FOLDERS[at], flags));
  const ratios = times[1].map((ms, pair) => ms / times[0][pair]);
  const [low, median, high] = [0.25, 0.5, 0.75].map((fraction) => quantile(ratios, fraction).toFixed(2));
  const [otherMs, thisMs] = times.map((all) => Math.round(quantile(all, 0.5)));
  return { otherMs, thisMs, ratio: `${median} (${low} to ${high})` };
}

try {
  console.table({ open: await compare([]), secure: await compare(['--secure']) });
} finally {
  rmSync(home, { recursive: true, force: true });
}
