/**
 * The table of commands: which file has which, in the order of the help. A call loads the one file that it needs.
 * INVARIANT: a row names exactly what its function adds, aliases too; commands.test.ts holds it.
 */
import type { AddCommands } from './shared/index.ts';

interface CommandRow {
  readonly names: readonly string[];
  readonly load: () => Promise<AddCommands>;
  /** The file of dist/quick that has it (scripts/package/commands.mjs); null: it runs from the modules in dist. */
  readonly bundle: 'main' | 'servers' | null;
}

interface GroupedRow extends CommandRow {
  /** The heading under which `ringkeep --help` lists the row's commands. */
  readonly heading: string;
}

function group(heading: string, rows: readonly CommandRow[]): GroupedRow[] {
  return rows.map((row) => ({ ...row, heading }));
}

function unbundled(names: string, load: CommandRow['load']): CommandRow {
  return { names: names.split(' '), load, bundle: null };
}

/** Short commands. They import no library but commander and those of the SDK. */
function quick(names: string, load: CommandRow['load']): CommandRow {
  return { names: names.split(' '), load, bundle: 'main' };
}

/** The processes of a cluster, of which `up` waits for five, and who resizes it. */
function server(names: string, load: CommandRow['load']): CommandRow {
  return { names: names.split(' '), load, bundle: 'servers' };
}

/** Loads a command of lab/ or bench/. They build on src/ and are compiled after it, so the compiler is not shown the way there. */
function loadExternal(module: string, name: string): CommandRow['load'] {
  return async () => (await import(module))[name];
}

// biome-ignore format: a row a line
export const COMMANDS: readonly GroupedRow[] = [
  ...group('Run a cluster:', [
    server('up', async () => (await import('./up/command.ts')).addUpCommand),
    unbundled('down', async () => (await import('./up/down.ts')).addDownCommand),
    unbundled('logs', async () => (await import('./up/logs.ts')).addLogsCommand),
    server('node', async () => (await import('./services/commands.ts')).addNodeCommand),
    server('router', async () => (await import('./services/commands.ts')).addRouterCommand),
    server('scale', async () => (await import('./up/scale.ts')).addScaleCommand),
  ]),
  ...group('Read and write data:', [
    quick('put get incr add expire persist', async () => (await import('./keys/commands.ts')).addKeyCommands),
    quick('del delete clear', async () => (await import('./keys/deletions.ts')).addDeleteCommands),
    quick('batch', async () => (await import('./keys/batch.ts')).addBatchCommand),
    quick('scan watch', async () => (await import('./keys/ranges.ts')).addRangeCommands),
    unbundled('import', async () => (await import('./import-export/import.ts')).addImportCommand),
    unbundled('export', async () => (await import('./import-export/export.ts')).addExportCommand),
  ]),
  ...group('Administer a cluster:', [
    quick('status', async () => (await import('./admin/status.ts')).addStatusCommand),
    quick('rebalance', async () => (await import('./admin/moves.ts')).addRebalanceCommand),
    quick('drain', async () => (await import('./admin/members.ts')).addDrainCommand),
    quick('forget', async () => (await import('./admin/members.ts')).addForgetCommand),
    quick('topology', async () => (await import('./admin/topology.ts')).addTopologyCommand),
    quick('upgrade', async () => (await import('./upgrade/command.ts')).addUpgradeCommand),
    quick('hot', async () => (await import('./admin/hot.ts')).addHotCommand),
    quick('salt unsalt', async () => (await import('./admin/salt.ts')).addSaltCommands),
    quick('scrub', async () => (await import('./admin/scrub.ts')).addScrubCommand),
    quick('damage', async () => (await import('./admin/damage.ts')).addDamageCommand),
    quick('ack', async () => (await import('./admin/ack.ts')).addAckCommand),
  ]),
  ...group('Security and access:', [
    unbundled('certs', async () => (await import('./certs/index.ts')).addCertsCommand),
    quick('login logout whoami', async () => (await import('./access/login.ts')).addLoginCommands),
    quick('context', async () => (await import('./access/contexts.ts')).addContextCommand),
    quick('user', async () => (await import('./access/users.ts')).addUserCommand),
    quick('role', async () => (await import('./access/roles.ts')).addRoleCommand),
    quick('can', async () => (await import('./access/roles.ts')).addCanCommand),
    quick('token', async () => (await import('./access/tokens.ts')).addTokenCommand),
    quick('provider', async () => (await import('./access/providers.ts')).addProviderCommand),
    quick('rate', async () => (await import('./access/rates.ts')).addRateCommand),
  ]),
  ...group('Diagnose and test:', [
    unbundled('waldump', async () => (await import('./services/waldump.ts')).addWaldumpCommand),
    unbundled('chaos', loadExternal('#lab/chaos/command.ts', 'addChaosCommand')),
    unbundled('check-history', loadExternal('#lab/check/command.ts', 'addCheckHistoryCommand')),
    unbundled('bench', loadExternal('#bench/main.ts', 'addBenchCommand')),
  ]),
  ...group('Help and completion:', [
    unbundled('completion', async () => (await import('./completion/command.ts')).addCompletionCommand),
  ]),
];

/** Returns the rows that a call needs: that of its command; all for the help, for completion, and to suggest one for a mistyped name. */
export function rowsFor(args: readonly string[]): readonly GroupedRow[] {
  const name = (args[0] === 'help' ? args[1] : args[0]) ?? '';
  const row = COMMANDS.find(({ names }) => names.includes(name));
  return row === undefined || name === 'completion' ? COMMANDS : [row];
}
