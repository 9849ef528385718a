/** Has a correct call of every public method, and says how to get the object that it is called on. */
import * as sdk from '../../../src/client/index.ts';
import { KeyvRingkeep } from '../../../src/keyv/index.ts';
import { RingkeepLevel } from '../../../src/level/index.ts';
import { INDEXES, PATIENT, type World } from './world.ts';

/** Stands for a running transaction among the arguments. */
export const TX = Symbol('transaction');

/** The arguments of a call. */
export type Sample =
  readonly unknown[] | ((world: World) => readonly unknown[] | Promise<readonly unknown[]>);

/** How the methods of one exported type are tried. */
export interface Subject {
  /** Runs once for each method. It adds data, or resolves with another world. */
  readonly prepare?: (world: World, method: string) => Promise<unknown>;
  /** Runs for each try, and passes `use` an object of the type. */
  readonly lend: (world: World, use: (target: object) => Promise<void>, method: string) => Promise<unknown>;
  /** True if the object belongs to a transaction, which commits after `use`, and has the only timeout and signal. */
  readonly isInTransaction?: boolean;
  /** True if the object writes by itself while it is open, so that changed data proves nothing. */
  readonly isBusy?: boolean;
  readonly samples: Readonly<Record<string, Sample>>;
}

type Samples = Subject['samples'];

const noop = (): void => {};
const DOCUMENT = { email: 'eve@example.com', age: 7 };
let serial = 0;
const newName = (): string => `name-${serial++}`;

/** Ends whatever can be ended. */
export async function dispose(value: unknown): Promise<void> {
  const closable = Object(value) as Partial<AsyncDisposable & Disposable>;
  await (closable[Symbol.asyncDispose] ?? closable[Symbol.dispose])?.call(closable);
}

function of(get: (world: World) => object, samples: Samples, prepare?: Subject['prepare']): Subject {
  return { lend: (world, use) => use(get(world)), samples, ...(prepare && { prepare }) };
}

/** Describes objects that are opened for each try, and closed afterwards. */
function opened(open: (world: World) => object | Promise<object>, samples: Samples): Subject {
  const lend: Subject['lend'] = async (world, use) => {
    const target = await open(world);
    await use(target).finally(() => dispose(target));
  };
  return { lend, samples };
}

function inTransaction(
  get: (tx: sdk.Transaction, world: World) => object,
  samples: Samples,
  prepare?: Subject['prepare'],
): Subject {
  const lend: Subject['lend'] = (world, use) => world.db.transaction((tx) => use(get(tx, world)));
  return { lend, samples, isInTransaction: true, ...(prepare && { prepare }) };
}

/** Describes what a handler receives. `start` runs the handler once. */
function delivered(
  start: (world: World, handler: (given: object) => Promise<void>) => Promise<AsyncDisposable>,
): Subject {
  const lend: Subject['lend'] = async (world, use) => {
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    await using _running = await start(world, (given) => use(given).then(resolve, reject));
    await promise;
  };
  return { lend, samples: { complete: [noop] } };
}

const withCollection = (world: World) => world.fillCollection();
const withQueue = (world: World) => world.fillQueue();
const inRegion = (world: World) => world.region();

const OPERATIONS = [
  { type: 'put', key: '{t}put', value: 1 },
  { type: 'delete', key: '{t}delete' },
  { type: 'increment', key: '{t}count' },
  { type: 'check', key: '{t}check', ifAbsent: true },
];
const READS = { get: ['a'], getMany: [['a']], scan: ['a'] };
const KEYSPACE: Samples = {
  ...READS,
  getEntry: ['a'],
  getOrLoad: () => [newName(), () => 1],
  keys: ['a'],
  count: ['a'],
  view: ['a'],
  watch: ['a'],
  put: ['a', 3],
  update: ['a', () => 3],
  delete: ['a'],
  expire: ['a', 3_600_000],
  persist: ['a'],
  putMany: [[['a', 3, {}]]],
  deleteMany: [['a']],
  clear: ['a'],
  increment: ['count', 2],
  add: ['count', 2],
  batch: [OPERATIONS],
  transact: [OPERATIONS],
  transaction: [(tx: sdk.Transaction) => tx.put('a', 3)],
  within: [TX],
  consume: () => ['quiet', noop, { group: newName() }],
  lease: ['lease', 1],
  lock: ['lock'],
  tryLock: ['lock'],
};
const DOCUMENTS: Samples = {
  ...READS,
  put: ['b', DOCUMENT],
  update: ['b', () => DOCUMENT],
  delete: ['a'],
  findOne: ['email', 'ada@example.com'],
  find: ['age', 36],
  findRange: ['age', { gte: 1, lte: 99, limit: 5, reverse: false, after: null }],
};
const SHARED: Samples = {
  get: ['a'],
  getEntry: ['a'],
  scan: ['a'],
  put: ['a', 3],
  update: ['a', () => 3],
  delete: ['a'],
  add: ['count', 2],
  total: ['count'],
  setAt: ['set:'],
};
const MESSAGES: Samples = { send: [1], cancel: [{ key: 'later' }] };
const MESSAGE = delivered(async ({ db }, handler) => {
  const queue = db.queue(newName());
  await queue.send(1);
  return queue.consume(handler);
});
const CLIENT_OPTIONS = { retry: {}, circuitBreaker: {} };

/** The subjects by their exported names. The empty name has the functions and constructors. */
export const SUBJECTS: Readonly<Record<string, Subject>> = {
  '': of(
    () => ({
      ...sdk,
      'new KeyvRingkeep': (...given: unknown[]) => Reflect.construct(KeyvRingkeep, given),
      'new RingkeepLevel': (...given: unknown[]) => Reflect.construct(RingkeepLevel, given),
    }),
    {
      connect: ({ cluster }) => [cluster.url, CLIENT_OPTIONS],
      connectPrimary: ({ cluster }) => [[cluster.url], CLIENT_OPTIONS],
      ratesBetween: async ({ db }) =>
        [await db.admin.sample(), await db.admin.sample()].map((one) => Object.create(one)),
      encodeValue: ['json', 1],
      decodeValue: [sdk.CODEC_TAGS.json, Buffer.from('1')],
      'new KeyvRingkeep': ({ db }) => [db],
      'new RingkeepLevel': ({ db }) => [db, { name: 'level' }],
    },
  ),
  'static Session': of(() => sdk.Session, { from: ({ db }) => [db.session().token] }),
  Keyspace: of(({ db }) => db.keyspace('named'), KEYSPACE),
  RingkeepClient: {
    lend: async (world, use, method) => {
      if (method === 'waitFor') return use(await world.standby());
      if (method !== 'close' && method !== 'destroy') return use(world.db);
      await using client = world.cluster.connect(PATIENT);
      await use(client);
    },
    samples: {
      ...KEYSPACE,
      keyspace: ['named', { cache: {} }],
      collection: ['users', { indexes: INDEXES }],
      shared: ['carts'],
      queue: ['jobs'],
      group: ['mirror'],
      keyspaces: [],
      queues: [],
      groups: [],
      snapshot: [],
      session: ({ db }) => [db.session().token],
      waitFor: ({ db }) => [db.session().token],
      ready: [],
      on: ['topology', noop],
      off: ['topology', noop],
      close: [],
      destroy: [],
    },
  },
  Transaction: inTransaction((tx) => tx, {
    ...READS,
    getEntry: ['a'],
    put: ['a', 3],
    delete: ['a'],
    increment: ['count', 2],
    keyspace: ['named'],
    shared: ['carts'],
    queue: ['jobs'],
  }),
  Snapshot: opened(({ db }) => db.snapshot(), { ...READS, keyspace: ['named'], close: [] }),
  SnapshotKeyspace: {
    lend: async ({ db }, use) => {
      await using snapshot = await db.snapshot();
      await use(snapshot.keyspace('named'));
    },
    samples: READS,
  },
  ReadView: opened(({ db }) => db.view('a'), { get: ['a'], getEntry: ['a'], scan: ['a'], close: [] }),
  Watch: opened(({ db }) => db.watch('a'), { ready: [], close: [] }),
  Lease: opened(({ db }) => db.lock(newName(), { ttlMs: 300_000 }), { release: [] }),
  Collection: of(
    ({ users }) => users,
    {
      ...DOCUMENTS,
      putMany: [[['b', DOCUMENT]]],
      within: [TX],
      buildIndexes: [],
      dropIndex: ['old'],
      indexes: [],
      verify: [],
    },
    withCollection,
  ),
  CollectionTransaction: inTransaction((tx, { users }) => users.within(tx), DOCUMENTS, withCollection),
  SharedKeyspace: of(({ db }) => db.shared('carts'), { ...SHARED, conflicts: ['a'] }, inRegion),
  SharedTransaction: inTransaction((tx) => tx.shared('carts'), SHARED, inRegion),
  SharedSet: of(
    ({ db }) => db.shared('carts').setAt('set:'),
    { add: ['b'], delete: ['a'], has: ['a'], members: [] },
    inRegion,
  ),
  Queue: of(
    ({ db }) => db.queue('jobs'),
    { ...MESSAGES, within: [TX], consume: [noop], stats: [], pause: [], resume: [] },
    withQueue,
  ),
  TransactionQueue: inTransaction((tx) => tx.queue('jobs'), MESSAGES, withQueue),
  DeadLetters: of(
    ({ db }) => db.queue('jobs').deadLetters,
    {
      list: [],
      retry: ({ deadLetter }) => [deadLetter],
      delete: ({ deadLetter }) => [deadLetter],
      retryAll: [],
      deleteAll: [],
    },
    withQueue,
  ),
  Schedules: of(
    ({ db }) => db.queue('jobs').schedules,
    { set: ['leap', 4, { cron: '0 0 29 2 *' }], delete: ['leap'], list: [] },
    withQueue,
  ),
  Worker: opened(({ db }) => db.queue('idle').consume(noop), { close: [] }),
  Message: MESSAGE,
  Completable: MESSAGE,
  Consumer: {
    ...opened(({ db }) => db.consume('quiet', noop, { group: newName() }), { ready: [], close: [] }),
    isBusy: true,
  },
  ConsumerGroup: of(
    ({ db }) => db.group('mirror'),
    { stats: [], reset: [], delete: [] },
    (world) => world.fillGroup(),
  ),
  GroupChange: {
    ...delivered(async ({ db }, handler) => db.consume('a', handler, { group: newName(), snapshot: true })),
    isBusy: true,
  },
  KeyvRingkeep: {
    ...opened(({ db }) => new KeyvRingkeep(db, { throwOnErrors: true }), {
      get: ['a'],
      getMany: [['a']],
      has: ['a'],
      hasMany: [['a']],
      set: ['a', 'text', 3_600_000],
      setMany: [[{ key: 'a', value: 'text' }]],
      delete: ['a'],
      deleteMany: [['a']],
      clear: [],
      iterator: [],
      disconnect: [],
    }),
    prepare: ({ db }) => new KeyvRingkeep(db).set('a', 'old'),
  },
  RingkeepLevel: opened(
    async ({ db }) => {
      const level = new RingkeepLevel(db, { name: 'level' });
      await level.put('a', 'old');
      return level;
    },
    { clear: [{ gte: 'a', lte: 'b', limit: 1 }] },
  ),
  // This comes last, because a split cannot be undone.
  ClientAdmin: of(({ db }) => db.admin, {
    health: [],
    status: [],
    partitions: [],
    events: [],
    hot: [],
    slow: [],
    sample: [],
    transactions: [],
    planRecovery: [],
    recover: [],
    salt: ['a', { copies: 1 }],
    saltCounter: ['count', { copies: 1 }],
    unsalt: ['a'],
    configureSplits: [{ automatic: false }],
    planSplit: [],
    stopSplit: [],
    splitPartitions: async ({ db }) => [{ partitions: (await db.admin.status()).partitionCount + 1 }],
  }),
};
