/** `ringkeep split`: its refusals, its settings and its JSON. test/e2e/operator-guides.test.ts runs the manual's examples. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { grpcConnector } from '../../src/wire/dial/index.ts';
import { openCluster } from '../support/cluster.ts';
import { runInProcess } from '../support/in-process-command.ts';
import { soon } from '../support/wait.ts';

async function setUp() {
  const { url } = await openCluster({ nodes: 1, partitions: 3, storage: 'disk' });
  const split = (line: string) => runInProcess('split', ...line.split(' '), '--url', url);
  return { split, json: async (line: string) => JSON.parse((await split(`${line} --json`)).stdout) };
}

it('refuses slips, and splits nothing', async () => {
  const { split, json } = await setUp();
  for (const [line, text] of Object.entries({
    '--partitions 6': 'add --yes',
    '--partitions 2 --yes': 'already has 3 partitions',
    '--partitions 4096 --yes': 'at most 3072',
    '6 --yes': 'with --partitions',
    '--stop --partitions 6': 'cannot be combined',
    '--plan --automatic on': 'cannot be combined',
    '--automatic yes': 'on or off',
    '--size 4': 'give a unit',
  }))
    await expect(split(line), line).rejects.toThrow(text);
  expect(await json('--show')).toMatchObject({ target: 3, settings: { automatic: false } });
});

it('changes only the given settings of splits', async () => {
  const { json } = await setUp();
  await json('--automatic on --size 8GiB');
  expect((await json('--load 5')).settings).toEqual({
    automatic: true,
    sizeBytes: 2 ** 33,
    requestsPerSecond: 5,
  });
  expect((await json('--automatic off')).settings).toMatchObject({ automatic: false, sizeBytes: 2 ** 33 });
});

it('refuses a split for which a disk is too small, unless it is forced', async () => {
  const { split, json } = await setUp();
  await soon(async () => expect((await json('--plan')).nodes[0].freeBytes).toBeGreaterThan(0));
  const { adminStatus } = grpcConnector;
  const spy = vi.spyOn(grpcConnector, 'adminStatus').mockImplementation(async (...args) => {
    const reply = await adminStatus(args[0], args[1], 30_000);
    for (const { vitals } of reply.nodes) if (vitals) vitals.diskFreeBytes = 1_024;
    return reply;
  });
  onTestFinished(() => spy.mockRestore());
  expect(await split('--plan')).toMatchObject({
    status: 1,
    stdout: expect.stringContaining('the disk of n1 needs'),
  });
  await expect(split('--yes')).rejects.toThrow('and has 1.0 KiB');
  expect(await json('--yes --force')).toMatchObject({ state: 'idle', partitions: 6 });
  expect(await split('--partitions 6')).toMatchObject({
    status: 0,
    stdout: 'The cluster has 6 partitions.\n',
  });
});
