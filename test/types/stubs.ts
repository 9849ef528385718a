/** Type tests of the stubs and wrappers that users write. `npm run check` compiles this file, and nothing runs it. */
import { expectTypeOf } from 'vitest';
import type { Collection, GroupChange, Keyspace, RingkeepClient } from '../../src/client/index.ts';

interface User {
  readonly email: string;
}

// A handler that a mock has captured keeps the value type, and takes a hand-made change.
expectTypeOf<Parameters<Keyspace<User>['consume']>[2]>().toEqualTypeOf<
  (change: GroupChange<User>) => unknown
>();
expectTypeOf<Parameters<RingkeepClient['consume']>[2]>().toEqualTypeOf<(change: GroupChange) => unknown>();

// A stub need not implement the overload for misspelt paths.
declare function fakeCollection<T>(): Collection<T>;
void ({ collection: fakeCollection } satisfies Partial<RingkeepClient>);
