/** Lets an import read its input more than once, also if that is a pipe. */
import { deserialize, serialize } from 'node:v8';
import { TemporaryFile } from '../backup/index.ts';
import { messageWithoutCode, RingkeepError } from '../common/errors.ts';
import type { ReaderOptions } from './formats.ts';
import { type Input, openInput } from './input.ts';
import type { Line } from './line-splitter.ts';

/** The lines of a pipe move to a temporary file whenever they take this much memory. */
const BLOCK_BYTES = 1024 * 1024;
/** The memory of a line, beyond its content. */
const LINE_OVERHEAD_BYTES = 200;

function cannotKeep({ name }: Input, cause: unknown): never {
  if (!(cause instanceof RingkeepError)) throw cause;
  const text = `nothing was imported, because ${name} must be read twice: ${messageWithoutCode(cause)}, or pass a file instead of a pipe`;
  throw new RingkeepError(cause.code, text, 'not_applied', { cause });
}

/**
 * Calls `use` with a function that opens `input` from its beginning, as often as it is called. Resolves with the result of `use`.
 * If a pipe cannot be kept, it rejects like `TemporaryFile.append` without calling `use`.
 */
export async function replaying<Result>(
  input: Input,
  options: ReaderOptions,
  use: (open: () => Promise<Input>) => Promise<Result>,
): Promise<Result> {
  if (input.size !== null) {
    input.close();
    return use(() => openInput(input.name, options));
  }
  const file = new TemporaryFile();
  let last: Line[] = [];
  async function* replay(): AsyncGenerator<Line> {
    for await (const block of file.read(0, file.bytes)) yield* deserialize(block) as Line[];
    yield* last;
  }
  try {
    let bytes = 0;
    for await (const line of input.lines) {
      last.push(line);
      bytes += (line.bytes?.length ?? 0) + LINE_OVERHEAD_BYTES;
      if (bytes < BLOCK_BYTES) continue;
      await file.append(serialize(last)).catch((error) => cannotKeep(input, error));
      [last, bytes] = [[], 0];
    }
    return await use(async () => ({ ...input, lines: replay() }));
  } finally {
    await file.close();
  }
}
