/**
 * The command `batch`: several operations on keys of one hash tag, all or nothing, from lines of JSON. Values are stored with the
 * codec `json`, their numbers as they are written.
 */
import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import type { Command } from 'commander';
import { JsonText } from '../client/calls/index.ts';
import type { Ack, BatchOperation, BatchReceipt } from '../client/index.ts';
import { RingkeepError } from '../common/errors.ts';
import { savedText } from '../common/saved-text.ts';
import { toJson } from '../common/text.ts';
import { type ClusterOptions, withClient, withCluster, withKeyspace } from './common-options.ts';
import { requireFile } from './files.ts';
import { compact, parseExact, sourceOf } from './json-source.ts';
import { ackOption, ackOptions, durable, idempotencyOption } from './key-commands.ts';
import { answerByStatus, EXIT, note, print } from './output.ts';
import { isJson } from './values.ts';

interface BatchFlags extends ClusterOptions {
  readonly keyspace: string;
  readonly ack?: Ack;
  readonly idempotencyKey?: string;
}

const HELP = `
Each line is one operation: put (value, ttlMs), delete, increment (delta, ttlMs) or check, with a key, and but for increments
with ifAbsent, ifExists or ifVersion if it has a condition. All keys have the same {tag}.

Example:
  ringkeep batch - <<END
  {"type":"increment","key":"stock:{tea}","delta":-2}
  {"type":"put","key":"order:{tea}:7","value":{"amount":2},"ifAbsent":true}
  END
`;

function operationOf(line: string): BatchOperation {
  const operation = JSON.parse(line) as { value?: unknown; delta?: unknown } | null;
  if (operation?.value !== undefined) operation.value = new JsonText(compact(sourceOf(line, 'value')));
  if (typeof operation?.delta === 'number') operation.delta = parseExact(sourceOf(line, 'delta'));
  return operation as BatchOperation;
}

/** Reads one operation per line; what is wrong with them the SDK says. */
function operationsOf(input: Uint8Array): BatchOperation[] {
  const text = savedText(input);
  if (text === null)
    throw new RingkeepError('INVALID_ARGUMENT', 'the batch is not UTF-8 text, nor UTF-16; save it as UTF-8');
  return text.split(text.includes('\n') ? '\n' : '\r').flatMap((line, at) => {
    if (line.trim() === '') return [];
    if (isJson(line)) return operationOf(line);
    throw new RingkeepError(
      'INVALID_ARGUMENT',
      `line ${at + 1} is not JSON; write each operation on one line`,
    );
  });
}

async function show(operations: readonly BatchOperation[], receipt: BatchReceipt): Promise<void> {
  const { applied, version, durability, results } = receipt;
  if (applied) await print(`wrote ${operations.length} keys (version ${version}, on ${durable(durability)})`);
  for (const [at, { key, type }] of operations.entries()) {
    const { failed, version: held, exact } = results[at]!;
    if (failed) note(`not written: ${key} ${held === 0 ? 'is absent' : `has version ${held}`}`);
    else if (applied && type === 'increment' && exact !== null) await print(`${key} ${exact}`);
  }
}

async function batch(file: string, flags: BatchFlags): Promise<number> {
  if (file !== '-') requireFile(file);
  const operations = operationsOf(file === '-' ? await buffer(process.stdin) : await readFile(file));
  return withClient(
    flags,
    async (client) => {
      const target = flags.keyspace === '' ? client : client.keyspace(flags.keyspace);
      const receipt = await target.batch(operations, ackOptions(flags));
      if (flags.json) await print(toJson({ ...receipt, session: client.defaultSession.token }));
      else await show(operations, receipt);
      return receipt.applied ? EXIT.OK : EXIT.FAILED;
    },
    { codec: 'json' },
  );
}

/** Adds the command `batch`. `done` is told the exit status. */
export function addBatchCommand(program: Command, done: (status: number) => void): void {
  const command = program
    .command('batch')
    .description('write several keys of one hash tag, all or nothing; status 1 if a condition fails');
  withKeyspace(withCluster(command))
    .argument('<file>', 'lines of JSON; - reads them from stdin')
    .addOption(ackOption())
    .addOption(idempotencyOption())
    .addHelpText('after', HELP)
    .addHelpText(
      'after',
      'Exit status: 0 if it was written; 1 if a condition did not hold; 4 after an error.\n',
    )
    .hook('preAction', answerByStatus)
    .action(async (file: string, flags: BatchFlags) => done(await batch(file, flags)));
}
