/** Tests that no release without encryption opens an encrypted directory, whose records it would take for damage. */
import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../src/client/index.ts';
import { PROTOCOL_MAX } from '../../src/common/protocol-versions.ts';
import { ENCRYPTED_FORMAT } from '../../src/node/meta/format.ts';
import { type CommandResult, runProgram } from '../support/command.ts';
import { describeFiles, keyText } from '../support/encryption.ts';
import { expectGolden, goldenDirectory, unpackGolden } from '../support/golden.ts';
import { formatOf } from '../support/in-process-cluster.ts';
import {
  type ClusterProcess,
  type ProcessCluster,
  prepareCluster,
  setMasterKeys,
} from '../support/processes.ts';
import { RELEASES, WITH_SPLITS } from '../support/releases.ts';
import { INSTALL_MS, makeProject } from '../support/user-project.ts';

const TOO_NEW = { status: 1, stderr: expect.stringContaining('FORMAT_TOO_NEW') };
const WITHOUT_ENCRYPTION = RELEASES.filter((release) => !WITH_SPLITS.includes(release));
const golden = goldenDirectory(`format-${ENCRYPTED_FORMAT}`);

async function unpacked(): Promise<ProcessCluster> {
  const cluster = await prepareCluster({ partitions: golden.partitions });
  await unpackGolden(golden, cluster.directory);
  return cluster;
}

describe.each(WITHOUT_ENCRYPTION)('the release $commit', ({ packed }) => {
  let project: string;
  beforeAll(async () => {
    project = await makeProject(packed);
    return () => rmSync(project, { recursive: true, force: true });
  }, INSTALL_MS);

  function run({ data, address }: ClusterProcess, ...args: string[]): Promise<CommandResult> {
    const program = join(project, 'node_modules/ringkeep/bin/ringkeep.js');
    const place = ['--data', data, '--listen', address];
    return runProgram(process.execPath, [program, ...args, ...place, '--json']);
  }

  function runNode(cluster: ProcessCluster): Promise<CommandResult> {
    return run(cluster.node('n1'), 'node', '--id', 'n1', '--router', cluster.router.address);
  }

  it("says that the format of a node's encrypted directory is too new", async () => {
    expect(await runNode(await unpacked())).toMatchObject(TOO_NEW);
  });

  it('refuses the encrypted directories of a node and a router, which stay usable', async () => {
    const cluster = await unpacked();
    const { data } = cluster.node('n1');
    const before = describeFiles(data);
    expect((await runNode(cluster)).status).toBeGreaterThan(0);
    expect(describeFiles(data).filter((file) => !file.startsWith('lock/'))).toEqual(before);
    expect(await run(cluster.router, 'router')).toMatchObject(TOO_NEW);

    setMasterKeys(cluster, golden.masterKey);
    await cluster.start();
    await cluster.whenHealthy();
    const db = connect(cluster.url);
    onTestFinished(() => db.destroy());
    await expectGolden(db, golden, 'linearizable');
    for (const each of cluster.processes)
      for (const event of ['damage_found', 'record_rebuilt'])
        expect(await each.logged(event), `${each.name} ${event}`).toEqual([]);
  });
});

it('--protocol-max never lowers the format of an encrypted directory', async () => {
  const protocols = RELEASES.map(({ protocol }) => protocol);
  const cluster = await prepareCluster({ nodes: 1, partitions: 1 });
  setMasterKeys(cluster, keyText('downgrade'));
  const db = connect(cluster.url, { requestTimeoutMs: 60_000 });
  onTestFinished(() => db.destroy());
  // The router keeps the protocol gate low, so that the node may go back.
  const limit = (each: ClusterProcess, protocol: number): (() => void) =>
    each.wrapLaunch((launch) => ({ ...launch, args: [...launch.args, '--protocol-max', `${protocol}`] }));
  limit(cluster.router, Math.min(...protocols));
  const node = cluster.node('n1');
  const large = 'large '.repeat(2_000);
  for (const [round, protocol] of [protocols[0]!, PROTOCOL_MAX, ...protocols.toReversed()].entries()) {
    const lift = limit(node, protocol);
    await cluster.start();
    await db.put(`${round}`, large);
    for (let earlier = 0; earlier <= round; earlier++) expect(await db.get(`${earlier}`)).toBe(large);
    expect(await node.kill('SIGTERM')).toBe(0);
    expect(formatOf(cluster, node.name), `protocol ${protocol}`).toBe(ENCRYPTED_FORMAT);
    lift();
  }
});
