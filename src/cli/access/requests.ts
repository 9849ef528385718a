/**
 * How commands give orders about users and rights, and tell what came of them.
 * INVARIANT: a change is sent to one router, once: whether a silent one has made it, nobody knows.
 */
import type { Command } from 'commander';
import {
  type ChangeResult,
  type PolicyRequest,
  type PolicyRequestName,
  type PolicyResponse,
  parsePolicyRequest,
} from '../../common/access/index.ts';
import { type Connector, makeHello } from '../../wire/protocol/index.ts';
import {
  type ClusterEndpoint,
  type ClusterOptions,
  callCluster,
  escapeText,
  formatHelp,
  formatTable,
  invalidArgument,
  printNote,
  printResult,
  resolveCluster,
  withCluster,
} from '../shared/index.ts';

/** The flags of a command, or those with other credentials. */
export type RequestFlags = ClusterOptions & { readonly reach?: ClusterEndpoint };

/** A router waits for processes that are slow to confirm a change. */
const CHANGE_TIMEOUT_MS = 15_000;
const READ_REQUESTS: readonly PolicyRequestName[] = ['show', 'whoami', 'can'];

/** Describes a command that gives orders, and adds the options that find its cluster. */
export function defineAccessCommand(
  command: Command,
  description: string,
  examples: string[],
  help = '',
): Command {
  return withCluster(command.description(description), CHANGE_TIMEOUT_MS).addHelpText(
    'after',
    formatHelp(examples, help),
  );
}

/** Gives an order. Rejects with RingkeepError. */
export async function sendPolicyRequest<Name extends PolicyRequestName>(
  flags: RequestFlags,
  order: PolicyRequest<Name> & { order: Name },
): Promise<PolicyResponse<Name>> {
  const json = JSON.stringify(order);
  parsePolicyRequest(json);
  const { url, access, connector } = resolveCluster(flags);
  if (!access.tls)
    throw invalidArgument(
      `${url} is plain text, and only secure clusters have users: name one with --url ringkeeps://HOST:PORT, or run \`ringkeep up --secure\``,
    );
  const send = async (address: string, timeoutMs: number, via: Connector, text = json) =>
    JSON.parse((await via.access(address, makeHello({ role: 'client' }), text, timeoutMs)).answer);
  if (READ_REQUESTS.includes(order.order)) return callCluster(flags, send);
  const whoami = JSON.stringify({ order: 'whoami' });
  const address = await callCluster(flags, (at, ms) => send(at, ms, connector, whoami).then(() => at));
  return send(address, flags.timeout, connector);
}

/** Warns of processes that have not confirmed a change; JSON has them in the result. */
export function warnIfUnconfirmed({ json }: ClusterOptions, { behind }: ChangeResult): void {
  if (json || behind.length === 0) return;
  const names = escapeText(behind.join(', '));
  printNote(
    `warning: not confirmed by ${names}: the earlier users and rights apply there until the change arrives`,
  );
}

/** Gives an order that changes something, and says `done`. Rejects with RingkeepError. */
export async function changePolicy(
  flags: RequestFlags,
  order: PolicyRequest<Exclude<PolicyRequestName, 'show' | 'whoami' | 'can'>>,
  successText: string,
): Promise<void> {
  const result = (await sendPolicyRequest(flags, order)) as ChangeResult;
  await printResult(flags, result, escapeText(successText));
  warnIfUnconfirmed(flags, result);
}

/** Prints `value`, or a table of what the cluster has said; without rows, `none`. */
export function printTable(
  flags: { readonly json: boolean },
  value: object,
  [head = [], ...rows]: readonly (readonly string[])[],
  emptyText = '',
): Promise<void> {
  const cells = rows.map((row) => row.map((cell) => escapeText(cell) || '-'));
  return printResult(flags, value, rows.length === 0 ? emptyText : formatTable([head, ...cells]));
}

/** Returns a keyspace in words; null stands for all. */
export function keyspaceText(keyspace: string | null): string {
  if (keyspace === null) return 'all keyspaces';
  return keyspace === '' ? 'the default keyspace' : `keyspace ${JSON.stringify(keyspace)}`;
}
