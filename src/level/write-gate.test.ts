import { expect, it } from 'vitest';
import { WriteGate } from './write-gate.ts';

const key = (text: string): Buffer => Buffer.from(text);

/** A read that ends on request. */
function openRead(): { readonly read: Promise<void>; readonly end: () => void } {
  let end = (): void => {};
  const read = new Promise<void>((resolve) => {
    end = resolve;
  });
  return { read, end };
}

it('a write waits for earlier reads of its keys, and of the whole database', async () => {
  const gate = new WriteGate();
  expect(gate.pendingReads([key('a')])).toBeNull();

  const ofKey = openRead();
  void gate.trackRead(ofKey.read, key('a'));
  expect(gate.pendingReads([key('b')])).toBeNull();
  const ofAll = openRead();
  void gate.trackRead(ofAll.read);

  const passed: string[] = [];
  const one = gate.pendingReads([key('b')])!.then(() => passed.push('b'));
  const both = gate.pendingReads([key('b'), key('a')])!.then(() => passed.push('a and b'));
  const clear = gate.pendingReads()!.then(() => passed.push('all'));
  ofAll.end();
  await one;
  expect(passed).toEqual(['b']);
  ofKey.end();
  await Promise.all([both, clear]);
  expect(passed).toEqual(['b', 'a and b', 'all']);
  expect(gate.pendingReads()).toBeNull();
});

it('a failed read blocks no write', async () => {
  const gate = new WriteGate();
  const failed = gate.trackRead(Promise.reject(new Error('unreachable')), key('a'));
  await gate.pendingReads([key('a')]);
  await expect(failed).rejects.toThrow('unreachable');
  expect(gate.pendingReads([key('a')])).toBeNull();
});
