/**
 * Passes the command line of a node, router or gateway to the parser and checks of a real start, without
 * starting anything.
 */
import { buildProgram } from '../../src/cli/main.ts';
import { settingsOf } from '../../src/router/router-options.ts';
import { checkOwnAddresses, parseAddress } from '../../src/wire/dial/index.ts';

/** Those options that tests look at. */
export interface ServerFlags {
  readonly id?: string;
  readonly zone?: string;
  readonly data?: string;
  readonly listen: string;
  readonly httpListen?: string;
  readonly advertise?: string;
  readonly topology?: string;
  readonly certs?: string;
  readonly router?: readonly string[];
  readonly initialNodes?: number;
}

/** Resolves with the options of `ringkeep ARGS`. Rejects with the error that the command would report. */
export async function parseServer(args: readonly string[]): Promise<ServerFlags> {
  const argv = ['node', 'ringkeep', ...args];
  const program = await buildProgram(argv, () => {});
  const command = program.commands.find((each) => each.name() === args[0]);
  if (command === undefined || !['node', 'router', 'gateway'].includes(command.name()))
    throw new Error(`${args[0]} is no node, router or gateway`);
  command.action(() => {}).configureOutput({ outputError: () => {} });
  await program.parseAsync(argv);
  const flags = command.opts<ServerFlags>();
  if (command.name() === 'gateway') return flags;
  const own = {
    ...flags,
    security: flags.certs === undefined ? undefined : { certs: flags.certs, allowPlain: false },
  };
  if (command.name() === 'router') settingsOf({ ...own, ...(flags.data && { dataDirectory: flags.data }) });
  else checkOwnAddresses(own, true);
  for (const address of flags.router ?? []) parseAddress(address);
  return flags;
}
