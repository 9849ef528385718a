/**
 * Writes an export of a queue with a schedule and one of its messages. After `npm run build`, run
 * `node scripts/golden/make-schedules.mjs test/golden/schedule-format-N.jsonl`. Never replace an existing sample.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { startCluster } from 'ringkeep/testing';

const cluster = await startCluster();
const { schedules } = cluster.connect().queue('sample');
const options = { timeZone: 'Asia/Tokyo', catchUp: 'latest', group: 'reports' };
await schedules.set('report', { kind: 'sales' }, { ...options, cron: '@daily' });
await cluster.advance(Date.parse('2100-01-01T00:00Z') - cluster.now());
// The change sends the last occurrence of the former expression.
await schedules.set('report', { kind: 'sales' }, { ...options, cron: '0 12 * * *' });

const command = ['bin/ringkeep.js', 'export', '--url', cluster.url, '--all-keyspaces', process.argv[2]];
await promisify(execFile)(process.execPath, command);
await cluster.close();
