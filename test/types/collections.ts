/** Programs with collections that must compile, and slips that must not. The type check is the test; nothing runs. */
import type {
  Collection,
  CollectionOptions,
  CollectionTransaction,
  IndexDefinition,
  Indexes,
  IndexQuery,
  IndexRange,
  IndexValue,
  RingkeepClient,
  Transaction,
} from '../../src/client/index.ts';

interface User {
  email: string;
  age?: number | null;
  role: 'admin' | 'guest';
  active: boolean;
  joined: Date;
  hash: Buffer;
  address?: { city: string; geo: { cell: { id: bigint } } };
  tags: readonly string[];
  orders: { id: number }[];
  manager?: User;
  scores: Record<string, number>;
  extra: unknown;
  2024: number;
}

declare const db: RingkeepClient;
declare const tx: Transaction;
declare const user: User;
declare const text: string;
declare const maybe: number | undefined;
declare function accept<T>(value: T): void;

const indexes = {
  email: { on: 'email', unique: true, ignoreCase: true },
  byCity: { on: ['address.city', 'age'], ignoreCase: ['address.city'] },
  age: { on: 'age' },
  role: { on: 'role' },
  active: { on: 'active' },
  joined: { on: 'joined' },
  hash: { on: 'hash' },
  tags: { on: 'tags', each: true },
  cell: { on: 'address.geo.cell.id' },
  boss: { on: 'manager.manager.manager.manager.email' },
  chess: { on: 'scores.chess' },
  extra: { on: 'extra.a.b' },
  2024: { on: '2024' },
} as const;
const users = db.collection<User, typeof indexes>('users', { indexes });

export async function typedLookups(): Promise<void> {
  accept<User | undefined>((await users.findOne('email', text))?.value);
  await users.findOne('byCity', ['London', 36]);
  await users.within(tx).findOne('email', [text]);
  users.find('byCity', 'London');
  users.find('byCity', ['London', 36]);
  users.findRange('byCity', {});
  users.findRange('byCity', { prefix: ['London'], gte: 1, limit: 1, after: undefined });
  users.findRange('byCity', { prefix: ['London', 36], reverse: true, after: null });
  users.findRange('role', { gt: 'b' });
  users.find('active', user.active);
  users.findRange('joined', { lt: new Date() });
  users.find('hash', new Uint8Array());
  users.find('tags', 'chess');
  users.find('cell', 1n);
  users.find('boss', text);
  users.find('chess', 1);
  users.find('extra', true);
  users.find('2024', 1);
  for await (const { cursor } of users.within(tx).findRange('age', { gt: 1 })) accept<string>(cursor);

  // @ts-expect-error: a range needs findRange
  users.find('age', { gt: 1 });
  // @ts-expect-error: a range needs findRange
  users.within(tx).find('age', {});
  // @ts-expect-error: a list needs all values
  users.find('byCity', ['London']);
  // @ts-expect-error: a value needs find
  users.findRange('age', 1);
  // @ts-expect-error: a missing bound would widen the range
  users.findRange('age', { gt: maybe });
  // @ts-expect-error: a missing limit would widen the range
  users.findRange('age', { limit: maybe });
  // @ts-expect-error: an empty prefix would widen the range
  users.findRange('age', { prefix: [] });
  // @ts-expect-error: no such index
  await users.findOne('emial', text);
  // @ts-expect-error: the field is a string
  await users.findOne('email', 5);
  // @ts-expect-error: no such index
  await users.within(tx).findOne('emial', text);
  // @ts-expect-error: the field is a string
  users.within(tx).find('email', 5);
  // @ts-expect-error: a value is missing
  await users.findOne('byCity', 'London');
  // @ts-expect-error: the values are swapped
  await users.findOne('byCity', [36, 'London']);
  // @ts-expect-error: missing fields are not indexed
  await users.findOne('age', maybe);
  // @ts-expect-error: the bound applies to the city
  users.findRange('byCity', { gte: 40 });
  // @ts-expect-error: the bound applies to the age
  users.findRange('byCity', { prefix: ['London'], gte: '40' });
  // @ts-expect-error: no field is left for a bound
  users.findRange('byCity', { prefix: ['London', 36], gte: 1 });
  // @ts-expect-error: no such role
  users.find('role', 'amdin');
  // @ts-expect-error: the field is a date
  users.findRange('joined', { lt: Date.now() });
  // @ts-expect-error: the field is a number
  users.find('age', new Date());
  // @ts-expect-error: a list does not mean "any of"
  users.find('tags', ['chess', 'maths']);
  // @ts-expect-error: the field is a string
  users.find('boss', 1);
  // @ts-expect-error: the field is a number
  users.find('chess', text);
}

export async function loops(plain: Collection<User>): Promise<void> {
  for (let email: string | undefined = text; email !== undefined;) {
    const found = await plain.findOne('email', email);
    email = found?.value.manager?.email;
  }
  let after: string | undefined;
  do {
    const page = users.findRange('age', { limit: 10, after }, { timeoutMs: 1 });
    after = undefined;
    for await (const { cursor } of page) after = cursor;
  } while (after !== undefined);
  for await (const { cursor } of users.findRange('age', { after })) after = cursor;
}

export function typedPaths(): void {
  const misspelt = { email: { on: 'emial' } } as const;
  // @ts-expect-error: no such field
  db.collection<User, typeof misspelt>('users', { indexes: misspelt });
  // @ts-expect-error: the path leads through an array
  accept<Indexes<User>>({ order: { on: 'orders.id' } });
  // @ts-expect-error: no such option
  db.collection<User>('users', { indexes: { email: { on: 'email', uniqe: true } } });
  accept<Indexes<User>>({ email: { on: 'email', unique: 'pending' } });
  const widened = { email: { on: 'email' } };
  // @ts-expect-error: without `as const`, nothing would be checked
  db.collection<User, typeof widened>('users', { indexes: widened });
  // @ts-expect-error: the indexes are missing
  db.collection<User, typeof indexes>('users');
}

export function unions(): void {
  type Pet = { kind: 'cat'; lives: number } | { kind: 'dog'; owner: { name: string } } | null;
  const own = {
    lives: { on: 'lives' },
    owner: { on: ['kind', 'owner.name'] },
  } as const satisfies Indexes<Pet>;
  const pets: Collection<Pet, typeof own> = db.collection('pets', { indexes: own, codec: 'json' });
  pets.find('lives', 9);
  pets.find('owner', ['dog', text]);
  // @ts-expect-error: the field is a number
  pets.find('lives', text);
}

export async function writes(entries: AsyncIterable<[string, User]>): Promise<void> {
  accept<Promise<void>>(users.put('ada', user, { timeoutMs: 1 }));
  accept<boolean>((await users.put('ada', user, { ifAbsent: true })).applied);
  await users.put('ada', user, { ifAbsent: undefined });
  await users.putMany([user].map((each) => [each.email, each]));
  for (const result of await users.putMany(entries)) accept<boolean>(result.receipt.applied);
  await users.putMany([['ada', user, { ifAbsent: true }]]);
  // @ts-expect-error: documents do not expire
  await users.putMany([['ada', user, { ttlMs: 1 }]]);
  // @ts-expect-error: not a user
  await users.putMany([['ada', { emial: text }]]);
}

export function annotations(): void {
  accept<Collection<User>>(users);
  accept<Collection>(users);
  accept<CollectionTransaction<User>>(users.within(tx));
  accept<CollectionTransaction<User, typeof indexes>>(users.within(tx));
  const first = <T>(collection: Collection<T>) => collection.get('a');
  accept<Promise<User | undefined>>(first(users));
  // @ts-expect-error: other documents
  accept<Collection<{ total: number }>>(users);
}

export function typedWrapper<T, I extends Indexes<T>>(own: I): Collection<T, I> {
  return db.collection<T, I>('any', { indexes: own });
}

export function uncheckedLookups(query: IndexQuery, range: IndexRange, value: IndexValue): void {
  const named = db.collection<User>('users', { indexes: { email: { on: 'age' } } });
  named.find('email', 5);
  named.find(text, query, undefined);
  named.within(tx).findRange(text, range);
  db.collection('any', { indexes: { a: { on: 'b.c' } } }).find(text, [value, value]);
  accept<Promise<void>>(db.collection('any', { indexes: { a: { on: 'b' } } }).put('a', 1));
  accept<Collection>(named);
  accept<typeof named>(db.collection<User>('users'));
  accept<Parameters<Collection<User>['find']>>([text, query]);
  accept<Parameters<RingkeepClient['collection']>>([text]);
  accept<ReturnType<RingkeepClient['collection']>>(named);
}

export function uncheckedPaths(options: CollectionOptions, definition: IndexDefinition): Collection<User>[] {
  type Json = string | number | null | Json[] | { [name: string]: Json };
  const nested = { indexes: { a: { on: 'b.c' } } } as const;
  db.collection<Json>('a', nested).scan();
  db.collection<object>('a', nested).scan();
  db.collection<Record<string, unknown>>('a', nested).scan();
  db.collection<ReturnType<typeof JSON.parse>>('a', nested).scan();
  db.collection<{ toJSON(): object }>('a', nested).scan();
  const widened = { email: { on: 'email', unique: true }, byCity: { on: ['address.city', 'age'] } };
  return [
    db.collection<User>('users', options),
    db.collection<User>('users', JSON.parse(text)),
    db.collection<User>('users', { indexes: {} }),
    db.collection<User>('users', { indexes: widened }),
    db.collection<User>('users', { indexes: { definition, age: { on: 'age' } } }),
    db.collection<User>('users', { indexes: { [text]: { on: text } } }),
    db.collection<User>('users', { indexes: { a: { on: ['age', text] } } }),
    db.collection<User>('users', { indexes: { a: { on: `address.${text}` } } }),
    db.collection<User>('users', { indexes: { a: { on: `${text}.city` } } }),
    db.collection('users', { indexes: { email: { on: 'email' } } }),
  ];
}

export function genericWrappers<T, U extends { id: string }>(field: keyof T & string): Collection<T>[] {
  db.collection<U>('a', { indexes: { id: { on: 'id' } } }).find('id', text);
  db.collection<U & { at: Date }>('a', { indexes: { at: { on: 'at' } } }).find('at', new Date());
  db.collection<{ data: T }>('a', { indexes: { id: { on: 'data.id' } } }).find('id', text);
  db.collection<Partial<U>>('a', { indexes: { id: { on: 'id' } } }).find('id', text);
  return [
    db.collection<T>('a', { indexes: { id: { on: 'id' } } }),
    db.collection<T>('a', { indexes: { [field]: { on: field } } }),
    db.collection('a', { indexes: {} }),
  ];
}
