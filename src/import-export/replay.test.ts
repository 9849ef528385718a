import { join } from 'node:path';
import { Readable } from 'node:stream';
import { expect, it, onTestFinished, vi } from 'vitest';
import { temporaryFolder } from '../../test/support/temporary-folder.ts';
import { TemporaryFile } from '../backup/index.ts';
import { openReader } from './formats.ts';
import type { Input } from './input.ts';
import { replaying } from './replay.ts';

const OPTIONS = { key: 'id', codec: 'json' } as const;

async function pipeOf(text: string): Promise<Input> {
  const reader = await openReader(Readable.from([Buffer.from(text)]), OPTIONS);
  return { ...reader, name: 'stdin', size: null, bytesRead: () => 0, close() {} };
}

async function linesOf({ lines }: Input): Promise<string[]> {
  return Array.fromAsync(lines, ({ bytes, ...place }) => JSON.stringify(place) + Buffer.from(bytes!));
}

it('reads a pipe twice, and keeps all but its last lines on disk', async () => {
  const append = vi.spyOn(TemporaryFile.prototype, 'append');
  onTestFinished(() => append.mockRestore());
  const text = Array.from({ length: 500 }, (_, id) => `{"id":${id},"text":"${'x'.repeat(10_000)}"}\n`).join(
    '',
  );
  const expected = await linesOf(await pipeOf(text));
  const readings = await replaying(await pipeOf(text), OPTIONS, async (open) => [
    await linesOf(await open()),
    await linesOf(await open()),
  ]);
  expect(readings).toEqual([expected, expected]);
  const blocks = append.mock.calls.map(([{ length }]) => length);
  expect(blocks).toHaveLength(4);
  for (const bytes of blocks) expect(bytes / 2 ** 20).toBeCloseTo(1, 1);
});

it('refuses a long pipe before the import begins if TMPDIR is not writable, and says what to do', async () => {
  vi.stubEnv('TMPDIR', join(temporaryFolder(), 'missing'));
  onTestFinished(() => void vi.unstubAllEnvs());
  const use = vi.fn(async () => 'imported');
  const line = `{"id":1,"text":"${'x'.repeat(10_000)}"}\n`;
  await expect(replaying(await pipeOf(line.repeat(200)), OPTIONS, use)).rejects.toThrow(
    /nothing was imported.*set TMPDIR.*or pass a file/,
  );
  expect(use).not.toHaveBeenCalled();
  expect(await replaying(await pipeOf(line), OPTIONS, use)).toBe('imported');
});
