/**
 * Parses and validates the YAML file that describes a cluster.
 * INVARIANT: No text in a valid description contains a space, a quote, `$`, `%` or a backslash, so it means the
 * same in a unit file, a shell script and YAML.
 */
import { isIP } from 'node:net';
import { isMap, isNode, isScalar, isSeq, LineCounter, parseDocument } from 'yaml';
import { parseKeepRules } from '../../backup/index.ts';
import { GATEWAY_PORT, PARTITIONS_MAX } from '../../common/limits.ts';
import { parseDurationMs } from '../../common/units.ts';
import { parseAddress } from '../../wire/dial/index.ts';
import { escapeText } from '../shared/index.ts';

/** What a host can run. */
export const ROLES = ['node', 'router', 'gateway', 'etcd', 'backup'] as const;
export type Role = (typeof ROLES)[number];

/** The default of each port. All hosts use the same ports. */
export const PORTS = {
  router: 7400,
  node: 7401,
  gateway: GATEWAY_PORT,
  routerMetrics: 9400,
  nodeMetrics: 9401,
  etcd: 2379,
  etcdPeer: 2380,
};

/** The number of zones that it takes to keep a quorum when one zone is lost. */
export const ZONES_NEEDED = 3;

/** One machine. */
export interface Host {
  readonly name: string;
  /** An IP address without brackets, or a DNS name. */
  readonly address: string;
  readonly zone: string;
  readonly roles: readonly Role[];
  /** The line of the file on which the host begins. */
  readonly line: number;
}

/** A valid description. */
export interface Description {
  readonly name: string;
  readonly partitions: number;
  /** Further names or addresses at which clients reach routers and gateways, such as a load balancer's. */
  readonly aliases: readonly string[];
  readonly ports: typeof PORTS;
  readonly backup: {
    readonly to: string;
    readonly every: string;
    readonly keep: string;
    /** The target of a lost cluster. While it is set, the backup service does not run. */
    readonly restoreFrom: string | null;
  } | null;
  readonly hosts: readonly Host[];
  /** The lines of the settings that a later change may be refused for. */
  readonly lines: { readonly partitions: number; readonly hosts: number; readonly backup: number };
}

/** A mistake in a description. The text says what to do. */
export interface Mistake {
  readonly line: number;
  readonly text: string;
}

/** A value of the file, with the name and the line of its key. */
interface Field {
  readonly key: string;
  readonly line: number;
  readonly node: unknown;
}

/** What a text must look like. `advice` completes a sentence that begins with "write". */
interface Rule {
  readonly accepts: (text: string) => boolean;
  readonly advice: string;
}

function succeeds(parse: () => unknown): boolean {
  try {
    parse();
    return true;
  } catch {
    return false;
  }
}

const between = (min: number, max: number): Rule => ({
  accepts: (text) => /^\d+$/.test(text) && Number(text) >= min && Number(text) <= max,
  advice: `a number from ${min} to ${max}`,
});
const LABEL: Rule = {
  accepts: (text) => /^[A-Za-z0-9][\w.-]{0,39}$/.test(text),
  advice: '1 to 40 letters, digits, dots, dashes and underscores',
};
const HOST_NAME: Rule = {
  accepts: (text) => /^[a-z0-9][a-z0-9-]{0,39}$/.test(text) && !/-(router|gateway|etcd|backup)$/.test(text),
  advice: '1 to 40 lower-case letters, digits and dashes, without a role such as -router at the end',
};
const ADDRESS: Rule = {
  accepts: (text) =>
    /^[\w:][\w.:-]*$/.test(text) &&
    !/^(localhost|127(\.\d+){3}|0\.0\.0\.0|[0:]*:0*1?)$/i.test(text) &&
    (isIP(text) !== 0 || succeeds(() => parseAddress(`${text}:1`))),
  advice: 'an IP address or DNS name at which other machines reach it, without a port or brackets',
};
const ROLE: Rule = {
  accepts: (text) => ROLES.includes(text as Role),
  advice: `one of ${ROLES.join(', ')}`,
};
const TARGET: Rule = {
  accepts: (text) =>
    /^(s3:\/)?(\/\w[\w.-]*)+\/?$/.test(text) && !/^\/(home|root|tmp|var\/tmp|dev|run)(\/|$)/.test(text),
  advice:
    's3://BUCKET/PREFIX or an absolute path, of letters, digits and . _ - only; ' +
    'services cannot use home directories or temporary directories',
};
const EVERY: Rule = {
  accepts: (text) => {
    const ms = /^\w+$/.test(text) ? parseDurationMs(text) : Number.NaN;
    return ms >= parseDurationMs('1s') && ms <= parseDurationMs('30d');
  },
  advice: 'a duration of at most 30d, such as 6h',
};
const KEEP: Rule = {
  accepts: (text) => /^[\w,]+$/.test(text) && parseKeepRules(text) !== null,
  advice: 'numbers with the units h, d, w, mo or y, without spaces, such as 7d,4w',
};

const SYNTAX_ADVICE: Partial<Record<string, string>> = {
  TAB_AS_INDENT: 'YAML does not allow tabs for indentation: use spaces',
  MULTIPLE_DOCS: 'the file has a second YAML document: describe one cluster in each file',
};

const quote = (text: string): string => `"${escapeText(text.slice(0, 80))}"`;

/** Reads values from the YAML tree. It records a mistake and goes on, so that one run reports them all. */
class Reader {
  readonly mistakes: Mistake[] = [];
  readonly lines = new LineCounter();

  report(line: number, text: string): void {
    this.mistakes.push({ line, text });
  }

  #lineOf(node: unknown, fallback: number): number {
    return isNode(node) && node.range ? this.lines.linePos(node.range[0]).line : fallback;
  }

  /** Returns the entries of a mapping. Without `known`, any key is allowed. */
  entries(field: Field | undefined, known?: readonly string[], required: readonly string[] = []) {
    const entries = new Map<string, Field>();
    if (field === undefined) return entries;
    if (!isMap(field.node)) {
      this.report(field.line, `${escapeText(field.key)} must consist of KEY: VALUE entries`);
      return entries;
    }
    for (const pair of field.node.items) {
      const [key, line] = [String(pair.key), this.#lineOf(pair.key, field.line)];
      const first = entries.get(key);
      if (first !== undefined) this.report(line, `${quote(key)} is already on line ${first.line}: keep one`);
      else if (known?.includes(key) === false)
        this.report(line, `${quote(key)} is not a setting here: use one of ${known.join(', ')}`);
      else entries.set(key, { key, line, node: pair.value });
    }
    for (const key of required.filter((one) => !entries.has(one)))
      this.report(field.line, `${escapeText(field.key)} has no "${key}": add it`);
    return entries;
  }

  /** Returns a text, or `fallback` if it is absent or invalid. */
  text(field: Field | undefined, { accepts, advice }: Rule, fallback = ''): string {
    if (field === undefined) return fallback;
    const text = isScalar(field.node) ? String(field.node.value) : null;
    if (text !== null && accepts(text)) return text;
    const found = text === null ? 'is not a single value' : `cannot be ${quote(text)}`;
    this.report(field.line, `${field.key} ${found}: write ${advice}`);
    return fallback;
  }

  list(field: Field | undefined, rule: Rule): string[] {
    if (field === undefined) return [];
    if (!isSeq(field.node)) {
      this.report(field.line, `${field.key} must be a list: write [FIRST, SECOND]`);
      return [];
    }
    const items = field.node.items.map((node) => ({ ...field, node, line: this.#lineOf(node, field.line) }));
    return [...new Set(items.map((item) => this.text(item, rule)))];
  }
}

function readHost(reader: Reader, field: Field): Host {
  const { key: name, line } = field;
  if (!HOST_NAME.accepts(name))
    reader.report(line, `a host cannot be named ${quote(name)}: write ${HOST_NAME.advice}`);
  const keys = ['address', 'zone', 'roles'];
  const entries = reader.entries(field, keys, keys);
  return {
    name,
    line,
    address: reader.text(entries.get('address'), ADDRESS).toLowerCase(),
    zone: reader.text(entries.get('zone'), LABEL),
    roles: reader.list(entries.get('roles'), ROLE) as Role[],
  };
}

function readPorts(reader: Reader, field: Field | undefined): typeof PORTS {
  const given = reader.entries(field, Object.keys(PORTS));
  const ports: Record<string, number> = { ...PORTS };
  // The services are unprivileged, so they cannot use lower ports.
  for (const [key, one] of given)
    ports[key] = Number(reader.text(one, between(1024, 65_535), `${ports[key]}`));
  for (const [key, { line }] of given) {
    const other = Object.keys(ports).find((name) => name !== key && ports[name] === ports[key]);
    if (other !== undefined) reader.report(line, `${key} has the same port as ${other}: choose another`);
  }
  return ports as typeof PORTS;
}

function readBackup(reader: Reader, field: Field | undefined): Description['backup'] {
  if (field === undefined) return null;
  const entries = reader.entries(field, ['to', 'every', 'keep', 'restoreFrom'], ['to']);
  const target = (key: string) => reader.text(entries.get(key), TARGET).replace(/\/$/, '');
  const [to, restoreFrom] = [target('to'), target('restoreFrom') || null];
  if (to === restoreFrom)
    reader.report(
      entries.get('to')!.line,
      `${to} has the backups of the lost cluster, and a target holds those of one cluster only: set "to" to a new, empty target`,
    );
  return {
    to,
    restoreFrom,
    every: reader.text(entries.get('every'), EVERY, '6h'),
    keep: reader.text(entries.get('keep'), KEEP, '7d,4w'),
  };
}

/** Returns the hosts that have a role. */
export function hostsWith({ hosts }: Description, role: Role): Host[] {
  return hosts.filter(({ roles }) => roles.includes(role));
}

/** Reports what would keep the cluster from starting, or from surviving the loss of a zone. */
function checkLayout(reader: Reader, description: Description): void {
  const { hosts, backup, lines } = description;
  for (const host of hosts) {
    const first = hosts.find(({ address }) => address === host.address)!;
    if (first !== host)
      reader.report(host.line, `${host.name} has the address of ${first.name}: give each host its own`);
    if (host.roles.length === 0)
      reader.report(host.line, `${host.name} has no role: add one, or remove the host`);
  }
  for (const [role, needed] of [
    ['node', ZONES_NEEDED],
    ['router', 2],
    ['etcd', ZONES_NEEDED],
  ] as const) {
    const count = new Set(hostsWith(description, role).map(({ zone }) => zone)).size;
    if (count < needed)
      reader.report(
        lines.hosts,
        `the role ${role} is in too few zones (${count}) to survive the loss of one: use at least ${needed}`,
      );
  }
  const members = hostsWith(description, 'etcd');
  const crowded = members.findLast(
    ({ zone }) => members.filter((one) => one.zone === zone).length * 2 > members.length,
  );
  if (members.length > 0 && members.length % 2 === 0)
    reader.report(members.at(-1)!.line, `${members.length} hosts have the role etcd: give it to 3 or 5`);
  else if (crowded !== undefined)
    reader.report(
      crowded.line,
      `zone ${crowded.zone} has most of the etcd members: move one to another zone`,
    );
  const [first, second] = hostsWith(description, 'backup');
  if (second !== undefined)
    reader.report(second.line, `${first!.name} already has the role backup: keep one`);
  if (first !== undefined && backup === null)
    reader.report(first.line, 'the role backup needs a target: add "backup:" with "to:"');
  if (first === undefined && backup !== null)
    reader.report(lines.hosts, 'no host takes the backups: give one the role backup');
}

/** Returns the description in `text`, or its mistakes in the order of their lines. */
export function parseDescription(text: string): Description | Mistake[] {
  const reader = new Reader();
  // With the failsafe schema every value is text, so a zone named `no` or `01` stays as it is.
  const options = { lineCounter: reader.lines, schema: 'failsafe', uniqueKeys: false, prettyErrors: false };
  const document = parseDocument(text.replace(/\r\n?/g, '\n'), options);
  // Later syntax errors are mostly consequences of the first.
  const [error] = document.errors;
  if (error !== undefined) {
    const advice = SYNTAX_ADVICE[error.code] ?? `this is not valid YAML: ${escapeText(error.message)}`;
    return [{ line: reader.lines.linePos(error.pos[0]).line, text: advice }];
  }
  const top = reader.entries(
    { key: 'the description', line: 1, node: document.contents },
    ['name', 'partitions', 'aliases', 'ports', 'backup', 'hosts'],
    ['name', 'partitions', 'hosts'],
  );
  const description: Description = {
    name: reader.text(top.get('name'), LABEL),
    partitions: Number(reader.text(top.get('partitions'), between(1, PARTITIONS_MAX))),
    aliases: reader.list(top.get('aliases'), ADDRESS).map((alias) => alias.toLowerCase()),
    ports: readPorts(reader, top.get('ports')),
    backup: readBackup(reader, top.get('backup')),
    hosts: [...reader.entries(top.get('hosts')).values()].map((field) => readHost(reader, field)),
    lines: {
      partitions: top.get('partitions')?.line ?? 1,
      hosts: top.get('hosts')?.line ?? 1,
      backup: top.get('backup')?.line ?? 1,
    },
  };
  if (reader.mistakes.length === 0) checkLayout(reader, description);
  return reader.mistakes.length === 0 ? description : reader.mistakes.sort((a, b) => a.line - b.line);
}
