import { expect, it } from 'vitest';
import { buildProgram } from './main.ts';

/** Returns the error message for a refused command line. No command is run. */
async function refusal(call: string): Promise<string> {
  const argv = ['node', 'ringkeep', ...call.split(' ')];
  const program = await buildProgram(argv, () => {});
  let said = '';
  const writeErr = (text: string) => {
    said += text;
  };
  for (const command of program.commands) command.configureOutput({ writeErr }).action(() => {});
  await expect(program.parseAsync(argv)).rejects.toMatchObject({ exitCode: 1 });
  return said;
}

it.each([
  ['put flag --verbose', 'put -- flag --verbose'],
  ['put flag --version', 'put -- flag --version'],
  ['put flag -Very', 'put -- flag -Very'],
  ['put flag --ttl', 'put -- flag --ttl'],
  ['put flag --if-absent', 'put -- flag --if-absent'],
  ['put --ttl 5s -k $v --keyspace=a --if-absent', "put --ttl 5s --keyspace=a --if-absent -- -k '$v'"],
  ['put -k -- --json', 'put -- -k --json'],
  ['incr -k --by -3', 'incr --by -3 -- -k'],
  ['delete -k', 'del -- -k'],
  ['expire -k 5s', 'expire -- -k 5s'],
  ['scan -k --limit 1', 'scan --limit 1 -- -k'],
  ['import -a.jsonl --key id', 'import --key id -- -a.jsonl'],
  ['drain -n', 'drain -- -n'],
])('`%s` is answered with `%s`', async (call, right) => {
  expect(await refusal(call)).toContain(`\n  ringkeep ${right}\n`);
});

it.each(['get k --frobnicate', 'put -k', 'put k', 'get --json', 'expire k -5s', 'ack -x', 'status -x'])(
  '`%s` gets no suggestion that would also fail',
  async (call) => expect(await refusal(call)).not.toContain('ringkeep'),
);

it('still suggests the option that was meant', async () => {
  expect(await refusal('put k v --tll 5s')).toBe("error: unknown option '--tll'\n(Did you mean --ttl?)\n");
  expect(await refusal('scan --jsno')).toMatch(/Did you mean --json.*ringkeep scan -- --jsno/s);
});

it('includes the suggestion in the message of --json', async () => {
  expect(JSON.parse(await refusal('get -k --json')).error.message).toMatch(/ringkeep get --json -- -k$/);
});
