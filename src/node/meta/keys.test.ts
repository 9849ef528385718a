/** Creates and rotates the data keys of a node's directory, with a failure at every step. */
import { describe, expect, it } from 'vitest';
import { masterKeysOf } from '../../../test/support/encryption.ts';
import { WalMachine } from '../../../test/support/fixtures/wal-machine.ts';
import { type Disk, DiskError } from '../../disk/disk.ts';
import { type Encryption, KEYS_NAMES } from '../../disk/encryption/index.ts';
import { openFormat, readNodeKeys } from './format.ts';

const VALUE = Buffer.from('a value');

function open(disk: Disk, ...names: string[]): Encryption {
  const keys = readNodeKeys(disk, masterKeysOf(...names), 'n1')!;
  let encryption!: Encryption;
  const activateKeys = (): string => {
    encryption = keys.activate();
    return encryption.dataKeyId;
  };
  openFormat(disk, { nodeId: 'n1', newId: () => 'id', withCopy: true, activateKeys });
  return encryption;
}

/** Makes one replacement of a file fail. A crash leaves its temporary file behind. */
function failAt(disk: Disk, step: number, code: 'ENOSPC' | 'EIO'): void {
  const replace = disk.replaceSync.bind(disk);
  let steps = 0;
  disk.replaceSync = (path, contents) => {
    if (steps++ !== step) return replace(path, contents);
    if (code === 'EIO') replace(`${path}.tmp`, contents.subarray(0, 40));
    throw new DiskError(code, 'injected');
  };
}

describe.each([0, 1, 2, 3].flatMap((step) => (['ENOSPC', 'EIO'] as const).map((code) => ({ step, code }))))(
  'after $code at file $step',
  ({ step, code }) => {
    it.each(KEYS_NAMES)('completes a creation and a rotation, which then survive the loss of %s', (lost) => {
      const machine = new WalMachine(step);
      const { disk } = machine;
      const records = [['old'], ['new', 'old']].map((names) => {
        failAt(disk, step, code);
        expect(() => open(disk, ...names)).toThrow('injected');
        machine.crash();
        const record = open(disk, ...names).cipher.encrypt(VALUE);
        machine.crash();
        return record;
      });
      expect(records[0]!.readUInt16BE()).not.toBe(records[1]!.readUInt16BE());
      disk.removeSync(lost);
      expect(open(disk, 'new').cipher.decryptAll(records)).toEqual([VALUE, VALUE]);
    });
  },
);

it.each(KEYS_NAMES)('repairs a change of any byte of %s', (name) => {
  const { disk } = new WalMachine(1);
  const { dataKeyId } = open(disk, 'old');
  for (let at = 0; at < disk.readSync(name).length; at++) {
    disk.replaceSync(
      name,
      disk.readSync(name).map((byte, index) => (index === at ? byte ^ 1 : byte)),
    );
    expect(readNodeKeys(disk, masterKeysOf('old'), 'n1')!.damagedCopy).toBe(name);
    expect(open(disk, 'old').dataKeyId).toBe(dataKeyId);
  }
});

it('repairs one copy from before a rotation, and refuses two', () => {
  const { disk } = new WalMachine(1);
  const { oldestDataKeyAt } = open(disk, 'old').report;
  const outdated = Buffer.from(disk.readSync('KEYS'));
  const { dataKeyId } = open(disk, 'new', 'old');
  disk.replaceSync('KEYS', outdated);
  expect(() => open(disk, 'old')).toThrow('not among the given keys');
  expect(open(disk, 'new', 'old')).toMatchObject({ dataKeyId, report: { oldestDataKeyAt } });
  for (const name of KEYS_NAMES) disk.replaceSync(name, outdated);
  expect(() => open(disk, 'new', 'old')).toThrow('the data keys of n1 are lost');
});

it('creates no keys in a directory with other files', () => {
  const { disk } = new WalMachine(1);
  disk.replaceSync('notes', VALUE);
  expect(() => open(disk, 'old')).toThrow('is not empty');
  expect(disk.listSync('')).toEqual(['notes']);
});
