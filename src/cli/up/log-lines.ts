/**
 * Lines of the processes' logs (../../common/log.ts) as entries that can be merged by time, and as `logs` prints them. A log also
 * holds lines that are no events: the error that a process ends with, and the plain text of a crash.
 * INVARIANT: an entry is printed as one line without control characters, whatever a client has put into a name or a message.
 */
import { parseJson } from '../shared/index.ts';

/** A line of a log. */
export interface LogEntry {
  /** The process that wrote it: up, router, n1, ... */
  readonly source: string;
  /** Milliseconds since 1970. A line without a time has that of its neighbour; Infinity if there is none. */
  readonly at: number;
  /** Plain text is `{text}`. */
  readonly fields: Readonly<Record<string, unknown>>;
}

function parseLine(line: string): LogEntry['fields'] {
  // JSON may be cut off by a crash or a full disk.
  const fields = line.startsWith('{') ? parseJson(line) : undefined;
  return (fields ?? { text: line }) as LogEntry['fields'];
}

/** Returns the entries of consecutive lines of one process. */
export function parseEntries(source: string, lines: readonly string[]): LogEntry[] {
  const all = lines.map(parseLine);
  const times = all.map(({ time }) => (typeof time === 'string' ? Date.parse(time) : Number.NaN));
  let at = times.find(Number.isFinite) ?? Number.POSITIVE_INFINITY;
  return all.map((fields, index) => {
    at = times[index] || at;
    return { source, at, fields };
  });
}

/** Escapes what a terminal would obey, or would break or turn a line at. JSON stays JSON. */
function escapeControls(text: string): string {
  return text.replace(
    /[\p{Cc}\p{Zl}\p{Zp}\p{Bidi_Control}]/gu,
    (character) => `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );
}

function formatField(value: unknown): string {
  return typeof value === 'string' && /^[^\s"=\\]+$/.test(value) ? value : JSON.stringify(value);
}

function formatPairs(fields: object, prefix = ''): string[] {
  return Object.entries(fields).flatMap(([name, value]) =>
    typeof value === 'object' && value !== null && !Array.isArray(value)
      ? formatPairs(value, `${prefix}${name}.`)
      : `${prefix}${name}=${formatField(value)}`,
  );
}

/** Returns an entry for people: time, process, level, event, and its fields as NAME=VALUE. */
export function entryText({ source, fields }: LogEntry): string {
  const { time = '-', level = '-', event, text, process: _kind, node, ...rest } = fields;
  // A router's event may be about a node.
  const about = node === undefined || node === source ? {} : { node };
  const head = [formatField(time).padEnd(24), source.padEnd(6), formatField(level).toUpperCase().padEnd(5)];
  const messageParts = [event, text].filter((part) => typeof part === 'string');
  return escapeControls([...head, ...messageParts, ...formatPairs({ ...about, ...rest })].join(' '));
}

/** Returns an entry as JSON: its fields, and the name of its process as `log`. */
export function entryJson({ source, fields }: LogEntry): string {
  return escapeControls(JSON.stringify({ ...fields, log: source }));
}
