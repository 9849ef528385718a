/** Small histories that the checker of the model test must accept or reject. */
import { expect, it } from 'vitest';
import { checkHistory } from './check.ts';
import { contentOf, type Doubt, History, type Step, sawValue, type Write } from './history.ts';
import type { Entry } from './journal.ts';
import { type Document, type Life, SLOTS, type Slot } from './keys.ts';
import { deleteOf, incrementOf, putOf } from './operations.ts';

const [X, Y] = SLOTS as [Slot, Slot];
const [ONE, TWO] = ['one', 'two'].map((id) => ({ id }) as Document) as [Document, Document];

function change(version: number, value?: Document | number, life: Life = 'forever'): Entry {
  const content = value === undefined ? null : contentOf(value, life);
  return { type: content ? 'put' : 'delete', content, version, seenAt: 100 };
}

function step(began: number, ended: number, claims: Partial<Step>): Step {
  return { label: 'call', began, ended, ...claims };
}

/** Returns the kinds of the findings. */
function check(steps: Step[], x: Entry[], y: Entry[] = [], doubts: Doubt[] = []): string[] {
  const history = new History();
  history.steps.push(...steps);
  history.doubts.push(...doubts);
  checkHistory(
    history,
    new Map([
      [X.name, x],
      [Y.name, y],
    ]),
  );
  return history.findings.map(({ kind }) => kind);
}

const PUT = step(1, 4, { writes: [putOf(X, ONE)] });

it('lets a read see the old or the new value during a write, and only the new one after it', () => {
  const read = (began: number, value?: Document): Step =>
    step(began, began + 1, { reads: [sawValue(X, value)] });
  expect(check([PUT, read(2), read(2, ONE), read(5, ONE)], [change(1, ONE)])).toEqual([]);
  expect(check([PUT, read(5)], [change(1, ONE)])).toEqual(['wrong read']);
  expect(check([PUT, read(1.5, ONE), read(2.7)], [change(1, ONE)])).toEqual(['not serializable']);
});

it('finds a write that is missing, and one that has happened twice', () => {
  expect(check([PUT], [])).toEqual(['lost write']);
  expect(check([PUT], [change(1, ONE), change(2, ONE)])).toEqual(['unexplained change']);
});

it('accepts a delete without a call only for a short-lived value', () => {
  const put = (life: Life): Step => step(1, 2, { writes: [putOf(X, ONE, life)] });
  expect(check([put('short')], [change(1, ONE, 'short'), change(2)])).toEqual([]);
  expect(check([put('long')], [change(1, ONE, 'long'), change(2)])).toEqual(['unexplained change']);
});

it('finds a write that ignores its condition, its time to live or the old counter', () => {
  const deletion = step(5, 6, { writes: [deleteOf(X, { ifVersion: 7 })], version: 2 });
  expect(check([PUT, deletion], [change(1, ONE), change(2)])).toEqual(['wrong write']);
  expect(check([PUT], [change(1, ONE, 'long')])).toEqual(['wrong write']);
  const increments = [1, 2].map((version) => step(1, 2, { writes: [incrementOf(X, 3, 'forever')], version }));
  expect(check(increments, [change(1, 3), change(2, 6)])).toEqual([]);
  expect(check(increments, [change(1, 3), change(2, 3)])).toEqual(['wrong write']);
});

it('finds half of a transaction in a snapshot, and write skew', () => {
  const changes = [[change(1, ONE)], [change(1, TWO)]] as [Entry[], Entry[]];
  const both = step(1, 4, { writes: [putOf(X, ONE), putOf(Y, TWO)] });
  const snapshot = step(2, 3, { reads: [sawValue(X, ONE), sawValue(Y, undefined)] });
  expect(check([both, snapshot], ...changes)).toEqual(['not serializable']);
  const first = step(1, 4, { reads: [sawValue(Y, undefined)], writes: [putOf(X, ONE)] });
  const second = step(1, 4, { reads: [sawValue(X, undefined)], writes: [putOf(Y, TWO)] });
  expect(check([first, second], ...changes)).toEqual(['not serializable']);
});

const doubt = (...runs: Write[][]): Doubt => ({
  label: 'call',
  began: 1,
  possible: () => runs.map((writes) => ({ writes })),
});

it('lets at most one run of a call with an unknown outcome take effect', () => {
  const doubts = [doubt([putOf(X, ONE)], [putOf(X, TWO)])];
  expect(check([], [], [], doubts)).toEqual([]);
  expect(check([], [change(1, TWO)], [], doubts)).toEqual([]);
  expect(check([], [change(1, ONE), change(2, TWO)], [], doubts)).toEqual(['unexplained change']);
  expect(check([], [change(1, ONE), change(2, ONE)], [], doubts)).toEqual(['unexplained change']);
});

it('finds either half of a call with an unknown outcome', () => {
  const doubts = [doubt([putOf(X, ONE), incrementOf(Y, 3, 'forever')])];
  expect(check([], [change(1, ONE)], [change(1, 3)], doubts)).toEqual([]);
  expect(check([], [change(1, ONE)], [], doubts)).toEqual(['lost write']);
  expect(check([], [], [change(1, 3)], doubts)).toEqual(['unexplained change']);
});

it('explains one change with each unknown write that has no value of its own', () => {
  const increment = doubt([incrementOf(X, 3, 'forever')]);
  expect(check([], [change(1, 3)], [], [increment])).toEqual([]);
  expect(check([], [change(1, 4)], [], [increment])).toEqual(['unexplained change']);
  expect(check([], [change(1, 3), change(2, 6)], [], [increment])).toEqual(['unexplained change']);
  // The first delete fits both changes, and the second only the earlier one.
  const deletes = [doubt([deleteOf(X)]), doubt([deleteOf(X, { ifExists: true })])];
  expect(check([PUT], [change(1, ONE), change(2), change(3)], [], deletes)).toEqual([]);
});
