/** Derives the URLs at which an operation is served, each with the parameters that it accepts. */
import { KEYSPACE_BYTES_MAX } from '../../common/limits.ts';
import { choice, type Fields, text } from '../schemas/index.ts';
import type { Operation } from './operation.ts';

/** The parameter that selects how keys are spelled in a URL. */
export const ENCODING = choice(
  'How keys are spelled in this URL. `percent` (the default) percent-encodes their bytes. `base64url` is needed for the keys `.` and `..` in a path.',
  ['percent', 'base64url'],
);
const KEYSPACE = text(
  `The keyspace's name, of at most ${KEYSPACE_BYTES_MAX} bytes. Omit it for the default keyspace.`,
  { minLength: 1 },
);

/** One URL of an operation. */
export interface Endpoint {
  readonly id: string;
  /** The full path, with placeholders such as `{keyspace}` and `{key}`. */
  readonly path: string;
  readonly query: Fields;
}

/** Returns the endpoints of an operation. */
export function endpointsOf({ id, path, query: own, isInKeyspace }: Operation): Endpoint[] {
  const query = { ...own, ...(path.endsWith('/{key}') && { encoding: ENCODING }) };
  if (!isInKeyspace) return [{ id, path: `/v1${path}`, query }];
  return [
    { id, path: `/v1${path}`, query: { ...query, keyspace: KEYSPACE } },
    { id: `${id}InKeyspace`, path: `/v1/keyspaces/{keyspace}${path}`, query },
  ];
}
