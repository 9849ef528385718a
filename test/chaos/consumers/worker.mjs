/**
 * A worker of consumers.test.ts: `node worker.mjs SETTINGS`, with the `SETTINGS` of workload.ts as JSON. It consumes the queue and
 * the changes, and prints the name of each notable event on a line. After the input line `message` or `change`, it pauses itself
 * in the next such handler, just before `complete`. After `deploy`, it closes its client in the next message, and exits.
 * It imports the built package, as applications do.
 */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createInterface } from 'node:readline';
import { connect, PermanentError, RetryLaterError } from 'ringkeep';

const { seed, queue, receipts, group, collection, indexes, documents, claimMs, attemptsMax } = JSON.parse(
  process.argv[2],
);
const db = connect(process.env.RINGKEEP_URL);
const people = db.collection(collection, { indexes });
const say = (event) => process.stdout.write(`${event}\n`);

/** How long the latest `complete` without a timeout has taken. */
let completeMs = 40;
let pauseIn = null;
let isDeploymentDue = false;
const deployment = Promise.withResolvers();
createInterface({ input: process.stdin }).on('line', (kind) => {
  if (kind === 'deploy') isDeploymentDue = true;
  else pauseIn = kind;
});

/** Returns a function that draws up to eight numbers, which depend only on the seed and on `name`. */
function drawsOf(name) {
  const digest = createHash('sha256').update(`${seed} ${name}`).digest();
  let drawn = 0;
  return (below) => digest.readUInt32BE(4 * drawn++) % below;
}

/** Replaces or deletes a document. There are few enough addresses that many writes repeat one. */
function editDocument(tx, name) {
  const draw = drawsOf(`document ${name}`);
  const key = `p${draw(documents)}`;
  if (draw(8) === 0) return people.within(tx).delete(key);
  const tags = [`t${draw(10)}`, `t${draw(10)}`];
  const email = `e${draw(2 * documents)}`;
  people.within(tx).put(key, { email, city: `c${draw(20)}`, age: draw(5), tags, score: draw(100) });
}

/** Handles a message or a change, whose effect is the transaction function `apply`. */
async function handle(kind, name, { value, attempt, complete }, apply) {
  if (value.poison === 'throws') throw new Error('poison');
  if (value.poison === 'kills') {
    say(`${kind} killed its worker`);
    process.kill(process.pid, 'SIGKILL');
  }
  const draw = drawsOf(`${kind} ${name}`);
  const [failsOnce, editsDocument] = [draw(50) === 0, draw(20) === 0];
  // A timeout within the usual duration often ends during the commit, whose outcome is then unknown.
  const isHurried = draw(20) === 0;
  const timeoutMs = Math.ceil((completeMs * (30 + draw(70))) / 100);
  const options = isHurried && attempt === 1 && Math.random() < 0.7 ? { timeoutMs } : {};
  if (attempt > 1 && !failsOnce && !isHurried) say(`${kind} redelivered`);
  if (attempt === 1 && failsOnce) throw new Error('a passing failure');
  if (pauseIn === kind) {
    pauseIn = null;
    say(`${kind} paused its worker`);
    process.kill(process.pid, 'SIGSTOP');
  }
  const startedAt = performance.now();
  try {
    await complete(async (tx) => {
      await apply(tx);
      if (editsDocument) editDocument(tx, `${kind} ${name}`);
    }, options);
    if (!isHurried) completeMs = performance.now() - startedAt;
  } catch (error) {
    if (error.code !== 'UNIQUE_VIOLATION') throw error;
    say('duplicate refused');
    await complete(apply);
  }
}

async function append(tx, key, item) {
  tx.put(key, [...((await tx.get(key)) ?? []), item]);
}

function optionsOf(kind) {
  const onError = ({ code = 'threw', outcome }, item) =>
    say(`${item === undefined ? 'background' : kind} ${outcome === 'unknown' ? outcome : code}`);
  return { attemptsMax, backoffMs: 20, backoffMsMax: 200, onError };
}

/** Ends some attempts early: by an error that controls the retry, a timeout, or closing the worker or the client. */
async function disturb({ value: { lane, position, poison }, attempt, signal }) {
  if (poison === 'throws' && lane % 3 === 0) throw new PermanentError('poison');
  if (poison !== undefined || attempt > 1) return;
  const draw = drawsOf(`disturbance ${lane} ${position}`)(300);
  if (draw < 3) throw new RetryLaterError('a passing failure', { delayMs: 300 });
  if (isDeploymentDue) {
    isDeploymentDue = false;
    await db.close();
    deployment.resolve();
  } else if (draw < 6 && Math.random() < 0.7) {
    await once(signal, 'abort');
    if (signal.reason.code === 'DEADLINE_EXCEEDED') say('message timed out');
  } else if (draw === 6 && Math.random() < 0.5) {
    const previous = worker;
    worker = startWorker();
    await previous.close({ graceMs: 20 });
    say('message outlasted its grace period');
  }
}

async function onMessage(message) {
  // An aborted handler continues, so its `complete` must be refused.
  await disturb(message);
  const { lane, position, poisonChange } = message.value;
  return handle('message', `${lane} ${position}`, message, async (tx) => {
    await append(tx, `messages:{${lane}}`, position);
    tx.increment(`source:{${lane}}`);
    if (position === 0) tx.queue(receipts).send(lane);
    if (poisonChange) tx.put(`source:{${lane}}:poison`, { poison: poisonChange });
  });
}

function onChange(change) {
  const { key, value } = change;
  return handle('change', `${key} ${value}`, change, (tx) =>
    append(tx, key.replace('source:', 'changes:'), value),
  );
}

function startWorker() {
  // The timeout outlasts a pause of the process, after which `complete` must be refused by the cluster.
  const options = { ...optionsOf('message'), concurrency: 16, claimMs, handlerTimeoutMs: 3 * claimMs };
  return db.queue(queue).consume(onMessage, options);
}

let worker = startWorker();
db.consume('source:', { ...optionsOf('change'), group, leaseMs: claimMs }, onChange);

// These two handlers acknowledge by returning, so their effects happen at least once.
const untilDone = { ...optionsOf('receipt'), attemptsMax: Number.POSITIVE_INFINITY };
db.queue(receipts).consume(({ value }) => db.put(`receipt:${value}`, true), {
  ...untilDone,
  concurrency: 8,
  claimMs,
});
db.consume('receipt:', { ...untilDone, group: receipts, snapshot: true, leaseMs: claimMs }, ({ key }) =>
  db.put(`seen:${key}`, true),
);

// Inside a handler, `close` returns at once. Here it waits until that handler's result is stored, and the others are given back.
await deployment.promise;
await db.close();
say('message closed its client');
// Only this signal makes the test restart the process.
process.kill(process.pid, 'SIGKILL');
