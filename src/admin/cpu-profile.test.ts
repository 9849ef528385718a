import { url } from 'node:inspector';
import { expect, it } from 'vitest';
import { isProfiling, recordCpuProfile } from './cpu-profile.ts';

it('announces a profile before it starts, and records one at a time without opening a port', async () => {
  const announced: boolean[] = [];
  const first = recordCpuProfile(1, () => announced.push(isProfiling()));
  await expect(recordCpuProfile(1)).rejects.toMatchObject({ code: 'OVERLOADED' });
  expect([announced, isProfiling(), url()]).toEqual([[true], true, undefined]);
  const { nodes, samples, timeDeltas } = JSON.parse((await first).json);
  expect(nodes[0].callFrame.functionName).toBe('(root)');
  expect(samples).toHaveLength(timeDeltas.length);
  expect(isProfiling()).toBe(false);
});

it.each([0, 60_001, Number.NaN])('refuses a duration of %d ms', async (durationMs) => {
  await expect(recordCpuProfile(durationMs)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(isProfiling()).toBe(false);
});
