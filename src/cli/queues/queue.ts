/** Implements `ringkeep queue`, which shows the depth of queues, sends messages and manages dead letters. */
import type { Command } from 'commander';
import { type CodecName, EncodedValue } from '../../client/calls/index.ts';
import type { QueueStats } from '../../client/index.ts';
import { codecOption, encodeArgument } from '../keys/input-value.ts';
import {
  type ClusterOptions,
  declareCommand,
  durationParser,
  EXIT,
  escapeText,
  formatHelp,
  READS,
  type SetStatus,
  WRITES,
  withClient,
  withCluster,
} from '../shared/index.ts';
import { addDeadLetterCommands } from './dead-letters.ts';
import { addScheduleCommands } from './schedules.ts';
import {
  addListCommand,
  defineNamed,
  describe,
  formatCells,
  ifPresent,
  type Listing,
  printOutcome,
} from './subcommands.ts';

interface SendFlags extends ClusterOptions {
  readonly codec?: CodecName;
  readonly delay?: number;
  readonly group?: string;
  readonly idempotencyKey?: string;
}

const LISTING: Listing<QueueStats> = {
  kind: 'queue',
  headings: ['READY', 'DELAYED', 'ACTIVE', 'DEAD'],
  names: (client) => client.queues(),
  stats: (client, name) => client.queue(name).stats(),
  cells: ({ ready, delayed, active, dead }) => [ready, delayed, active, dead],
};

const STATES_HELP = `READY messages wait for a worker or for their group, DELAYED ones for their time or their next attempt.
ACTIVE ones are being handled, and DEAD ones have failed in all their attempts.`;

function show(name: string, flags: ClusterOptions): Promise<number> {
  return ifPresent('queue', name, flags, async (client) => {
    const stats = await client.queue(name).stats();
    const table = formatCells([
      ['QUEUE', ...LISTING.headings],
      [name, ...LISTING.cells(stats)],
    ]);
    await printOutcome(flags, { name, found: true, ...stats }, table);
    return EXIT.OK;
  });
}

async function send(name: string, text: string, flags: SendFlags): Promise<void> {
  const { codec, bytes } = await encodeArgument(text, flags);
  const { delay: delayMs, group, idempotencyKey } = flags;
  const receipt = await withClient(flags, (client) =>
    client.queue(name).send(new EncodedValue(codec, bytes), { delayMs, group, idempotencyKey }),
  );
  const sent = `sent ${escapeText(receipt.id)} to ${describe('queue', name)}`;
  await printOutcome(flags, { name, ...receipt }, receipt.repeated ? `repeated request: ${sent}` : sent);
}

/** Adds the command `queue`. */
export function addQueueCommand(program: Command, setStatus: SetStatus): void {
  const queue = program
    .command('queue')
    .description('show queues, send messages, and manage schedules and dead letters');
  const examples = ['queue', 'queue dead invoices', 'queue retry invoices --all'];
  queue.addHelpText('after', formatHelp(examples, STATES_HELP));
  addListCommand(queue, 'count the messages of all queues (the default)', LISTING, setStatus);
  defineNamed(
    declareCommand(queue, 'show', READS),
    'queue',
    'count the messages of a queue',
    ['queue show invoices'],
    STATES_HELP,
  ).action(async (name: string, flags: ClusterOptions) => setStatus(await show(name, flags)));
  const sendExamples = [
    `queue send invoices '{"id":7}'`,
    'queue send reminders hello --delay 15m --group user:1 --idempotency-key welcome:1',
  ];
  const sendHelp = 'If the value begins with a dash, write the options, then -- and the arguments.';
  withCluster(declareCommand(queue, 'send', WRITES).description('send a message'))
    .argument('<name>', 'the queue, which need not exist')
    .argument('<value>', 'the value; - reads it from stdin')
    .addOption(codecOption())
    .option(
      '--delay <time>',
      'deliver it after this time, as in 30s, 15m or 7d',
      durationParser('0s', '3650d'),
    )
    .option('--group <group>', 'handle it after the earlier messages of this group')
    .option('--idempotency-key <key>', 'for a day, drop further messages with this key')
    .addHelpText('after', formatHelp(sendExamples, sendHelp))
    .action(send);
  addDeadLetterCommands(queue, 'queue', setStatus);
  addScheduleCommands(queue, setStatus);
}
