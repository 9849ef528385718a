/**
 * Asks for passwords at a terminal.
 * INVARIANT: what is typed is not shown, and the terminal is left as it was found.
 */
import { Writable } from 'node:stream';
import { EXIT, invalid, isPersonThere, readSecret } from '../shared/index.ts';

/** Resolves with one line for each question; typed ahead or pasted, none is lost. */
async function ask(...questions: string[]): Promise<string[]> {
  const { createInterface } = await import('node:readline');
  const output = new Writable({ write: (_chunk, _encoding, done) => done() });
  const lines = createInterface({ input: process.stdin, output, terminal: true, historySize: 0 });
  lines.on('SIGINT', () => {
    lines.close();
    process.stderr.write('\n');
    process.exit(EXIT.INTERRUPTED);
  });
  const answers: string[] = [];
  process.stderr.write(`${questions[0]}: `);
  for await (const line of lines) {
    process.stderr.write('\n');
    if (answers.push(line) === questions.length) break;
    process.stderr.write(`${questions[answers.length]}: `);
  }
  lines.close();
  if (answers.length < questions.length) throw invalid('no password was typed');
  return answers;
}

/** Returns the password in `file`, or asks for it. `option` is what names such a file. Rejects with RingkeepError INVALID_ARGUMENT. */
export async function passwordOf(user: string, file: string | undefined, option: string): Promise<string> {
  if (file !== undefined) return readSecret('password', file);
  if (!isPersonThere())
    throw invalid(
      `nobody is there to ask for the password of ${user}: name a file with ${option}, or - for stdin`,
    );
  return (await ask(`Password of ${user}`))[0]!;
}

/** How a command line names a new password. */
export interface NewPasswordFlags {
  readonly passwordFile?: string;
  /** False: `--no-password`. */
  readonly password: boolean;
}

/** Returns the password that a user is to have; null: none. Rejects with RingkeepError INVALID_ARGUMENT. */
export async function newPasswordOf(user: string, flags: NewPasswordFlags): Promise<string | null> {
  if (!flags.password) return null;
  if (flags.passwordFile !== undefined) return readSecret('password', flags.passwordFile);
  if (!isPersonThere())
    throw invalid(
      'nobody is there to ask for a password: name a file with --password-file (- is stdin), or say --no-password',
    );
  const [password, again] = await ask(`New password of ${user}`, 'Once more');
  if (password !== again) throw invalid('the two passwords differ');
  return password!;
}
