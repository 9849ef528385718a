/**
 * Implements `ringkeep batch`, which reads operations as JSON lines and applies them atomically to keys with
 * the same hash tag. Values are stored with the `json` codec, and their numbers are kept exactly as written.
 */
import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import type { Command } from 'commander';
import { JsonText } from '../../client/calls/index.ts';
import type { BatchOperation, BatchReceipt } from '../../client/index.ts';
import { compactJson, fieldSource, parseExact, parseJson } from '../../common/json-source.ts';
import { toJson } from '../../common/text.ts';
import { decodeText } from '../../common/text-encoding.ts';
import {
  EXIT,
  inKeyspace,
  invalidArgument,
  print,
  printNote,
  requireFile,
  reserveExitOne,
  type SetStatus,
  withKeyspace,
} from '../shared/index.ts';
import { DURABILITY_TEXT, formatKeyState, type WriteFlags, withWrite, writeOptions } from './writes.ts';

const HELP = `
Each line is one operation: put (value, ttlMs), delete, increment (delta, ttlMs) or check, with a key.
Any operation except increment can have a condition: ifAbsent, ifExists or ifVersion.
All keys must have the same {tag}.

Example:
  ringkeep batch - <<END
  {"type":"increment","key":"stock:{tea}","delta":-2}
  {"type":"put","key":"order:{tea}:7","value":{"amount":2},"ifAbsent":true}
  END

Exit status: 0 if it was written; 1 if a condition did not hold; 4 after an error.
`;

function parseOperation(line: string, number: number): BatchOperation {
  const operation = parseJson(line) as { value?: unknown; delta?: unknown } | null | undefined;
  if (operation === undefined)
    throw invalidArgument(`line ${number} is not JSON; write each operation on one line`);
  if (operation?.value !== undefined) operation.value = new JsonText(compactJson(fieldSource(line, 'value')));
  if (typeof operation?.delta === 'number') operation.delta = parseExact(fieldSource(line, 'delta'));
  return operation as BatchOperation;
}

/** Parses one batch operation per line. The SDK validates the operations later. */
function parseOperations(input: Uint8Array): BatchOperation[] {
  const text = decodeText(input);
  if (text === null) throw invalidArgument('the batch is not UTF-8 text, nor UTF-16; save it as UTF-8');
  const lines = text.split(text.includes('\n') ? '\n' : '\r');
  return lines.flatMap((line, at) => (line.trim() === '' ? [] : parseOperation(line, at + 1)));
}

async function printReceipt(operations: readonly BatchOperation[], receipt: BatchReceipt): Promise<void> {
  const { applied, version, durability, results } = receipt;
  if (applied)
    await print(`wrote ${operations.length} keys (version ${version}, on ${DURABILITY_TEXT[durability]})`);
  for (const [at, { key, type }] of operations.entries()) {
    const { failed, version: currentVersion, exact } = results[at]!;
    if (failed) printNote(`not written: ${formatKeyState(key, currentVersion)}`);
    else if (applied && type === 'increment' && exact !== null) await print(`${key} ${exact}`);
  }
}

async function batch(file: string, flags: WriteFlags): Promise<number> {
  if (file !== '-') requireFile(file);
  const operations = parseOperations(file === '-' ? await buffer(process.stdin) : await readFile(file));
  return inKeyspace(
    flags,
    async (keys, client) => {
      const receipt = await keys.batch(operations, writeOptions(flags));
      if (flags.json) await print(toJson({ ...receipt, session: client.defaultSession.token }));
      else await printReceipt(operations, receipt);
      return receipt.applied ? EXIT.OK : EXIT.FAILED;
    },
    { codec: 'json' },
  );
}

/** Adds the command `batch`. */
export function addBatchCommand(program: Command, setStatus: SetStatus): void {
  withWrite(withKeyspace(program.command('batch')))
    .description('atomically write keys with the same hash tag; exit status 1 if a condition fails')
    .argument('<file>', 'lines of JSON; - reads them from stdin')
    .addHelpText('after', HELP)
    .hook('preAction', reserveExitOne)
    .action(async (file: string, flags: WriteFlags) => setStatus(await batch(file, flags)));
}
