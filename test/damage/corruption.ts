/** One seeded damage of one file of a cluster, done in place. */
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { dirname, join } from 'node:path';
import { pick } from '../../lab/chaos/faults/fault.ts';
import { pickBit, TABLE_PARTS } from '../../lab/chaos/faults/table-parts.ts';
import type { Random } from '../../src/common/random.ts';

const PAGE = 4096;
const CORRUPTION_MODES = ['bit', 'bit', 'bit', 'zeroed page', 'old page', 'cut short', 'missing'] as const;
/** Paths below the directory of a node, or of the router. */
const FILES = {
  table: /^store\/\d+\.ldb$/,
  'value file': /^store\/\d+\.values$/,
  'list of tables': /^store\/(MANIFEST-\d+|CURRENT|CHECKED|CHECKED-EDITS)$/,
  'other file of the store': /^store\/(\d+\.log|LOG)$/,
  'WAL segment': /\.wal$/,
  'other file of the WAL': /^wal\/(MANIFEST|RESERVE|\d+\.sum)$/,
  'FORMAT, TOPOLOGY': /^(FORMAT|FORMAT\.copy|TOPOLOGY)$/,
  KEYS: /^KEYS(\.copy)?$/,
  lock: /^lock\/(MANIFEST-\d+|CURRENT)$/,
  'topology store': /^topology\/(MANIFEST-\d+|CURRENT|\d+\.ldb|\d+\.log)$/,
};
type FileKind = keyof typeof FILES;
/** Most damage goes to these. */
const KINDS_WITH_ROWS: readonly FileKind[] = ['table', 'table', 'value file'];

/** Where damage may be done. */
export interface CorruptionContext {
  readonly directory: string;
  /** A copy of it from an earlier time, which old pages come from. */
  readonly earlier: string;
  readonly victim: string;
  /**
   * The end of an only replica's log is left alone: its loss is indistinguishable from a crash before it
   * (docs/concepts/guarantees.md, G1).
   */
  readonly sparesLogEnd: boolean;
}

/** A description of the damage. */
export interface Corruption {
  /** The line of the summary that it is counted in. */
  readonly kind: string;
  readonly path: string;
  readonly at: number;
}

function filesOf(directory: string, kind: FileKind): string[] {
  const names = fs
    .readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => FILES[kind].test(name));
  return names
    .sort()
    .map((name) => join(directory, name))
    .filter((path) => fs.statSync(path).size > 0);
}

/** Null: this attempt would change nothing. */
function tryCorrupt(context: CorruptionContext, random: Random): Corruption | null {
  const kind = pick(random, random.next() < 0.6 ? KINDS_WITH_ROWS : (Object.keys(FILES) as FileKind[]));
  const isOfRouter = kind === 'topology store' || (kind === 'KEYS' && random.next() < 0.3);
  const owner = isOfRouter ? 'router' : context.victim;
  const files = filesOf(join(context.directory, owner), kind);
  if (files.length === 0) return null;
  const [path, mode] = [pick(random, files), pick(random, CORRUPTION_MODES)];
  const bytes = fs.readFileSync(path);
  const used = bytes.findLastIndex((byte) => byte !== 0) + 1 || bytes.length;
  const part = kind === 'table' && mode === 'bit' ? pick(random, TABLE_PARTS) : null;
  const bit =
    part === null ? { at: random.integer(used), mask: 1 << random.integer(8) } : pickBit(bytes, part, random);
  if (bit === null) return null;
  const { at, mask } = bit;
  const destroysEnd = mode === 'cut short' || (mode.endsWith('page') && at > used - 2 * PAGE);
  if (context.sparesLogEnd && kind === 'WAL segment' && path === files.at(-1) && destroysEnd) return null;
  if (mode === 'missing') fs.rmSync(path);
  else if (mode === 'cut short') fs.truncateSync(path, at);
  else if (mode === 'bit') overwrite(path, at, Buffer.of(bytes[at]! ^ mask));
  else {
    const from = at - (at % PAGE);
    const page = Buffer.alloc(Math.min(PAGE, bytes.length - from));
    if (mode === 'old page')
      earlierBytes(context, path, filesOf(join(context.earlier, owner), kind), random)
        .subarray(from)
        .copy(page);
    if (page.equals(bytes.subarray(from, from + PAGE))) return null;
    overwrite(path, from, page);
  }
  return {
    kind: KINDS_WITH_ROWS.includes(kind) ? `${kind}: ${part === null ? mode : `bit in ${part}`}` : kind,
    path: `${mode}: ${path}`,
    at,
  };
}

/** Returns earlier contents of the file, or else those of another file of its kind. */
function earlierBytes(
  { directory, earlier }: CorruptionContext,
  path: string,
  ofKind: readonly string[],
  random: Random,
): Buffer {
  const same = path.replace(directory, earlier);
  const others = ofKind.filter((other) => dirname(other) === dirname(same));
  if (others.length === 0) return Buffer.alloc(0);
  return fs.readFileSync(
    others.includes(same) && !/\.(ldb|values)$/.test(same) ? same : pick(random, others),
  );
}

function overwrite(path: string, at: number, bytes: Buffer): void {
  const file = fs.openSync(path, 'r+');
  fs.writeSync(file, bytes, 0, bytes.length, at);
  fs.closeSync(file);
}

/** Damages one file. */
export function corruptFile(context: CorruptionContext, random: Random): Corruption {
  for (;;) {
    try {
      const corruption = tryCorrupt(context, random);
      if (corruption !== null) return corruption;
    } catch (error) {
      // A node that runs has just removed it.
      if ((error as NodeJS.ErrnoException).code !== 'ENOENT') throw error;
    }
  }
}

/**
 * Makes the system write the files of a directory and drop their cached pages, so that the next read comes
 * from the disk. Needs GNU tools.
 */
export function dropCaches(directory: string): void {
  const drop =
    'for f; do dd of="$f" oflag=nocache conv=nocreat,notrunc,fdatasync count=0 status=none || test ! -e "$f" || exit 1; done';
  execFileSync(
    'find',
    [directory, '-ignore_readdir_race', '-type', 'f', '-exec', 'sh', '-c', drop, 'sh', '{}', '+'],
    { stdio: 'pipe' },
  );
}
