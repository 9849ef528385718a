/** Generates docs/reference/rights.md from the rules that servers enforce. */
import { POLICY_REQUEST_NAMES } from '../../src/access/policy/index.ts';
import { NEEDS as GRANTS } from '../../src/access/policy/managed-rights.ts';
import { REQUEST_RIGHTS } from '../../src/wire/auth/request-rights.ts';
import { CALLS, SELF_SERVICE_COMMANDS } from '../../src/wire/auth/rules.ts';
import { requiredDocstrings } from './docstrings.mjs';
import { code, codes, prose, table } from './markdown.mjs';

const NEEDS = {
  none: 'nothing, not even a login',
  authenticated: 'a login, but no rights',
  'per request': 'the rights for each request ([below](#requests))',
  'per command': 'the rights for the command ([below](#commands-for-users-and-rights))',
  'administer keyspace': '`administer` on the keyspace or cluster whose default level is being set',
  administer: '`administer` on the cluster',
  never: '(users may not make this call)',
  self: 'a login to ask about their own rights; `administer` on the cluster to ask about another user',
  password: 'a password login to act on their own account; otherwise `administer` on the cluster',
};

/** Formats a table in which the entries with the same requirements share a row. */
function groupedTable(heads, entries) {
  const rows = new Map();
  for (const [name, ...cells] of entries) {
    if (!rows.has(cells.join())) rows.set(cells.join(), { names: [], cells });
    rows.get(cells.join()).names.push(name);
  }
  return table(
    heads,
    Array.from(rows.values(), ({ names, cells }) => [codes(names), ...cells]),
  );
}

/** Returns the rows of the rights to a queue, a consumer group, a collection or a shared keyspace. */
function managedRows(kind) {
  const start = kind === 'shared' ? 'NAME' : '';
  const describeGrant = ([right, prefix]) =>
    code(right) + (prefix === '' ? '' : ` on ${code(start + prefix)}`);
  return Array.from(
    requiredDocstrings('src/access/policy/managed-rights.ts', `NEEDS.${kind}`),
    ([name, allows]) => [
      code(`--${kind}`),
      code(name),
      prose(allows),
      GRANTS[kind][name].map(describeGrant).join(', '),
    ],
  );
}

/** Returns the regions of the page. */
export function generate() {
  const rights = requiredDocstrings('src/access/policy/policy.ts', 'RIGHTS');
  return {
    rights: table(
      ['Right', 'Allows'],
      Array.from(rights, ([name, allows]) => [code(name), prose(allows)]),
    ),
    managed: table(['Option', 'Right', 'Allows', 'Grants'], Object.keys(GRANTS).flatMap(managedRows)),
    calls: groupedTable(
      ['Call', 'A user needs', 'Servers that may call it'],
      Object.entries(CALLS).map(([call, { user, members }]) => [call, NEEDS[user], members.join(', ')]),
    ),
    requests: groupedTable(['Request', 'Rights that a user needs'], Object.entries(REQUEST_RIGHTS)),
    commands: groupedTable(
      ['Command', 'A user needs'],
      POLICY_REQUEST_NAMES.map((order) => [order, NEEDS[SELF_SERVICE_COMMANDS[order] ?? 'administer']]),
    ),
  };
}
