/** Runs the manual's recipe for SIGTERM in a real process, with the built package. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { expect, it, onTestFinished } from 'vitest';
import { openCluster } from '../support/cluster.ts';
import { numbers, statsReach } from '../support/consumers.ts';
import { runnableExamples } from '../support/manual.ts';
import { ROOT } from '../support/user-project.ts';

it('a process gives its running message back at SIGTERM, and has printed its errors', async () => {
  const cluster = await openCluster({ nodes: 1, partitions: 1 });
  const queue = cluster.connect().queue('exports');
  const recipe = runnableExamples('docs/develop/queues.md').find((code) => code.includes('SIGTERM'))!;
  const program = `
    import { setTimeout as delay } from 'node:timers/promises';
    import { connect } from 'ringkeep';
    const db = connect('${cluster.url}');
    const worker = db.queue('exports').consume(({ value }) => delay(value.job.ms), { attemptsMax: 1 });
    ${recipe.replace(/graceMs: [\d_]+/, 'graceMs: 50')}`;
  await Promise.all(numbers(20).map(() => queue.send({})));
  const child = spawn(process.execPath, ['--input-type=module', '-e', program], { cwd: ROOT });
  onTestFinished(() => void child.kill('SIGKILL'));
  const stderr = text(child.stderr);
  await statsReach(queue, { dead: 20 });
  await queue.send({ job: { ms: 3_600_000 } });
  await statsReach(queue, { active: 1, dead: 20 });

  child.kill('SIGTERM');
  expect(await once(child, 'exit')).toEqual([0, null]);
  expect(await queue.stats()).toMatchObject({ ready: 1, active: 0 });
  expect(await new Promise((resolve) => void queue.consume(resolve))).toMatchObject({ attempt: 1 });
  expect(await stderr).toMatch(/queue "exports": attempt 1 of message \w+ failed: TypeError: .*\n +at /);
  expect(await stderr).toMatch(/\d+ more errors were not printed/);
});
