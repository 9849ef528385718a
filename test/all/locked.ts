/** `locked.ts PROGRAM [ARGUMENT...]` runs a program while it holds the machine's lock, and exits with its status. */
import { spawn } from 'node:child_process';
import { lockMachine } from './machine-lock.ts';

await lockMachine();
const child = spawn(process.argv[2]!, process.argv.slice(3), { stdio: 'inherit' });
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) process.on(signal, () => child.kill(signal));
child.on('exit', (status) => process.exit(status ?? 1));
