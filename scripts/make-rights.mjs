/** Writes the tables of docs/SECURITY.md from those that the guard goes by; with --check it only fails if they are out of date, which a test does. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { POLICY_REQUEST_NAMES } from '../src/common/access/index.ts';
import { REQUESTS } from '../src/wire/auth/request-rights.ts';
import { CALLS, ORDERS } from '../src/wire/auth/rules.ts';

const PAGE = join(import.meta.dirname, '../docs/SECURITY.md');
const BETWEEN = /(?<=<!-- made by `npm run docs:rights` -->\n)[\s\S]*(?=<!-- end -->)/;
const NEEDS = {
  none: 'nothing',
  authenticated: 'to sign in',
  'per request': 'what each request needs',
  'per command': 'what the order needs',
  'administer keyspace': 'administer, of the keyspace or cluster that is set',
  administer: 'administer, of the cluster',
  never: 'no user may',
  self: 'to ask about themselves; else administer, of the cluster',
  password: 'to sign in with their password, for themselves; else administer, of the cluster',
};

/** Names that need the same share a row. */
function table(heads, entries) {
  const names = new Map();
  for (const [name, ...cells] of entries)
    names.set(cells.join(' | '), [...(names.get(cells.join(' | ')) ?? []), `\`${name}\``]);
  const rows = [...names].map(([cells, all]) => `| ${all.join(', ')} | ${cells} |`);
  return [`| ${heads.join(' | ')} |`, `|${' --- |'.repeat(heads.length)}`, ...rows, ''].join('\n');
}

const tables = [
  table(
    ['Call', 'A user needs', 'Members that may'],
    Object.entries(CALLS).map(([call, { user, members }]) => [call, NEEDS[user], members.join(', ')]),
  ),
  table(['Request', 'Needs'], Object.entries(REQUESTS)),
  table(
    ['Order of `Admin/Access`', 'A user needs'],
    POLICY_REQUEST_NAMES.map((order) => [order, NEEDS[ORDERS[order] ?? 'administer']]),
  ),
];
const page = readFileSync(PAGE, 'utf8');
const made = page.replace(BETWEEN, `\n${tables.join('\n')}\n`);
if (!process.argv.includes('--check')) writeFileSync(PAGE, made);
else if (made !== page || !BETWEEN.test(page)) {
  console.error('docs/SECURITY.md is out of date: run `npm run docs:rights`');
  process.exitCode = 1;
}
