import { afterEach, expect, it } from 'vitest';
import { listen, recorder } from '../../../test/support/fixtures/wire.ts';
import type { WireServer } from '../../wire/server/server.ts';
import { saltsTable, summarizeSalts } from './format-salts.ts';
import { fetchSalts } from './query-processes.ts';

let server: WireServer | null = null;
afterEach(async () => {
  await server?.stop(0);
  server = null;
});

it('finds no salted keys if the cluster does not support them, or if no node answers', async () => {
  server = await listen({ keyValue: recorder(() => undefined) });
  const flags = { url: `ringkeep://${server.address}`, timeout: 60_000, json: false };
  expect(await fetchSalts(flags)).toEqual([]);
  await server.stop(0);
  expect(await fetchSalts(flags)).toEqual([]);
});

it('shows binary keys as bytes', () => {
  const salted = {
    keyspace: '',
    key: Buffer.of(255),
    partition: 5,
    node: '',
    waitingWrites: 0,
    automatic: true,
    copies: [],
  };
  expect(summarizeSalts([salted])[0]!.key).toEqual({ $base64: '/w==' });
  expect(saltsTable([salted]).split('\n')[1]).toContain('{"$base64":"/w=="}');
});
