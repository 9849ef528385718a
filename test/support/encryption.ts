/** Keys for tests, and searches in the files of a directory. */
import { createHash, createSecretKey } from 'node:crypto';
import { readdirSync, readFileSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { type MasterKey, parseMasterKeys, RecordCipher } from '../../src/disk/encryption/index.ts';

const sha256 = (input: string | Buffer): Buffer => createHash('sha256').update(input).digest();

/** Returns the text of the master key with this name. */
export function keyText(name: string): string {
  return sha256(name).toString('hex');
}

/** Returns the master keys with these names. */
export function masterKeysOf(...names: string[]): MasterKey[] {
  return parseMasterKeys('the test', names.map(keyText).join());
}

/** Returns a cipher with the data keys 1 to `keys`, which are the same in every process. */
export function testCipher(keys = 1): RecordCipher {
  return new RecordCipher(
    Array.from({ length: keys }, (_, at) => ({
      number: at + 1,
      secret: createSecretKey(sha256(`${at + 1}`)),
    })),
  );
}

function filesBelow(directory: string): string[] {
  const names = readdirSync(directory, { recursive: true, encoding: 'utf8' });
  return names.filter((name) => statSync(join(directory, name)).isFile()).sort();
}

/** Returns the files that contain `marker`, in a directory that no process is using. */
export function filesWith(directory: string, marker: string | Buffer): string[] {
  return filesBelow(directory).filter((name) => readFileSync(join(directory, name)).includes(marker));
}

/** Returns a list that changes when a file of a directory is added, removed or written. */
export function describeFiles(directory: string): string[] {
  return filesBelow(directory).map((name) => {
    const path = join(directory, name);
    return `${name} ${statSync(path).mtimeMs} ${sha256(readFileSync(path)).toString('hex')}`;
  });
}
