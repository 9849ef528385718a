/** Evaluates `If-Match` and `If-None-Match` (RFC 9110, section 13). A key's entity tag is its version in quotes. */
import type { IncomingHttpHeaders } from 'node:http';
import type { FastifyReply } from 'fastify';
import type { BatchConditions } from '../../client/index.ts';
import { invalid, Problem, schema } from '../http/index.ts';

export const VERSION_HEADERS = {
  'Ringkeep-Version': schema.text('The version. A salted counter has none.'),
  ETag: schema.text('The version in quotes. A proxy that compresses the response may change it.'),
};
export const READ_CONDITIONS = {
  'If-Match': schema.text('Respond with 412 unless the key has one of these versions, such as `"17"`.'),
  'If-None-Match': schema.text('Respond with 304 if the key has one of these versions.'),
};
export const WRITE_CONDITIONS = {
  'If-Match': schema.text(
    'Write only if the key has this version, such as `"17"`. `*` means that it exists, and `"0"` that it does not.',
  ),
  'If-None-Match': schema.text('With `*`, write only if the key does not exist.'),
};

/** A write's condition as parameters, which reach the gateway even if a proxy removes or evaluates the headers. */
export const CONDITION_QUERY = {
  ifVersion: schema.integer('Write only if the key has this version, or with 0 if it does not exist.'),
  ifAbsent: schema.flag('With `true`, write only if the key does not exist.'),
  ifExists: schema.flag('With `true`, write only if the key exists.'),
};

/** A version's entity tag after a proxy has compressed the response: weak, or with a suffix such as `-gzip`. */
const ALTERED_TAG = /^(?:W\/"?\d+|"\d+"?-)[\w-]*"?$/;

/** Adds the headers that state a key's version. */
export function addVersion(reply: FastifyReply, version: number): void {
  reply.header('etag', `"${version}"`).header('ringkeep-version', version);
}

/** Returns the refusal of a request whose condition does not hold. `version` is the key's, or 0 if it is absent. */
export function conditionFailed(version: number): Problem {
  const state = version === 0 ? 'does not exist' : `has version ${version}`;
  return new Problem(412, 'CONDITION_FAILED', `the condition does not hold: the key ${state}`, { version });
}

/** Returns the version in an entity tag, or null if no key can have that tag. Shells often eat the quotes. */
function versionIn(tag: string): number | null {
  const version = Number(/^("?)(0|[1-9]\d*)\1$/.exec(tag.trim())?.[2]);
  return Number.isSafeInteger(version) ? version : null;
}

function matches(header: string, version: number): boolean {
  // A salted counter exists, although it has no version.
  return header === '*' || (version > 0 && header.split(',').some((tag) => versionIn(tag) === version));
}

/**
 * Checks that `If-Match`, if the request has it, names something.
 * @throws Problem
 */
export function refuseEmptyIfMatch({ 'if-match': ifMatch }: IncomingHttpHeaders): void {
  if (ifMatch === '' || ifMatch === '""')
    throw invalid('If-Match is empty; give it a version, or "0" for a key that does not exist');
}

/** Returns the status with which a read of an existing key is answered. */
export function statusOfRead(headers: IncomingHttpHeaders, version: number): 200 | 304 | 412 {
  const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch } = headers;
  if (ifMatch !== undefined && !matches(ifMatch, version)) return 412;
  // Only If-None-Match compares weakly.
  return ifNoneMatch !== undefined && matches(ifNoneMatch.replaceAll('W/', ''), version) ? 304 : 200;
}

/**
 * Returns the condition of a write.
 * @throws Problem if the cluster cannot evaluate it atomically, or if it can never hold
 */
export function conditionOfWrite(
  headers: IncomingHttpHeaders,
  { ifVersion, ifAbsent, ifExists }: BatchConditions,
): BatchConditions {
  // A caller could take ifExists=false for ifAbsent=true.
  if (ifAbsent === false || ifExists === false)
    throw invalid(
      'ifAbsent and ifExists can only be true; use the other one, or neither to write in any case',
    );
  const inQuery = {
    ...(ifVersion !== undefined && { ifVersion }),
    ...(ifAbsent && { ifAbsent }),
    ...(ifExists && { ifExists }),
  };
  const inHeaders = conditionInHeaders(headers);
  if (Object.keys(inQuery).length + Object.keys(inHeaders).length > 1)
    throw invalid('a write may have only one of ifVersion, ifAbsent, ifExists, If-Match and If-None-Match');
  return { ...inQuery, ...inHeaders };
}

function conditionInHeaders(headers: IncomingHttpHeaders): BatchConditions {
  const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch } = headers;
  if (ifMatch !== undefined && ifNoneMatch !== undefined)
    throw invalid('a write may have If-Match or If-None-Match, but not both');
  if (ifNoneMatch !== undefined && ifNoneMatch !== '*') throw invalid('If-None-Match of a write must be *');
  if (ifMatch === undefined) return ifNoneMatch === undefined ? {} : { ifAbsent: true };
  refuseEmptyIfMatch(headers);
  if (ifMatch === '*') return { ifExists: true };
  if (ifMatch.includes(',')) throw invalid('If-Match of a write may have only one version');
  const ifVersion = versionIn(ifMatch);
  if (ifVersion !== null) return { ifVersion };
  // After a 412, the caller would read the same tag again, without end.
  if (ALTERED_TAG.test(ifMatch))
    throw invalid(
      'If-Match has an ETag that a proxy has changed, probably by compression: put the Ringkeep-Version of the read into If-Match instead',
    );
  throw new Problem(412, 'CONDITION_FAILED', 'If-Match must be * or a version such as "17", without W/');
}
