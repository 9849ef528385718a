/**
 * Runs the test suite of abstract-level, as that package brings it, on databases of `ringkeep/level` in a cluster that runs already, and writes a
 * line of JSON: how many tests and assertions there were, which were skipped, and which have failed. Arguments: URL KIND. Kinds of databases:
 *
 *     one      with one hash tag
 *     tagged   a sublevel of one that is spread over partitions, whose name has a hash tag
 *     spread   spread over partitions. Many tests prepare their entries by a batch, which it refuses; here these are written each by itself
 */
import { inspect } from 'node:util';
import suite from 'abstract-level/test/index.js';
import { connect } from 'ringkeep';
import { RingkeepLevel } from 'ringkeep/level';
import tape from 'tape';

const [url, kind] = process.argv.slice(2);
const client = connect(url);
const report = { tests: 0, assertions: 0, skipped: [], failures: [] };
const names = new Map();
let databases = 0;

tape
  .createStream({ objectMode: true })
  .on('data', ({ type, ...row }) => {
    if (type === 'test') {
      names.set(row.id, row.name);
      report.tests += 1;
      if (row.skip) report.skipped.push(row.name);
    } else if (type === 'assert') {
      report.assertions += 1;
      const what = `${names.get(row.test)}: ${row.name}`;
      if (row.skip || row.todo) report.skipped.push(what);
      const { expected, actual, error } = row;
      if (!row.ok) report.failures.push(`${what}\n${inspect({ expected, actual, error })}`);
    }
  })
  .on('end', async () => {
    await client.close();
    console.log(JSON.stringify(report));
  });

/** Writes each key of a batch separately, because a batch with different hash tags is refused. */
class Apart extends RingkeepLevel {
  async _batch(operations) {
    const last = new Map(operations.map((operation) => [operation.key.toString('latin1'), operation]));
    await Promise.all([...last.values()].map((operation) => super._batch([operation])));
  }
}

suite({
  test: tape,
  factory(options) {
    databases += 1;
    const name = `suite-${process.pid}-${databases}`;
    if (kind === 'tagged') return new RingkeepLevel(client, { name, spread: true }).sublevel('{a}', options);
    if (kind === 'spread') return new Apart(client, { name, spread: true, ...options });
    return new RingkeepLevel(client, { name, ...options });
  },
});
