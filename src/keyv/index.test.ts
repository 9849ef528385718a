import { Keyv, type KeyvStoreAdapter } from 'keyv';
import { afterEach, describe, expect, it } from 'vitest';
import { connect, RingkeepError } from '../client/index.ts';
import { KeyvRingkeep, type KeyvRingkeepOptions } from './index.ts';

/** No server listens on this port: it needs privileges, and no service here uses it. */
const db = () => connect('ringkeep://127.0.0.1:1', { requestTimeoutMs: 50 });
const clients: ReturnType<typeof db>[] = [];

function unreachableStore(options?: KeyvRingkeepOptions): KeyvRingkeep {
  const client = db();
  clients.push(client);
  return new KeyvRingkeep(client, options);
}

afterEach(() => {
  for (const client of clients.splice(0)) client.destroy();
});

/** Every method of a Keyv, with its result if nothing was found or done. */
const CALLS: readonly (readonly [string, (keyv: Keyv) => Promise<unknown>, unknown])[] = [
  ['get', (keyv) => keyv.get('a'), undefined],
  ['getMany', (keyv) => keyv.getMany(['a', 'b']), [undefined, undefined]],
  ['getRaw', (keyv) => keyv.getRaw('a'), undefined],
  ['has', (keyv) => keyv.has('a'), false],
  ['hasMany', (keyv) => keyv.hasMany(['a', 'b']), [false, false]],
  ['set', (keyv) => keyv.set('a', 1), false],
  ['setMany', (keyv) => keyv.setMany([{ key: 'a', value: 1 }]), [false]],
  ['delete', (keyv) => keyv.delete('a'), false],
  ['deleteMany', (keyv) => keyv.deleteMany(['a', 'b']), false],
  ['clear', (keyv) => keyv.clear(), undefined],
];

describe('a Keyv whose cluster is down', () => {
  it.each(CALLS)('emits one error for %s, and finds or does nothing', async (_name, call, result) => {
    const keyv = new Keyv({ store: unreachableStore() });
    const codes: string[] = [];
    keyv.on('error', (error: RingkeepError) => codes.push(error.code));
    expect(await call(keyv)).toEqual(result);
    expect(codes).toEqual(['UNAVAILABLE']);
  });

  it.each(CALLS)('rejects %s if the store and the Keyv are configured to throw', async (_name, call) => {
    const keyv = new Keyv({ store: unreachableStore({ throwOnErrors: true }), throwOnErrors: true });
    await expect(call(keyv)).rejects.toBeInstanceOf(RingkeepError);
  });

  it('does not end an iteration as if it were complete', async () => {
    const keyv = new Keyv({ store: unreachableStore() });
    await expect(keyv.iterator?.({}).next()).rejects.toBeInstanceOf(RingkeepError);
  });
});

describe('a store', () => {
  it("fits Keyv's types", () => {
    const store: KeyvStoreAdapter = unreachableStore();
    expect(store.opts).toBeTypeOf('object');
  });

  it('refuses invalid options and namespaces', () => {
    expect(() => unreachableStore({ ttl: 1 } as KeyvRingkeepOptions)).toThrow('there is no option "ttl"');
    expect(() => new Keyv({ store: unreachableStore(), namespace: 'n'.repeat(60) })).toThrow('has 65 bytes');
    expect(() => new Keyv({ store: unreachableStore(), namespace: {} as string })).toThrow(
      'must be a string',
    );
    expect(() => new KeyvRingkeep(undefined as never)).toThrow('takes a client or the URL');
    for (const options of [{ keyspace: undefined }, { keyspace: '' }, { throwOnErrors: 'true' }])
      expect(() => unreachableStore(options as never)).toThrow('INVALID_ARGUMENT');
  });

  it('refuses arguments that would reach other entries than were meant', async () => {
    const store = Object.assign(unreachableStore(), { namespace: 'pages' });
    for (const call of [
      () => store.deleteMany('ab' as never),
      () => store.clear(...(['other'] as unknown as [])),
      () => store.iterator('').next(),
    ])
      await expect(call()).rejects.toThrow('INVALID_ARGUMENT');
  });

  it('is disconnected by await using', async () => {
    const store = new KeyvRingkeep('ringkeep://127.0.0.1:1', { throwOnErrors: true });
    {
      await using _ = store;
    }
    await expect(store.get('a')).rejects.toMatchObject({ code: 'CLOSED' });
  });

  it('does not close a client that it was given, and closes one that it created', async () => {
    const shared = unreachableStore();
    await shared.disconnect();
    const own = new KeyvRingkeep('ringkeep://127.0.0.1:1', { throwOnErrors: true });
    await own.disconnect();
    await expect(own.get('a')).rejects.toMatchObject({ code: 'CLOSED' });
    shared.on('error', () => undefined);
    const [client] = clients;
    await expect(client!.get('a')).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  });
});
