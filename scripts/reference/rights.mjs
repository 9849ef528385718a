/**
 * Generates the tables of rights in docs/operate/security.md from the rules that servers enforce. With --check it
 * writes nothing and fails if the tables are out of date. A test runs that check.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { POLICY_REQUEST_NAMES } from '../src/access/policy/index.ts';
import { REQUEST_RIGHTS } from '../src/wire/auth/request-rights.ts';
import { CALLS, SELF_SERVICE_COMMANDS } from '../src/wire/auth/rules.ts';

const PAGE = join(import.meta.dirname, '../docs/operate/security.md');
const BETWEEN = /(?<=<!-- made by `npm run docs:rights` -->\n)[\s\S]*(?=<!-- end -->)/;
const NEEDS = {
  none: 'nothing, not even a login',
  authenticated: 'a login, but no rights',
  'per request': 'the rights for each request (second table)',
  'per command': 'the rights for the command (third table)',
  'administer keyspace': '`administer` on the keyspace or cluster whose default level is being set',
  administer: '`administer` on the cluster',
  never: '(users may not make this call)',
  self: 'a login to ask about their own rights; `administer` on the cluster to ask about another user',
  password: 'a password login to act on their own account; otherwise `administer` on the cluster',
};

/** Formats a Markdown table. Entries with the same requirements share a row. */
function table(heads, entries) {
  const names = new Map();
  for (const [name, ...cells] of entries)
    names.set(cells.join(' | '), [...(names.get(cells.join(' | ')) ?? []), `\`${name}\``]);
  const rows = [...names].map(([cells, all]) => `| ${all.join(', ')} | ${cells} |`);
  return [`| ${heads.join(' | ')} |`, `|${' --- |'.repeat(heads.length)}`, ...rows, ''].join('\n');
}

const tables = [
  table(
    ['Call', 'A user needs', 'Servers that may call it'],
    Object.entries(CALLS).map(([call, { user, members }]) => [call, NEEDS[user], members.join(', ')]),
  ),
  table(['Request', 'Rights that a user needs'], Object.entries(REQUEST_RIGHTS)),
  table(
    ['Command of `Admin/Access`', 'A user needs'],
    POLICY_REQUEST_NAMES.map((order) => [order, NEEDS[SELF_SERVICE_COMMANDS[order] ?? 'administer']]),
  ),
];
const page = readFileSync(PAGE, 'utf8');
const made = page.replace(BETWEEN, `\n${tables.join('\n')}\n`);
if (!process.argv.includes('--check')) writeFileSync(PAGE, made);
else if (made !== page || !BETWEEN.test(page)) {
  console.error('docs/operate/security.md is out of date: run `npm run docs:rights`');
  process.exitCode = 1;
}
