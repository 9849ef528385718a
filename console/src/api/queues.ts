/** Reads the figures of queues and consumer groups, and lists, retries and deletes their dead letters. */
import { type Bytes, fromBase64, toBase64Url, utf8 } from '../text/bytes.ts';
import { elementTexts, fieldText } from '../text/json.ts';
import { type RequestOptions, request, requestJson } from './http.ts';
import type { DeadLetterFields, GroupFigures, Listed, QueueFigures, ScheduleFields } from './types.ts';

const PAGE_SIZE = 10;
/** A dialog cannot be closed during a change. Changing all dead letters may take many commits. */
const CHANGE_TIMEOUT_MS = 120_000;

/** The figures of each kind of thing that has dead letters. */
export interface FiguresByKind {
  readonly queue: QueueFigures;
  readonly group: GroupFigures;
}
export type Kind = keyof FiguresByKind;

/** A queue or a consumer group. */
export interface Source<K extends Kind = Kind> {
  readonly kind: K;
  readonly name: string;
}

/** A part of a list. `cursor` is null after the last part. */
export interface Page<Row> {
  readonly rows: readonly Row[];
  readonly cursor: string | null;
}

export interface DeadLetter extends DeadLetterFields {
  /** The value as JSON with all its digits, or as bytes. Null for a change that has none. */
  readonly value: string | Bytes | null;
}

/** Any name can be spelled in this way, even `..`. */
function requestAbout({ kind, name }: Source, path: string, options: RequestOptions): Promise<Response> {
  const query = { encoding: 'base64url', ...options.query };
  return request(`/${kind}s/${toBase64Url(utf8(name))}${path}`, { ...options, query });
}

/** Returns a page of the queues or consumer groups whose names begin with `prefix`. */
export async function listSources<K extends Kind>(
  kind: K,
  prefix: string,
  cursor: string,
  signal: AbortSignal,
): Promise<Page<Listed<FiguresByKind[K]>>> {
  const page = await requestJson<Record<`${K}s`, Listed<FiguresByKind[K]>[]> & { cursor: string | null }>(
    `/${kind}s`,
    { query: { prefix, cursor, limit: PAGE_SIZE }, signal },
  );
  return { rows: page[`${kind}s`], cursor: page.cursor };
}

/** Returns the depth of a queue, or the lag of a consumer group. */
export async function readFigures<K extends Kind>(
  source: Source<K>,
  signal: AbortSignal,
): Promise<FiguresByKind[K]> {
  return (await requestAbout(source, '', { signal })).json();
}

/** Returns a page of a queue's schedules. */
export async function listSchedules(
  source: Source,
  cursor: string,
  signal: AbortSignal,
): Promise<Page<ScheduleFields>> {
  const response = await requestAbout(source, '/schedules', { query: { cursor, limit: PAGE_SIZE }, signal });
  const page = await response.json();
  return { rows: page.schedules, cursor: page.cursor };
}

function parseDeadLetter(json: string): DeadLetter {
  const { valueBase64, ...fields } = JSON.parse(json) as DeadLetterFields & { valueBase64?: string };
  const value =
    valueBase64 === undefined ? fieldText(json, 'value', Number.POSITIVE_INFINITY) : fromBase64(valueBase64);
  return { ...fields, value };
}

/** Returns a page of dead letters. */
export async function listDeadLetters(
  source: Source,
  cursor: string,
  signal: AbortSignal,
): Promise<Page<DeadLetter>> {
  const response = await requestAbout(source, '/dead-letters', {
    query: { cursor, limit: PAGE_SIZE },
    signal,
  });
  const json = await response.text();
  const letters = elementTexts(fieldText(json, 'deadLetters', Number.POSITIVE_INFINITY)!);
  return { rows: letters.map(parseDeadLetter), cursor: JSON.parse(json).cursor };
}

/** Retries or deletes one dead letter, or all if `id` is null. Returns their number. */
export async function changeDeadLetters(
  source: Source,
  action: 'retry' | 'delete',
  id: string | null,
): Promise<number> {
  const path = `/dead-letters${id === null ? '' : `/${id}`}${action === 'retry' ? '/retry' : ''}`;
  const method = action === 'retry' ? 'POST' : 'DELETE';
  const response = await requestAbout(source, path, {
    method,
    signal: AbortSignal.timeout(CHANGE_TIMEOUT_MS),
  });
  return (await response.json()).count;
}
