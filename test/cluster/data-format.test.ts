/** The number in a node's FORMAT file, which keeps earlier builds away from logs that they cannot read. */
import { dirname } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import {
  EXPIRY_PROTOCOL,
  KEEP_TTL_PROTOCOL,
  RENEWAL_PROTOCOL,
  TRANSACTION_PROTOCOL,
  UNGATED_PROTOCOL,
  VALUE_LOG_PROTOCOL,
} from '../../src/common/protocol-versions.ts';
import { StoreFiles } from '../../src/disk/tables/index.ts';
import { ValueLog } from '../../src/node/store/values/value-log.ts';
import {
  formatOf,
  InProcessCluster,
  SHORT_LOG,
  shortenLogs,
  valueFilesOf,
} from '../support/in-process-cluster.ts';
import { keyIn, stallCommit } from '../support/unfinished-transactions.ts';
import { soon } from '../support/wait.ts';

const NODES = ['n1', 'n2', 'n3'];
const HELD = { protocolMax: UNGATED_PROTOCOL };

/** Starts or restarts the router, and waits until the gate is at its highest protocol version. */
async function setGate(site: InProcessCluster, gate: number): Promise<void> {
  await site.routers.get('r1')?.stop();
  await site.router('r1', { protocolMax: gate });
  if (site.nodes.size === 0) await site.startNodes(['r1']);
  await soon(async () => expect((await site.status('r1')).topology?.protocolGate).toBe(gate));
}

/** Appends entries of protocol 6 to all partitions. */
async function writeConditionally(site: InProcessCluster): Promise<void> {
  const client = site.client('r1');
  for (let at = 0; at < 16; at++) await client.put(`key:${at}`, at, { ifAbsent: true });
}

it('rises on a node that receives entries of protocol 6 without having seen the gate', async () => {
  const site = new InProcessCluster();
  await setGate(site, UNGATED_PROTOCOL);
  await site.waitUntilSettled('r1');
  await site.nodes.get('n3')!.stop();
  await setGate(site, EXPIRY_PROTOCOL);
  await soon(() => expect([formatOf(site, 'n1'), formatOf(site, 'n2')]).toEqual([2, 2]));
  await writeConditionally(site);
  await setGate(site, UNGATED_PROTOCOL);
  expect(formatOf(site, 'n3')).toBe(1);

  await site.startNodes(['r1'], ['n3']);
  const client = site.client('r1');
  await soon(() => client.put('key:0', 'behind them in the log', { ack: 'all' }));
  expect(formatOf(site, 'n3')).toBe(2);
});

it('falls on a node that is held at protocol 5 only once these entries have left its log', async () => {
  const site = new InProcessCluster();
  await setGate(site, EXPIRY_PROTOCOL);
  await site.waitUntilSettled('r1');
  await writeConditionally(site);
  await setGate(site, UNGATED_PROTOCOL);
  const client = site.client('r1');
  const restartHeld = async (options = {}) => {
    await site.nodes.get('n3')!.stop();
    await site.startNodes(['r1'], ['n3'], { ...HELD, ...options });
    await soon(() => client.put('filler', '', { ack: 'all' }));
  };
  await restartHeld();
  expect(formatOf(site, 'n3')).toBe(2);

  await restartHeld(SHORT_LOG);
  // All of this goes to one partition. The entries of the idle ones must leave the log too.
  await soon(
    async () => {
      await client.put('filler', 'x'.repeat(32_768), { ack: 'all' });
      expect(site.logged('format_lowered')).toMatchObject([{ by: 'n3' }]);
    },
    { timeout: 50_000 },
  );
  expect(NODES.map((node) => formatOf(site, node))).toEqual([2, 2, 1]);
});

it('rises with the first transaction, and falls only after held nodes have finished the last one', async () => {
  const site = new InProcessCluster();
  const formats = (): number[] => NODES.map((node) => formatOf(site, node));
  await setGate(site, TRANSACTION_PROTOCOL);
  await site.waitUntilSettled('r1');
  await writeConditionally(site);
  await soon(() => expect(formats()).toEqual([2, 2, 2]));
  const client = site.client('r1');
  const keys = [0, 1, 2, 3].map((partition) => keyIn(partition, 'account'));
  const resume = await stallCommit(client, keys, 'committed');
  await soon(() => expect(formats()).toEqual([3, 3, 3]));

  await setGate(site, EXPIRY_PROTOCOL);
  for (const node of NODES) {
    await site.nodes.get(node)!.stop();
    await site.startNodes(['r1'], [node], { protocolMax: EXPIRY_PROTOCOL, ...SHORT_LOG });
    await soon(() => client.put('filler', '', { ack: 'all' }));
  }
  await site.waitUntilBalanced('r1');
  await shortenLogs(site, client, NODES);
  await shortenLogs(site, client, NODES);
  expect(formats()).toEqual([3, 3, 3]);
  resume();
  expect(await client.getMany(keys, { timeoutMs: 60_000 })).toEqual(keys.map(() => 'committed'));
  await soon(async () => {
    await client.put('filler', 'x'.repeat(32_768), { ack: 'all' });
    expect(formats()).toEqual([2, 2, 2]);
  });
});

it('rises to 4 before the first file of the value log, and neither for small values nor below its gate', async () => {
  const site = new InProcessCluster();
  const formatsAtCreation: number[] = [];
  const { create } = StoreFiles.prototype;
  const spy = vi.spyOn(StoreFiles.prototype, 'create').mockImplementation(function (this: StoreFiles, name) {
    formatsAtCreation.push(formatOf({ directory: dirname(this.directory) }, '.'));
    return create.call(this, name);
  });
  onTestFinished(() => spy.mockRestore());
  await site.router('r1', { protocolMax: EXPIRY_PROTOCOL, initialNodes: 1, replicationFactor: 1 });
  await site.startNodes(['r1'], ['n1'], SHORT_LOG);
  const client = site.client('r1');
  await client.put('below the gate', 'x'.repeat(5_000), { timeoutMs: 60_000 });
  await shortenLogs(site, client, ['n1']);
  expect([formatOf(site, 'n1'), valueFilesOf(site, 'n1')]).toEqual([2, []]);

  await setGate(site, VALUE_LOG_PROTOCOL);
  await shortenLogs(site, client, ['n1']);
  expect([formatOf(site, 'n1'), valueFilesOf(site, 'n1')]).toEqual([2, []]);

  await soon(async () => {
    await client.put('large', 'y'.repeat(5_000));
    expect(valueFilesOf(site, 'n1')).toHaveLength(1);
  });
  expect(formatsAtCreation).toEqual([4]);
  expect(await client.getMany(['below the gate', 'large'])).toEqual(['x'.repeat(5_000), 'y'.repeat(5_000)]);
});

it.each([
  // From the gate RENEWAL_PROTOCOL on, the value log compresses these values.
  { raised: 5, gate: RENEWAL_PROTOCOL, protocolMax: EXPIRY_PROTOCOL, lowered: 2 },
  { raised: 5, gate: RENEWAL_PROTOCOL, protocolMax: UNGATED_PROTOCOL, lowered: 1 },
  { raised: 4, gate: VALUE_LOG_PROTOCOL, protocolMax: EXPIRY_PROTOCOL, lowered: 2 },
  { raised: 4, gate: VALUE_LOG_PROTOCOL, protocolMax: UNGATED_PROTOCOL, lowered: 1 },
])(
  'falls from $raised on a node held at protocol $protocolMax only after its values have moved back',
  async ({ raised, gate, protocolMax, lowered }) => {
    const site = new InProcessCluster();
    await site.router('r1', { protocolMax: gate, initialNodes: 1, replicationFactor: 1 });
    await site.startNodes(['r1'], ['n1'], SHORT_LOG);
    const client = site.client('r1');
    const values = new Map(Array.from({ length: 40 }, (_, at) => [`key:${at}`, `${at},`.repeat(3_000)]));
    await soon(async () => {
      await client.putMany(values);
      expect(valueFilesOf(site, 'n1')).not.toEqual([]);
    });
    await shortenLogs(site, client, ['n1']);
    const formatsAtRemoval: number[] = [];
    const deleteFiles = ValueLog.prototype.delete;
    const spy = vi.spyOn(ValueLog.prototype, 'delete').mockImplementation(async function (
      this: ValueLog,
      numbers,
    ) {
      if (numbers.length > 0) {
        // After this, only the value log holds the format up.
        await shortenLogs(site, client, ['n1']);
        await shortenLogs(site, client, ['n1']);
        formatsAtRemoval.push(formatOf(site, 'n1'));
      }
      return deleteFiles.call(this, numbers);
    });
    onTestFinished(() => spy.mockRestore());

    await setGate(site, protocolMax);
    const restartHeld = async (): Promise<void> => {
      await site.nodes.get('n1')!.stop();
      await site.startNodes(['r1'], ['n1'], { protocolMax, ...SHORT_LOG });
    };
    await restartHeld();
    await soon(() => expect([formatOf(site, 'n1'), valueFilesOf(site, 'n1')]).toEqual([lowered, []]));
    expect(formatsAtRemoval).toEqual([raised]);
    await restartHeld();
    expect(await client.getMany(values.keys(), { timeoutMs: 60_000 })).toEqual([...values.values()]);
  },
);

it.each([
  { protocolMax: RENEWAL_PROTOCOL, lowered: 5 },
  { protocolMax: VALUE_LOG_PROTOCOL, lowered: 4 },
])(
  'rises to 7 only with the first keepTtl, and falls to $lowered again',
  async ({ protocolMax, lowered }) => {
    const site = new InProcessCluster();
    await site.router('r1', { protocolMax: KEEP_TTL_PROTOCOL, initialNodes: 1, replicationFactor: 1 });
    await site.startNodes(['r1'], ['n1'], SHORT_LOG);
    const client = site.client('r1');
    await client.put('k', 'x'.repeat(5_000), { ttlMs: 3_600_000 });
    const { expiresAt } = (await client.getEntry('k'))!;
    await soon(() => expect(formatOf(site, 'n1')).toBe(5));
    const value = 'y'.repeat(5_000);
    await client.put('k', value, { keepTtl: true });
    expect(formatOf(site, 'n1')).toBe(7);

    await setGate(site, protocolMax);
    await site.nodes.get('n1')!.stop();
    await site.startNodes(['r1'], ['n1'], { protocolMax, ...SHORT_LOG });
    await shortenLogs(site, client, ['n1']);
    await soon(() => expect(formatOf(site, 'n1')).toBe(lowered));
    expect(await client.getEntry('k')).toMatchObject({ value, expiresAt });
  },
);
