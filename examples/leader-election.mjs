/**
 * Three processes want to lead, and one does at a time. The first leader hands over when it is done; the second one is killed, and another one
 * leads once its lock has expired.
 *
 *     npx ringkeep up --ephemeral
 *     node examples/leader-election.mjs [ringkeep://HOST:PORT]
 *
 * The cluster is that of the argument, else of RINGKEEP_URL, else the one on this machine. It takes some ten seconds. What the leader writes, it
 * writes with `ifFence`: one that was paused, and does not know yet that another one leads, changes nothing any more (docs/develop/locks.md).
 */
import { fork } from 'node:child_process';
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { connect } from 'ringkeep';

const [, , url = process.env.RINGKEEP_URL ?? 'ringkeep://127.0.0.1:7400', candidate] = process.argv;
const CANDIDATES = ['Ada', 'Ben', 'Cleo'];
/** The lock, and where everybody reads who leads: the same {tag}, so that the one guards the other. */
const LOCK = 'election:{example}';
const LEADER = 'leader:{example}';

/** Waits until it leads, works for a while, and hands over. */
async function campaign(name) {
  const say = (text) => console.log(`${name.padEnd(5)}${text}`);
  const db = connect(url);
  say('would like to lead');
  const lock = await db.lock(LOCK, { ttlMs: 2_000, timeoutMs: 60_000 });
  say(`leads, with token ${lock.fence.token}`);
  process.send('leads');
  for (let step = 1; step <= 3; step += 1) {
    const { fenced } = await db.put(LEADER, { name, step }, { ifFence: lock.fence });
    if (fenced) {
      say('leads no more');
      break;
    }
    say(`does step ${step}`);
    await delay(500);
  }
  await lock.release();
  say('has handed over');
  await db.close();
}

/** Starts the candidates, and kills the second one that leads while it is at work. */
async function elect() {
  let leaders = 0;
  const ends = CANDIDATES.map(async (name) => {
    const child = fork(fileURLToPath(import.meta.url), [url, name]);
    let killed = false;
    child.on('message', async () => {
      leaders += 1;
      if (leaders !== 2) return;
      await delay(700);
      killed = child.kill('SIGKILL');
      console.log(`${name.padEnd(5)}is killed; its lock expires in two seconds`);
    });
    const [status] = await once(child, 'exit');
    if (status !== 0 && !killed) throw new Error(`${name} ended with status ${status}`);
  });
  await Promise.all(ends);
  const db = connect(url);
  console.log('the last leader was', await db.get(LEADER));
  await db.delete(LEADER);
  await db.close();
}

if (candidate === undefined) await elect();
else await campaign(candidate);
