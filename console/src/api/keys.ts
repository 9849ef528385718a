/**
 * Reads and writes single keys.
 * INVARIANT: every write has a condition, so the console never replaces a version that its user has not seen.
 */
import { type Bytes, textOf, toBase64Url } from '../text/bytes.ts';
import { lossesAsJson } from '../text/msgpack.ts';
import { hasCode, type RequestOptions, request, serverNow } from './http.ts';

export type Codec = 'json' | 'string' | 'bytes' | 'msgpack' | 'counter';

export const CODEC_NAMES: Readonly<Record<Codec, string>> = {
  json: 'JSON',
  string: 'Text',
  msgpack: 'MessagePack',
  counter: 'Counter',
  bytes: 'Bytes',
};

/** A key in a keyspace. The default keyspace has the empty name. */
export interface KeyName {
  readonly keyspace: string;
  readonly key: Bytes;
}

export interface StoredValue {
  /** 0 for a salted counter. */
  readonly version: number;
  readonly expiresAt: number | null;
  readonly codec: Codec;
  /** The bytes as they are stored. */
  readonly bytes: Bytes;
  /** The value as text, or as JSON if it is MessagePack. Null if it is neither. */
  readonly text: string | null;
  /** The kinds of data in MessagePack that `text` does not express exactly. */
  readonly losses: readonly string[];
}

/** What a put stores. */
export interface NewValue {
  readonly codec: Codec;
  /** JSON, unless the codec is `string` or `bytes`. */
  readonly body: Bytes;
  /** `keep` leaves the time of expiry as it is. */
  readonly ttlMs: number | 'keep' | null;
}

/** Sends a request about a key to `/v1/keys` or `/v1/salts`. Any key and keyspace can be spelled in this way. */
export function requestKey(base: string, name: KeyName, options: RequestOptions): Promise<Response> {
  const query = { keyspace: name.keyspace, encoding: 'base64url', ...options.query };
  return request(`${base}/${toBase64Url(name.key)}`, { ...options, query });
}

function expiryOf({ headers }: Response): number | null {
  return Number(headers.get('ringkeep-expires-at')) || null;
}

/**
 * Returns a key's value, or null if the key does not exist.
 * @throws ApiError
 */
export async function readValue(name: KeyName, signal?: AbortSignal): Promise<StoredValue | null> {
  try {
    const response = await requestKey('/keys', name, { signal });
    const etag = response.headers.get('etag') ?? '';
    const codec = response.headers.get('ringkeep-codec') as Codec;
    const shown = new Uint8Array(await response.arrayBuffer());
    const version = Number(/\d+/.exec(etag)?.[0] ?? 0);
    const value = { version, expiresAt: expiryOf(response), codec, text: textOf(shown) };
    if (codec !== 'msgpack') return { ...value, bytes: shown, losses: [] };
    const packed = await requestKey('/keys', name, {
      signal,
      headers: { accept: 'application/vnd.msgpack' },
    });
    const bytes = new Uint8Array(await packed.arrayBuffer());
    // A busy key may have changed in between. Its shown version is then outdated, so no edit of it can succeed.
    return { ...value, bytes, losses: packed.headers.get('etag') === etag ? lossesAsJson(bytes) : [] };
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return null;
    throw error;
  }
}

/** Returns the time that a key has left now. The expiry may have changed since its value was shown. */
async function remainingMs(name: KeyName): Promise<number | null> {
  try {
    const expiresAt = expiryOf(await requestKey('/keys', name, {}));
    return expiresAt === null ? null : Math.max(1, Math.round(expiresAt - serverNow()));
  } catch (error) {
    if (hasCode(error, 'NOT_FOUND')) return null;
    throw error;
  }
}

/**
 * Writes a value if the key still has `version`, or with null if it does not exist. Returns the new version.
 * @throws ApiError CONDITION_FAILED if the key has changed
 */
export async function writeValue(name: KeyName, value: NewValue, version: number | null): Promise<number> {
  const { codec, body } = value;
  const ttlMs = value.ttlMs === 'keep' ? await remainingMs(name) : value.ttlMs;
  const isJson = codec !== 'string' && codec !== 'bytes';
  const response = await requestKey('/keys', name, {
    method: 'PUT',
    query: { ttlMs: ttlMs ?? undefined, codec: isJson ? codec : undefined },
    headers: {
      'content-type': codec === 'string' ? 'text/plain; charset=utf-8' : 'application/octet-stream',
      ...(version === null ? { 'if-none-match': '*' } : { 'if-match': `"${version}"` }),
    },
    body,
  });
  return (await response.json()).version;
}

/**
 * Deletes a key if it still has `version`.
 * @throws ApiError CONDITION_FAILED if the key has changed
 */
export async function deleteValue(name: KeyName, version: number): Promise<void> {
  await requestKey('/keys', name, { method: 'DELETE', headers: { 'if-match': `"${version}"` } });
}
