/** A worker of cancellation.test.ts: `node worker.mjs CLAIM_MS`. It fails some first attempts, and records each completion. */
import { connect } from 'ringkeep';

async function handle({ value, attempt, complete }) {
  if (value % 5 === 0 && attempt === 1) throw new Error('the first attempt fails');
  await complete((tx) => tx.increment(`completed:${value}`));
}

connect(process.env.RINGKEEP_URL)
  .queue('timers')
  .consume(handle, {
    concurrency: 4,
    claimMs: Number(process.argv[2]),
    attemptsMax: Infinity,
    backoffMs: 200,
    onError: () => {},
  });
