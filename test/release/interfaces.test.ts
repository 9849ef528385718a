/** This build keeps the exports, types, gRPC calls, commands, flags and HTTP routes of every release. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { type Build, programOf, rootOf, useRelease } from '../support/installed-release.ts';
import { freePort } from '../support/processes.ts';
import { RELEASES, WITH_TRANSACTIONS } from '../support/releases.ts';
import {
  commandsAndFlags,
  exportedTypes,
  exportedValues,
  grpcSchema,
  httpSchema,
  missingFrom,
} from '../support/surface.ts';
import { soon } from '../support/wait.ts';

/** The facts of this build by their kind, which are listed once for all releases. */
const present: Record<string, string[]> = {};

describe.each(RELEASES)('after $commit, this build', (release) => {
  useRelease(release);

  it.each([
    ['exported values', exportedValues, 'ringkeep connect'],
    ['exported types', exportedTypes, 'ringkeep RingkeepClient.put takes 2 arguments'],
    ['gRPC calls and fields', grpcSchema, '.ringkeep.v1.ScanOperation.partition = 1: uint32'],
    // The first release does not export its parser.
    ...(release.commit === '642f510'
      ? []
      : [['commands and flags', commandsAndFlags, 'ringkeep get --json'] as const]),
  ] as const)('keeps all %s of the released package', async (kind, list, example) => {
    const then = await list(rootOf('released'));
    expect(then).toContain(example);
    present[kind] ??= await list(rootOf('present'));
    expect(missingFrom(present[kind], then)).toEqual([]);
  });

  // The earlier releases have no gateway.
  if (!WITH_TRANSACTIONS.includes(release)) return;

  it('keeps every route, parameter and field of the HTTP API', async () => {
    const { url } = await openCluster({ nodes: 1 });
    const schemaOf = async (build: Build): Promise<string[]> => {
      const address = `127.0.0.1:${await freePort()}`;
      const args = [programOf(build), 'gateway', '--url', url, '--listen', address];
      const gateway = spawn(process.execPath, args, { stdio: 'ignore' });
      const exited = once(gateway, 'exit');
      onTestFinished(async () => {
        gateway.kill('SIGKILL');
        await exited;
      });
      const read = (): Promise<Response> => fetch(`http://${address}/v1/openapi.json`);
      await soon(async () => expect((await read()).status).toBe(200));
      return httpSchema(await (await read()).json());
    };
    const then = await schemaOf('released');
    expect(then).toContain('/paths//v1/transactions/get');
    expect(missingFrom(await schemaOf('present'), then)).toEqual([]);
  });
});
