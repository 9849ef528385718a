/**
 * A worker of schedules.test.ts: `node schedule-worker.mjs CRONS`, with the expressions by name as JSON. It declares the
 * schedules at each start, as applications do, and counts the completions of each occurrence. Its own clock is months
 * behind the cluster's.
 */
import { connect } from 'ringkeep';

const queue = connect(process.env.RINGKEEP_URL).queue('jobs');
queue.consume(
  ({ occurrence: { schedule, at }, complete }) => complete((tx) => tx.increment(`ran:${schedule}:${at}`)),
  {
    concurrency: 16,
    claimMs: 2_000,
    attemptsMax: Number.POSITIVE_INFINITY,
    backoffMsMax: 1_000,
    onError() {},
  },
);
for (const [name, cron] of Object.entries(JSON.parse(process.argv[2]))) {
  // A call can fail while a node is down. The schedule exists already.
  await queue.schedules.set(name, null, { cron, timeZone: 'Europe/Berlin' }).catch(() => undefined);
}
console.log('declared');
