/**
 * Type tests of the SDK: mistakes that must not compile, and correct programs that must. `npm run check` compiles this
 * file, and nothing runs it.
 */
import { expectTypeOf } from 'vitest';
import type {
  Change,
  ConsumeOptions,
  GroupChange,
  Keyspace,
  Queue,
  RingkeepClient,
  Watch,
  WatchOptions,
} from '../../src/client/index.ts';

interface Order {
  readonly amount: number;
}

declare const db: RingkeepClient;
const orders = db.keyspace<Order>('orders');
const mails = db.queue<{ to: string }>('mails');
const group = 'totals';

// `within` keeps the type of its object, whichever type the transaction has.
await db.keyspace<string>('names').transaction(async (tx) => {
  expectTypeOf(await orders.within(tx).get('7')).toEqualTypeOf<Order | undefined>();
  expectTypeOf(await db.within(tx).get<number>('sold')).toEqualTypeOf<number | undefined>();
  mails.within(tx).send({ to: 'ada' });
  // @ts-expect-error the field is misspelt
  mails.within(tx).send({ too: 'ada' });
  // @ts-expect-error the amount is not a number
  orders.within(tx).put('7', { amount: '2' });
  // @ts-expect-error the client is not a transaction
  orders.within(db);
});

// The type of a change narrows its value.
for await (const change of orders.watch('', { snapshot: true })) {
  if (change.type === 'put') expectTypeOf(change.value).toEqualTypeOf<Order>();
  else expectTypeOf(change.value).toEqualTypeOf<undefined>();
  // @ts-expect-error a touch has no value either
  if (change.type !== 'delete') void change.value.amount;
}
for await (const { type, value } of db.watch<Order>()) if (type === 'put') void value.amount;
for await (const change of orders.watch('', { keysOnly: true })) {
  // @ts-expect-error this watch delivers no values
  if (change.type === 'put') void change.value.amount;
}
orders.consume('', (change) => change.type === 'put' && change.value.amount, { group });
orders.consume('', { group }, (change) => change.type === 'put' && change.value.amount);
db.consume<Order>('', ({ type, value }) => type === 'put' && value.amount, { group });
db.consume<Order>('', { group, onError: (_, change) => change?.key }, ({ value }) => value?.amount);
// @ts-expect-error the change may be a deletion
orders.consume('', (change) => change.value.amount, { group });
// @ts-expect-error the group is missing
orders.consume('', () => {});

// Programs can extend, construct and name the exported types.
interface Audited extends GroupChange<Order> {
  readonly user: string;
}
interface Seen<T> extends Change<T> {
  readonly at: number;
}
declare const sample: Audited;
declare const watchOptions: WatchOptions;
declare const consumeOptions: ConsumeOptions<Order>;
declare function handle(change: GroupChange<Order>): void;
declare const forwarded: Parameters<Keyspace<Order>['consume']>;

handle({ ...sample, type: 'put', value: undefined });
consumeOptions.onError?.(new Error(), sample);
db.consume('', { group }, handle);
db.consume('', consumeOptions, handle);
db.consume('', handle, { group });
db.consume('', { group }, (change: Change<Order>) => change.value?.amount);
orders.consume(...forwarded);
void ([orders.watch(), db.watch(), orders.watch('', watchOptions)] satisfies Watch<Order>[]);
void (db.watch('', { keysOnly: true }) satisfies Watch<Order>);
void (db.watch() satisfies AsyncIterable<Change<Order>>);
void ([orders, mails, orders.watch()] satisfies [Keyspace, Queue, Watch]);

// Overloads must stay callable on a union.
declare const either: RingkeepClient | Keyspace;
declare const typedEither: RingkeepClient | Keyspace<Order>;
either.watch('', { snapshot: true });
either.consume('', { group }, (change) => change.key);
either.consume('', (change) => change.key, { group });
typedEither.watch();
typedEither.consume('', { group }, (change) => change.key);
for (const keyspace of [orders, db.keyspace<string>('names')]) {
  keyspace.watch();
  keyspace.consume('', { group }, (change) => change.key);
}

/** Compiles only if generic code can treat the changes as plain ones. */
export async function* stamp<T>(keyspace: Keyspace<T>): AsyncGenerator<Seen<T>> {
  for await (const change of keyspace.watch()) yield { ...change, at: Date.now() };
}
