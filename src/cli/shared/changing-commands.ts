/**
 * Classifies every command by whether it changes a cluster, and makes those that do name their cluster first.
 * INVARIANT: `CHANGES_CLUSTER` lists exactly the commands that have an action. changing-commands.test.ts checks this.
 */
import type { Command } from 'commander';
import { announceCluster } from './cluster-name.ts';
import { findTarget } from './endpoint.ts';
import type { AccessFlags } from './options.ts';

/** Decides from an invocation's options and arguments whether something applies to it. */
export type Rule = (flags: Readonly<Record<string, unknown>>, args: readonly string[]) => boolean;

/** The rule that applies to every invocation. */
export const always: Rule = () => true;
/** The rule that applies to no invocation. */
export const never: Rule = () => false;
const unlessDryRun: Rule = ({ dryRun }) => !dryRun;

/** Pairs a rule with each command of `lists`, in which commas separate the commands. */
export function commands(rule: Rule, ...lists: string[]): [string, Rule][] {
  return lists.flatMap((list) => list.split(', ')).map((path) => [path, rule]);
}

/** The rule of each command, by its words after `ringkeep`. */
export const CHANGES_CLUSTER: ReadonlyMap<string, Rule> = new Map([
  ...commands(
    always,
    'put, incr, add, expire, persist, del, clear, batch',
    'queue send, queue retry, queue discard, group retry, group discard, group reset, group delete',
    'drain, forget, salt, unsalt, scrub',
    // The cluster keeps a record of each backup target.
    'backup create, backup run, backup forget',
    'logout, token create, token revoke, provider set, provider remove, rate set, rate remove',
    'user add, user remove, user password, user grant, user revoke',
    'role add, role remove, role allow, role disallow, certs revoke, certs unrevoke',
  ),
  ...commands(unlessDryRun, 'import, backup restore, topology, recover'),
  ...commands(({ plan, show }) => !plan && !show, 'rebalance'),
  ...commands(({ giveUp }) => Boolean(giveUp), 'damage'),
  ...commands((_, [action]) => action === 'settle', 'transactions'),
  ...commands(({ unset }, [level]) => Boolean(unset) || level !== undefined, 'ack'),
  // These two can also start a temporary cluster.
  ...commands(({ spawn }) => spawn === undefined, 'bench'),
  ...commands(({ url, list }) => url !== undefined && !list, 'chaos'),
  // These only read a cluster.
  ...commands(
    never,
    'get, scan, watch, keyspaces, export',
    'queue list, queue show, queue dead, group list, group show, group dead',
    'status, doctor, top, hot, slow, upgrade plan, upgrade check',
    'whoami, can, user list, role list, token list, provider list, rate list, certs revocations',
  ),
  // These connect to no cluster.
  ...commands(
    never,
    'logs, waldump, check-history, completion, backup list, backup changes, backup verify, backup prune',
    'certs init, certs node, certs router, certs gateway, certs user, certs etcd, certs renew, certs list',
    'context list, context use, context set, context remove, context current, deploy init, deploy render',
  ),
  // These run servers.
  ...commands(never, 'up, node, router, gateway'),
  // These name their cluster themselves. `login` does so in its result. `scale` and `down` find their cluster
  // in a data directory, and call `announceCluster`.
  ...commands(never, 'login, scale, down'),
]);

/** Returns the words that invoke a command, without the program's name. */
export function commandPath(command: Command): string {
  const { parent } = command;
  return parent?.parent ? `${commandPath(parent)} ${command.name()}` : command.name();
}

/** Makes each command of `program` call `announceCluster` before it changes a cluster. */
export function announceChanges(program: Command): void {
  program.hook('preAction', (_, command) => {
    const flags = command.opts();
    if (!CHANGES_CLUSTER.get(commandPath(command))?.(flags, command.args)) return;
    // This hook runs before the one with which `withUrl` sets `urlFrom`.
    const access = { ...flags, urlFrom: command.getOptionValueSource('url') } as AccessFlags;
    announceCluster(Boolean(flags.json), () => findTarget(access));
  });
}
