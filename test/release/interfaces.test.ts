/** This build keeps the exports, types, gRPC calls, commands, flags and HTTP routes of the last release, apart from the listed breaks. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { describe, expect, it, onTestFinished } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { type Build, programOf, rootOf, useLastRelease } from '../support/installed-release.ts';
import { freePort } from '../support/processes.ts';
import { LAST_RELEASE } from '../support/releases.ts';
import {
  commandsAndFlags,
  exportedTypes,
  exportedValues,
  grpcSchema,
  httpSchema,
  missingFrom,
} from '../support/surface.ts';
import { soon } from '../support/wait.ts';

/**
 * The facts of the last release that this build drops on purpose, by their kind. Each has its upgrade step in the changelog.
 * Empty the lists when the next release is packed.
 */
const BREAKS: Readonly<Record<string, readonly string[]>> = {
  'exported types': [
    // `findRange` takes ranges, so that an object from a request cannot become a query.
    ...['prefix', 'gt', 'gte', 'lt', 'lte', 'limit', 'after'].map((name) => `ringkeep IndexQuery.${name}`),
    // This option let a write be dropped.
    'ringkeep KeyReuseOptions',
    'ringkeep KeyReuseOptions.skipReusedKeys',
    'ringkeep KeyReuseOptions requires {}',
    'ringkeep WatchItem',
    // Every admitted client and server can follow a split.
    ...['old_servers', 'old_clients'].map((kind) => `ringkeep SplitObstacle.kind may be '${kind}'`),
    ...['', '.address', '.user', '.protocol', '.server'].map((field) => `ringkeep SplitOldClient${field}`),
    'ringkeep SplitPlan.oldClients',
  ],
  'gRPC calls and fields': [
    'Append.entries = 4: bytes[]',
    // A subscription now keeps its ranges, and gets the changes themselves.
    'Changes.news = 9: WatchNews',
    'Changes.node = 8: string',
    'WatchHit.after = 3: uint64',
    'WatchHit.log = 2: uint32',
    'WatchHit.range = 1: uint32',
    'WatchNews.hits = 2: WatchHit[]',
    'WatchNews.logs = 1: WatchedLog[]',
    'WatchSubscription.logs = 2: WatchedLog[]',
    'WatchSubscription.ranges = 1: WatchedRange[]',
    'WatchedRange.logs = 4: bytes',
  ].map((field) => `.ringkeep.v1.${field}`),
  'commands and flags': ['node', 'router'].map((command) => `ringkeep ${command} --protocol-max VALUE`),
  'HTTP API': ['/v1/watch', '/v1/keyspaces/{keyspace}/watch'].flatMap((path) =>
    ['', '/name', '/in', '/description', '/schema', '/schema/type', '/schema/type boolean'].map(
      (part) => `/paths/${path}/get/parameters/positions${part}`,
    ),
  ),
};

function expectKept(kind: string, present: readonly string[], released: readonly string[]): void {
  expect(new Set(missingFrom(present, released))).toEqual(new Set(BREAKS[kind]));
}

describe(`after ${LAST_RELEASE.commit}, this build`, () => {
  useLastRelease();

  it.each([
    ['exported values', exportedValues, 'ringkeep connect'],
    ['exported types', exportedTypes, 'ringkeep RingkeepClient.put takes 2 arguments'],
    ['gRPC calls and fields', grpcSchema, '.ringkeep.v1.ScanOperation.partition = 1: uint32'],
    ['commands and flags', commandsAndFlags, 'ringkeep get --json'],
  ] as const)('keeps the %s of the released package', async (kind, list, example) => {
    const then = await list(rootOf('released'));
    expect(then).toContain(example);
    expectKept(kind, await list(rootOf('present')), then);
  });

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
    expectKept('HTTP API', await schemaOf('present'), then);
  });
});
