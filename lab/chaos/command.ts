/**
 * The command `chaos`: its options and its help. What it does (main.ts) is loaded only when it runs.
 * INVARIANT: a cluster that runs already is worked on only if it is named by --url: no environment variable is enough.
 */
import { type Command, InvalidArgumentError, Option } from 'commander';
import { EXIT, integerParser, printError, withCredentials, withJson } from '#src/cli/shared/index.ts';
import type { ChaosFlags } from './main.ts';
import { CONCURRENT_FAULTS_MAX, SCENARIOS } from './plan.ts';

/** Flags that say how a cluster is made. */
const MANAGED_CLUSTER_FLAGS = ['nodes', 'partitions', 'replicationFactor', 'keep', 'etcd', 'secure'] as const;

const SECONDS_MAX = 24 * 3_600;

function parseSeed(text: string): number {
  const value = Number(text);
  if (/^\d+$/.test(text) && Number.isSafeInteger(value)) return value;
  throw new InvalidArgumentError('It must be a whole number.');
}

const HELP = `
The status is 0 if nothing was broken, 1 if a guarantee was, 2 after an error, 3 if nothing was exercised. Without --url it starts
processes of its own, and ends them; docs/CHAOS.md says what each fault does and how to read the report.

With --url nothing is started. A cluster that others use becomes slower for them, and refuses requests of theirs, while it is
flooded: do not name one whose users must not be disturbed. Faults of clients are the only ones unless others are named; pause, kill,
terminate and kill-router hit processes of this machine, and what they end has to be started again by whatever watches over it,
such as \`ringkeep up\`. The run works in a keyspace of its own and deletes it at the end.

Examples:
  ringkeep chaos --faults split-one,kill,pause --seconds 60 --seed 1 --html chaos.html
  ringkeep chaos --secure --seconds 120
  ringkeep chaos --etcd --faults availability --clients 200 --rounds 9 --seconds 900
  ringkeep chaos --url ringkeep://127.0.0.1:7400 --list
  ringkeep chaos --url ringkeep://127.0.0.1:7400 --faults pause,kill,clients
`;

function addOptions(command: Command): Command {
  return withJson(command)
    .option(
      '--url <url>',
      'a running cluster instead, ringkeep[s]://HOST:PORT[,HOST:PORT]; its users will notice',
    )
    .addOption(
      new Option('--scenario <name>', 'which faults')
        .choices(SCENARIOS.map(({ name }) => name))
        .default(SCENARIOS[0]!.name),
    )
    .option('--faults <names>', 'kinds or families of faults instead, with commas: split-one,kill,disk')
    .option('--mixed <percent>', 'part of the rounds with several faults at once', integerParser(0, 100))
    .option(
      '--together <n>',
      `faults at once at most, where several are; default: ${CONCURRENT_FAULTS_MAX}`,
      integerParser(2, 8),
    )
    .option(
      '--seconds <n>',
      'how long faults are injected; the last one runs to its end',
      integerParser(1, SECONDS_MAX),
      60,
    )
    .option('--rounds <n>', 'end after so many rounds, if that is sooner', integerParser(1, 1_000_000))
    .option('--seed <n>', 'which faults, in which order; default: any', parseSeed)
    .option('--nodes <n>', 'storage nodes', integerParser(1, 9), 3)
    .option('--partitions <n>', 'partitions', integerParser(1, 64), 6)
    .option('--replication-factor <n>', 'nodes that hold each partition', integerParser(1, 7), 3)
    .option('--clients <n>', 'clients; half of them go to the leaders directly', integerParser(2, 256), 6)
    .addOption(
      new Option('--etcd', 'three zones with a node and a member of etcd each, and two routers')
        .default(false)
        .conflicts(['nodes', 'replicationFactor']),
    )
    .option('--secure', 'TLS on every connection, a user with few rights, and renewed certificates', false)
    .option(
      '--outage-seconds <n>',
      'how long etcd has no quorum, and the controller is paused',
      integerParser(1, 3_600),
    )
    .option('--slack <n>', 'allow so many times each bound on time, on a busy machine', integerParser(1, 10))
    .option('--html <file>', 'write a report')
    .option('--history <file>', 'write every operation, for check-history')
    .option('--keep', 'keep the data directories and the logs', false)
    .option('--list', 'print all faults and scenarios', false);
}

/** Adds the command `chaos`. `done` is told its exit status. */
export function addChaosCommand(program: Command, done: (status: number) => void): void {
  const command = program
    .command('chaos')
    .description(
      'inject faults into a cluster of its own or a running one, and show that the guarantees held',
    );
  withCredentials(addOptions(command))
    .addHelpText('after', HELP)
    .action(async (given: Omit<ChaosFlags, 'scenarioNamed'>) => {
      const isGiven = (name: string): boolean => command.getOptionValueSource(name) === 'cli';
      const flags = { ...given, scenarioNamed: isGiven('scenario') };
      const conflicting = MANAGED_CLUSTER_FLAGS.filter(isGiven).map(
        (name) => command.options.find((option) => option.attributeName() === name)!.long,
      );
      if (flags.url !== undefined && conflicting.length > 0)
        command.error(
          `error: ${conflicting.join(', ')} with --url: a running cluster is as large as it is, and keeps its data`,
        );
      if (!flags.etcd && (isGiven('outageSeconds') || isGiven('slack')))
        command.error('error: --outage-seconds and --slack need --etcd');
      if (flags.etcd && flags.clients < 3)
        command.error('error: --etcd needs 3 clients or more: one for each router, and a direct one');
      try {
        const { chaos } = await import('./main.ts');
        done(await chaos(flags));
      } catch (error) {
        const status = printError(error, flags.json);
        done(status === EXIT.FAILED ? EXIT.USAGE : status);
      }
    });
}
