/**
 * Programs of earlier releases that must keep compiling. Where two releases conflict, the program of 0.3.0 stands beside
 * the form that docs/reference/compatibility.md offers for 0.2.0. `npm run check` compiles this file, and nothing runs it.
 */
import { expectTypeOf } from 'vitest';
import type {
  Change,
  ChangeValue,
  Collection,
  CollectionOptions,
  ConsumeOptions,
  Consumer,
  GroupChange,
  Key,
  Keyspace,
  LivingOptions,
  PutOptions,
  Queue,
  QueueStats,
  RingkeepClient,
  SendOptions,
  Watch,
  WithDefaults,
  Worker,
} from '../../src/client/index.ts';
import type { TestNode } from '../../src/testing/index.ts';

interface User {
  readonly name: string;
}

declare const db: RingkeepClient;
declare const users: Keyspace<User>;
declare const people: Collection<User>;
declare function accept<T>(value: T): void;

export function namedAndInferredWatches<T>(
  named: Watch<User>,
  keyspace: Keyspace<T>,
  generic: Watch<T>,
): void {
  [users.watch(), db.watch<User>()].push(named, users.watch('', { keysOnly: true }));
  [keyspace.watch()].push(generic);
  accept<Watch<User, Change<User> & ChangeValue<User>>>(users.watch());
  accept<Pick<Keyspace<User>, 'watch'>>({ watch: () => named });
  accept<Pick<RingkeepClient, 'watch'>>({ watch: <V>(): Watch<V> => db.watch<V>() });
  // @ts-expect-error: other values
  accept<Watch<number>>(users.watch());
}

export async function* forward<T, Item extends Change<T>>(watch: Watch<T, Item>): AsyncGenerator<Item> {
  for await (const change of watch) yield change;
}

export function indexOnOmittedField(): Collection<User> {
  return db.collection<User>('users', { indexes: { email: { on: 'email' } } });
}

export function stubsAndCallbacks(stats: QueueStats, node: TestNode, worker: Worker): void {
  accept<Pick<Queue, 'stats'>>({ stats: async () => stats });
  accept<Pick<Worker, 'close'>>({ close: async () => {} });
  accept<((signal: string) => unknown)[]>([node.fillDisk, worker.close]);
}

// A new option goes into a type of its own, because `Required` of a released type would demand it.
type WriteName = 'timeoutMs' | 'signal' | 'session' | 'ack' | 'ttlMs';
expectTypeOf<keyof LivingOptions>().toEqualTypeOf<WriteName>();
expectTypeOf<keyof PutOptions>().toEqualTypeOf<
  WriteName | 'idempotencyKey' | 'ifFence' | 'ifAbsent' | 'ifExists' | 'ifVersion'
>();
expectTypeOf<keyof CollectionOptions>().toEqualTypeOf<'indexes' | 'codec'>();

export async function conflictOverValueOfDeletion(): Promise<void> {
  for await (const change of users.watch()) if (change.value !== undefined) accept<'put'>(change.type);

  const watch: Watch<User> = users.watch();
  for await (const change of watch) if (change.type === 'delete') accept(change.value?.name);
  users.consume(
    '',
    { group: 'a' },
    (change: GroupChange<User>) => change.type === 'delete' && change.value?.name,
  );
}

export function conflictOverRequired(delayMs: number | undefined): void {
  accept<SendOptions>({ delayMs, key: 'a' });

  const defaults: WithDefaults<Pick<SendOptions, 'delayMs' | 'group'>> = { delayMs: 0, group: 'all' };
  accept<number>(defaults.delayMs);
}

export async function conflictOverStubs(
  consume: (
    prefix: Key,
    options: ConsumeOptions<User>,
    handler: (change: GroupChange<User>) => unknown,
  ) => Consumer,
): Promise<void> {
  for await (const { cursor } of people.find('name', {})) accept<string>(cursor);
  users.consume('', () => {}, { group: 'a' });

  accept<Pick<Keyspace<User>, 'consume'>>({ consume: consume as Keyspace<User>['consume'] });
  accept<Pick<Collection<User>, 'find'>>({
    async *find() {
      for await (const entry of users.scan()) yield { ...entry, cursor: '' };
    },
  });
}
