import { chmodSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { startWithPrivateFiles } from './security.ts';

const security = { certs: 'certs' };
let dataDirectory: string;
let umask: number;

beforeEach(() => {
  umask = process.umask(0o022);
  dataDirectory = mkdtempSync(join(tmpdir(), 'ringkeep-test-'));
  chmodSync(dataDirectory, 0o755);
});
afterEach(() => {
  process.umask(umask);
  rmSync(dataDirectory, { recursive: true });
});

const modeOf = (name: string): string => (statSync(join(dataDirectory, name)).mode & 0o777).toString(8);

async function start(): Promise<string> {
  writeFileSync(join(dataDirectory, 'file'), '');
  return 'started';
}

describe('startClosed', () => {
  it('restricts the permissions of the directory of a secure process, and of files created during its start', async () => {
    expect(await startWithPrivateFiles(start, { security, dataDirectory })).toBe('started');
    expect([modeOf('.'), modeOf('file')]).toEqual(['700', '600']);
  });

  it('does not restrict permissions for an open process', async () => {
    await startWithPrivateFiles(start, { security: undefined, dataDirectory });
    expect([modeOf('.'), modeOf('file')]).toEqual(['755', '644']);
  });

  it('leaves the directory unchanged if the start is refused', async () => {
    const refuse = () => Promise.reject(new Error('not its own'));
    await expect(startWithPrivateFiles(refuse, { security, dataDirectory })).rejects.toThrow('not its own');
    expect(modeOf('.')).toBe('755');
  });

  it('starts a process that has no directory or creates none', async () => {
    expect(await startWithPrivateFiles(start, { security })).toBe('started');
    expect(await startWithPrivateFiles(start, { security, dataDirectory: join(dataDirectory, 'no') })).toBe(
      'started',
    );
  });
});
