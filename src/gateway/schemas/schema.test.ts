import { expect, expectTypeOf, it } from 'vitest';
import { choice, flag, INTEGER, type Infer, list, map, object, orNull, text } from './schema.ts';

const EXAMPLE = object(
  'Example',
  { state: orNull(choice('A state.', ['up', 'down'])), names: list('Names.', text('A name.')) },
  { counts: map('Counts.', INTEGER), isOld: flag('A flag.') },
);

it('derives the type of a value from its schema', () => {
  type Example = Infer<typeof EXAMPLE>;
  expectTypeOf<Example['state']>().toEqualTypeOf<'up' | 'down' | null>();
  expectTypeOf<Example['names']>().toEqualTypeOf<readonly string[]>();
  expectTypeOf<Example['counts']>().toEqualTypeOf<Readonly<Record<string, number>> | undefined>();
  expectTypeOf<keyof Example>().toEqualTypeOf<'state' | 'names' | 'counts' | 'isOld'>();
  expect(EXAMPLE.required).toEqual(['state', 'names']);
  expect(JSON.stringify(EXAMPLE)).not.toContain('~type');
});
