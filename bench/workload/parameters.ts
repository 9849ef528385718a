/**
 * Defines and parses the YCSB parameters: names, defaults, ranges, property files, and the presets for
 * workloads A to F and for transfers. Known parameters that have no effect on Ringkeep are ignored. Unknown
 * names are rejected when given with `-p` and reported when found in a file, so that a typo does not silently
 * select a default.
 */
import { RingkeepError } from '#src/common/errors.ts';
import { ACCOUNT_BYTES } from './accounts.ts';
import { DISTRIBUTIONS, LENGTH_DISTRIBUTIONS } from './choosers.ts';
import { INSERT_ORDERS } from './records.ts';
import { KINDS, valueBytesMax, type Workload } from './workload.ts';

export type Properties = Readonly<Record<string, string>>;

/**
 * A workload with the parameters for its duration and intensity. Null means that a parameter was not given.
 */
export interface Parameters {
  readonly workload: Workload;
  readonly operationCount: number | null;
  readonly maxExecutionTimeS: number | null;
  readonly threadCount: number | null;
  /** The target operations per second. Null for a closed loop. */
  readonly target: number | null;
}

/**
 * The parameters of YCSB's standard workload files. Their record and operation counts are omitted, because
 * they are small and a timed run is more informative.
 */
export const PRESETS: Readonly<Record<string, Properties>> = {
  a: { readproportion: '0.5', updateproportion: '0.5', requestdistribution: 'zipfian' },
  b: { readproportion: '0.95', updateproportion: '0.05', requestdistribution: 'zipfian' },
  c: { readproportion: '1', updateproportion: '0', requestdistribution: 'zipfian' },
  d: {
    readproportion: '0.95',
    updateproportion: '0',
    insertproportion: '0.05',
    requestdistribution: 'latest',
  },
  e: {
    readproportion: '0',
    updateproportion: '0',
    scanproportion: '0.95',
    insertproportion: '0.05',
    requestdistribution: 'zipfian',
    maxscanlength: '100',
    scanlengthdistribution: 'uniform',
  },
  f: {
    readproportion: '0.5',
    updateproportion: '0',
    readmodifywriteproportion: '0.5',
    requestdistribution: 'zipfian',
  },
};

/** The name of the workload whose operations are transactions between two accounts. YCSB has no such workload. */
export const TRANSFER = 'transfer';
/** The parameters that the transfer workload fixes, because other operations or values would destroy balances. */
const TRANSFER_FIXED: Properties = {
  readproportion: '0',
  updateproportion: '0',
  insertproportion: '0',
  scanproportion: '0',
  readmodifywriteproportion: '0',
  dataintegrity: 'false',
  fieldcount: '1',
  fieldlength: `${ACCOUNT_BYTES}`,
  fieldlengthdistribution: 'constant',
};
/** The default keyspace of the accounts. They have the same keys as the records of the other workloads. */
const TRANSFER_TABLE = 'benchaccounts';

/**
 * Every supported parameter with its default; an empty string means no default. Names and defaults are those
 * of YCSB's core workload unless noted.
 */
const DEFAULTS = {
  workload: '',
  // YCSB has no default for `recordcount`.
  recordcount: '10000',
  operationcount: '',
  maxexecutiontime: '',
  threadcount: '',
  target: '',
  readproportion: '0.95',
  updateproportion: '0.05',
  insertproportion: '0',
  scanproportion: '0',
  readmodifywriteproportion: '0',
  requestdistribution: 'uniform',
  hotspotdatafraction: '0.2',
  hotspotopnfraction: '0.8',
  // `zipfianconstant` and `hotkeyfraction` are Ringkeep extensions to YCSB's core workload.
  zipfianconstant: '0.99',
  hotkeyfraction: '1',
  fieldcount: '10',
  fieldlength: '100',
  minfieldlength: '1',
  fieldlengthdistribution: 'constant',
  minscanlength: '1',
  maxscanlength: '1000',
  scanlengthdistribution: 'uniform',
  dataintegrity: 'false',
  insertorder: 'hashed',
  zeropadding: '1',
  table: 'usertable',
} as const;

type Name = keyof typeof DEFAULTS;

/**
 * YCSB parameters that are accepted but ignored, because a Ringkeep record is a single value and the output
 * has its own options.
 */
const WITHOUT_EFFECT =
  /^(?:readallfields|writeallfields|measurementtype|measurement\..*|hdrhistogram\..*|histogram\..*|status.*|exporter.*|exportfile|reportlatencyforeacherror|latencytrackederrors)$/;

/**
 * Matches the Java class name that YCSB's workload files give for the `workload` parameter. It is accepted in
 * addition to the preset names `a` to `f`.
 */
const CORE_WORKLOAD = /^(?:site\.ycsb|com\.yahoo\.ycsb)\.workloads\.CoreWorkload$/;

const BOOLEANS = ['true', 'false'] as const;
const FIELD_COUNT_MAX = 1_000;
const COUNT_MAX = 1e12;
/** The largest value size that any cluster accepts. */
const VALUE_BYTES_MAX = 8 * 1024 * 1024;

function invalid(text: string): RingkeepError {
  return new RingkeepError('INVALID_ARGUMENT', text);
}

/** Returns the lines that are no comments, with continued lines joined. A comment is never continued. */
function logicalLines(text: string): string[] {
  const lines: string[] = [];
  let isContinued = false;
  // Old Windows tools end a file with Ctrl-Z.
  for (const raw of text.replaceAll('\x1a', '').split(/\r\n?|\n/)) {
    const line = raw.trim();
    if (!isContinued && /^(?:[#!]|$)/.test(line)) continue;
    const start = isContinued ? lines.pop()! : '';
    isContinued = line.replaceAll('\\\\', '').endsWith('\\');
    lines.push(start + (isContinued ? line.slice(0, -1) : line));
  }
  return lines;
}

/** Undoes the escapes that Java writes when it saves properties. */
function unescaped(text: string): string {
  return text.replace(
    /\\(?:u([\da-fA-F]{4})|([\\:=#! ]))/g,
    (_, code?: string, char?: string) => char ?? String.fromCharCode(Number.parseInt(code!, 16)),
  );
}

/** Parses text in the format of a Java properties file, with any line ends. */
export function parseProperties(text: string): Properties {
  const properties: Record<string, string> = {};
  for (const line of logicalLines(text)) {
    const found = /^([^\s=:]+)\s*[=:]?(.*)$/s.exec(line);
    if (found !== null) properties[unescaped(found[1]!)] = unescaped(found[2]!.trim());
  }
  return properties;
}

/** Parses a single `name=value` property. */
export function parseProperty(text: string): Properties {
  const at = text.indexOf('=');
  if (at < 1) throw invalid(`-p takes name=value, not "${text}"`);
  return { [text.slice(0, at).trim()]: text.slice(at + 1).trim() };
}

function isName(name: string): name is Name {
  return Object.hasOwn(DEFAULTS, name);
}

/** Splits `properties` into the supported parameters and the names of all others. */
export function splitKnown(properties: Properties): { readonly known: Properties; readonly other: string[] } {
  const names = Object.keys(properties);
  return {
    known: Object.fromEntries(names.filter(isName).map((name) => [name, properties[name]!])),
    other: names.filter((name) => !isName(name)),
  };
}

/**
 * Checks parameter names that Ringkeep does not support, as `splitKnown` returns them.
 * @throws RingkeepError INVALID_ARGUMENT, listing the supported parameters, unless every name is a YCSB
 * parameter that is deliberately ignored
 */
export function checkNames(names: readonly string[]): void {
  for (const name of names) {
    if (WITHOUT_EFFECT.test(name)) continue;
    throw invalid(`there is no parameter "${name}"; there are ${Object.keys(DEFAULTS).sort().join(', ')}`);
  }
}

/**
 * Resolves a name such as `a`, `workloada` or `transfer` to a preset.
 * Returns null for YCSB's CoreWorkload class name.
 */
export function presetName(text: string): string | null {
  if (CORE_WORKLOAD.test(text)) return null;
  const name = text.toLowerCase().replace(/^.*workload/, '');
  const names = [...Object.keys(PRESETS), TRANSFER];
  if (names.includes(name)) return name;
  throw invalid(`there is no workload "${text}"; there are ${names.join(', ')}`);
}

class Reader {
  readonly #properties: Properties;

  constructor(properties: Properties) {
    this.#properties = properties;
  }

  text(name: Name): string {
    return this.#properties[name] ?? DEFAULTS[name];
  }

  number(name: Name, min: number, max: number): number {
    const text = this.text(name);
    const value = Number(text);
    if (text !== '' && value >= min && value <= max) return value;
    throw invalid(`${name} must be a number from ${min} to ${max}, not "${text}"`);
  }

  count(name: Name, min: number, max: number = COUNT_MAX): number {
    const value = this.number(name, min, max);
    if (Number.isInteger(value)) return value;
    throw invalid(`${name} must be a whole number, not "${this.text(name)}"`);
  }

  /** Reads an optional parameter. Returns null if it is unset or 0, because YCSB treats 0 as unset. */
  optional(name: Name, read: () => number): number | null {
    return this.text(name) === '' || Number(this.text(name)) === 0 ? null : read();
  }

  choice<T extends string>(name: Name, choices: readonly T[]): T {
    const text = this.text(name);
    const found = choices.find((choice) => choice === text);
    if (found === undefined) throw invalid(`${name} must be one of ${choices.join(', ')}, not "${text}"`);
    return found;
  }
}

function checkWorkload(workload: Workload): Workload {
  const { minFieldLength, fieldLength, minScanLength, maxScanLength, proportions } = workload;
  if (workload.dataIntegrity && workload.fieldLengthDistribution !== 'constant') {
    throw invalid('dataintegrity needs fieldlengthdistribution=constant');
  }
  if (minScanLength > maxScanLength) throw invalid('minscanlength is above maxscanlength');
  if (minFieldLength > fieldLength) throw invalid('minfieldlength is above fieldlength');
  if (valueBytesMax(workload) > VALUE_BYTES_MAX) {
    throw invalid(`the value size (fieldcount times fieldlength) must be at most ${VALUE_BYTES_MAX} bytes`);
  }
  if (!KINDS.some((kind) => (proportions[kind] ?? 0) > 0))
    throw invalid('all proportions are 0; set at least one, such as readproportion');
  return workload;
}

function readWorkload(reader: Reader): Workload {
  const share = (name: Name) => reader.number(name, 0, 1);
  const fieldLength = reader.count('fieldlength', 0);
  const isTransfer = reader.text('workload') === TRANSFER;
  return checkWorkload({
    recordCount: reader.count('recordcount', isTransfer ? 2 : 1),
    proportions: {
      READ: share('readproportion'),
      UPDATE: share('updateproportion'),
      INSERT: share('insertproportion'),
      SCAN: share('scanproportion'),
      'READ-MODIFY-WRITE': share('readmodifywriteproportion'),
      ...(isTransfer && { TRANSFER: 1 }),
    },
    requestDistribution: reader.choice('requestdistribution', DISTRIBUTIONS),
    hotspotDataFraction: share('hotspotdatafraction'),
    hotspotRequestFraction: share('hotspotopnfraction'),
    zipfianConstant: reader.number('zipfianconstant', 0.1, 5),
    hotKeyFraction: share('hotkeyfraction'),
    fieldCount: reader.count('fieldcount', 1, FIELD_COUNT_MAX),
    fieldLength,
    minFieldLength: Math.min(reader.count('minfieldlength', 0), fieldLength),
    fieldLengthDistribution: reader.choice('fieldlengthdistribution', LENGTH_DISTRIBUTIONS),
    minScanLength: reader.count('minscanlength', 1),
    maxScanLength: reader.count('maxscanlength', 1, 1e6),
    scanLengthDistribution: reader.choice('scanlengthdistribution', LENGTH_DISTRIBUTIONS),
    dataIntegrity: reader.choice('dataintegrity', BOOLEANS) === 'true',
    insertOrder: reader.choice('insertorder', INSERT_ORDERS),
    zeroPadding: reader.count('zeropadding', 1, 100),
    table: reader.text('table'),
  });
}

function withTransferPreset(properties: Properties): Properties {
  const fixed = Object.keys(TRANSFER_FIXED).find((name) => Object.hasOwn(properties, name));
  if (fixed === undefined) return { table: TRANSFER_TABLE, ...properties, ...TRANSFER_FIXED };
  throw invalid(
    `the transfer workload has fixed operations and values: omit ${fixed.startsWith('field') ? '--value-size and ' : ''}${fixed}`,
  );
}

/**
 * Parses and validates YCSB properties, using defaults for those that are not given.
 * @throws RingkeepError INVALID_ARGUMENT for an out-of-range value or an unknown name
 */
export function readParameters(properties: Properties): Parameters {
  checkNames(splitKnown(properties).other);
  const reader = new Reader(properties.workload === TRANSFER ? withTransferPreset(properties) : properties);
  return {
    workload: readWorkload(reader),
    operationCount: reader.optional('operationcount', () => reader.count('operationcount', 0)),
    maxExecutionTimeS: reader.optional('maxexecutiontime', () => reader.number('maxexecutiontime', 0, 1e6)),
    threadCount: reader.optional('threadcount', () => reader.count('threadcount', 0, 1e6)),
    target: reader.optional('target', () => reader.number('target', 0, 1e9)),
  };
}
