/** Evaluates `If-Match` and `If-None-Match` (RFC 9110, section 13). A key's entity tag is its version in quotes. */
import type { IncomingHttpHeaders } from 'node:http';
import type { BatchConditions } from '../../client/index.ts';
import { invalid, Problem, schema } from '../http/index.ts';

export const ETAG_HEADER = { ETag: schema.text('The version in quotes. A salted counter has none.') };
export const READ_CONDITIONS = {
  'If-Match': schema.text('Respond with 412 unless the key has one of these versions, such as `"17"`.'),
  'If-None-Match': schema.text('Respond with 304 if the key has one of these versions.'),
};
export const WRITE_CONDITIONS = {
  'If-Match': schema.text(
    'Write only if the key has this version, such as `"17"`, or with `*` if it exists.',
  ),
  'If-None-Match': schema.text('With `*`, write only if the key does not exist.'),
};

/** Returns the entity tag of a version. */
export function entityTag(version: number): string {
  return `"${version}"`;
}

/** Returns the refusal of a request whose condition does not hold. `version` is the key's, or 0 if it is absent. */
export function conditionFailed(version: number): Problem {
  const state = version === 0 ? 'does not exist' : `has version ${version}`;
  return new Problem(412, 'CONDITION_FAILED', `the condition does not hold: the key ${state}`, { version });
}

/** Returns the version in an entity tag, or null if no key can have that tag. Shells often eat the quotes. */
function versionIn(tag: string): number | null {
  const version = Number(/^("?)([1-9]\d*)\1$/.exec(tag.trim())?.[2]);
  return Number.isSafeInteger(version) ? version : null;
}

function matches(header: string, version: number): boolean {
  return header === '*' || header.split(',').some((tag) => versionIn(tag) === version);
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
export function conditionOfWrite(headers: IncomingHttpHeaders): BatchConditions {
  const { 'if-match': ifMatch, 'if-none-match': ifNoneMatch } = headers;
  if (ifMatch !== undefined && ifNoneMatch !== undefined)
    throw invalid('a write may have If-Match or If-None-Match, but not both');
  if (ifNoneMatch !== undefined && ifNoneMatch !== '*') throw invalid('If-None-Match of a write must be *');
  if (ifMatch === undefined) return ifNoneMatch === undefined ? {} : { ifAbsent: true };
  if (ifMatch === '*') return { ifExists: true };
  if (ifMatch.includes(',')) throw invalid('If-Match of a write may have only one version');
  const ifVersion = versionIn(ifMatch);
  if (ifVersion !== null) return { ifVersion };
  throw new Problem(412, 'CONDITION_FAILED', 'If-Match must be * or a version such as "17", without W/');
}
