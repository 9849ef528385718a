/**
 * How commands give orders about users and rights, and tell what came of them.
 * INVARIANT: a change is sent to one router, once: whether a silent one has made it, nobody knows.
 */
import type { Command } from 'commander';
import {
  type Answer,
  type Changed,
  type Order,
  type OrderName,
  parseOrder,
} from '../../common/access/index.ts';
import { type Connector, makeHello } from '../../wire/protocol/index.ts';
import {
  atCluster,
  type ClusterOptions,
  helpWith,
  invalid,
  note,
  printResult,
  type Reach,
  resolveCluster,
  shownText,
  table,
  withCluster,
} from '../shared/index.ts';

/** The flags of a command, or those with other credentials. */
export type OrderFlags = ClusterOptions & { readonly reach?: Reach };

/** A router waits for processes that are slow to confirm a change. */
const CHANGE_MS = 15_000;
const QUESTIONS: readonly OrderName[] = ['show', 'whoami', 'can'];

/** Describes a command that gives orders, and adds the options that find its cluster. */
export function ordering(command: Command, description: string, examples: string[], help = ''): Command {
  return withCluster(command.description(description), CHANGE_MS).addHelpText(
    'after',
    helpWith(examples, help),
  );
}

/** Gives an order. Rejects with RingkeepError. */
export async function give<Name extends OrderName>(
  flags: OrderFlags,
  order: Order<Name> & { order: Name },
): Promise<Answer<Name>> {
  const json = JSON.stringify(order);
  parseOrder(json);
  const { url, access, connector } = resolveCluster(flags);
  if (!access.tls)
    throw invalid(
      `${url} is plain text, and only secure clusters have users: name one with --url ringkeeps://HOST:PORT, or run \`ringkeep up --secure\``,
    );
  const send = async (address: string, timeoutMs: number, by: Connector, text = json) =>
    JSON.parse((await by.access(address, makeHello({ role: 'client' }), text, timeoutMs)).answer);
  if (QUESTIONS.includes(order.order)) return atCluster(flags, send);
  const whoami = JSON.stringify({ order: 'whoami' });
  const address = await atCluster(flags, (at, ms) => send(at, ms, connector, whoami).then(() => at));
  return send(address, flags.timeout, connector);
}

/** Warns of processes that have not confirmed a change; JSON has them in the result. */
export function warnOfBehind({ json }: ClusterOptions, { behind }: Changed): void {
  if (json || behind.length === 0) return;
  const names = shownText(behind.join(', '));
  note(
    `warning: not confirmed by ${names}: until the change arrives there, the earlier users and rights hold`,
  );
}

/** Gives an order that changes something, and says `done`. Rejects with RingkeepError. */
export async function change(
  flags: OrderFlags,
  order: Order<Exclude<OrderName, 'show' | 'whoami' | 'can'>>,
  done: string,
): Promise<void> {
  const changed = (await give(flags, order)) as Changed;
  await printResult(flags, changed, shownText(done));
  warnOfBehind(flags, changed);
}

/** Prints `value`, or a table of what the cluster has said; without rows, `none`. */
export function printTable(
  flags: { readonly json: boolean },
  value: object,
  [head = [], ...rows]: readonly (readonly string[])[],
  none = '',
): Promise<void> {
  const cells = rows.map((row) => row.map((cell) => shownText(cell) || '-'));
  return printResult(flags, value, rows.length === 0 ? none : table([head, ...cells]));
}

/** Returns a keyspace in words; null stands for all. */
export function keyspaceText(keyspace: string | null): string {
  if (keyspace === null) return 'all keyspaces';
  return keyspace === '' ? 'the default keyspace' : `keyspace ${JSON.stringify(keyspace)}`;
}
