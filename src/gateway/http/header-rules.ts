/**
 * Refuses the headers that would change what a request does, but that its operation does not implement.
 * INVARIANT: a header is refused only if ignoring it would do something that the caller has not asked for. So a
 * read ignores `Range` and dates: its 200 says that the response is complete and current. A header that a
 * correct request may have, such as one that it has copied from a response, causes a warning.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { codecOfType } from './media-types.ts';
import type { Operation } from './operation.ts';
import { invalid } from './problems.ts';
import { addWarning } from './warnings.ts';

/** Says when some headers are refused. It does not apply to an operation that declares the header. */
interface HeaderRule {
  readonly names: readonly string[];
  /** What the caller can do instead. */
  readonly advice: string;
  /** Selects the operations that refuse the header. By default, all do. */
  appliesTo?(operation: Operation): boolean;
  /** Returns true if the header asks for what happens anyway. */
  isHarmless?(value: string, request: FastifyRequest): boolean;
  /** Returns true if the request may be correct all the same, and so is served with a warning. */
  mayBeCorrect?(value: string, request: FastifyRequest): boolean;
}

const WHOLE_VALUES = 'a value is always written or deleted as a whole';

const isWrite = ({ method }: Operation): boolean => method !== 'GET' && method !== 'HEAD';
const takesValue = ({ body }: Operation): boolean => body !== undefined && 'content' in body;

const RULES: readonly HeaderRule[] = [
  {
    names: ['Content-Range'],
    advice: WHOLE_VALUES,
    appliesTo: isWrite,
    // `curl -C -` sends the range of the whole body.
    isHarmless: (value, { headers: { 'content-length': length } }) =>
      length !== undefined && value === `bytes 0-${Number(length) - 1}/${length}`,
    mayBeCorrect: (value, { headers: { 'content-length': length } }) => {
      const [, last, total] = /^bytes[ =]0-(\d+)\/(\d+)$/.exec(value) ?? [];
      const size = `${Number(last) + 1}`;
      return total === size && (length ?? size) === size;
    },
  },
  {
    names: ['Range'],
    advice: WHOLE_VALUES,
    appliesTo: isWrite,
    isHarmless: (value) => value === 'bytes=0-',
    // In a POST, it can only refer to the response.
    mayBeCorrect: (_, { method }) => method === 'POST',
  },
  {
    names: ['Transfer-Encoding'],
    advice: 'the only transfer coding is chunked',
    isHarmless: (value) => /^(identity\s*,\s*)?chunked$/i.test(value),
  },
  {
    names: ['If-Match', 'If-None-Match'],
    advice:
      'a put or delete of an ordinary key takes it, and a batch or a transaction has its conditions in its body',
    appliesTo: isWrite,
  },
  {
    names: ['If-Unmodified-Since'],
    advice: 'keys have versions in place of modification dates, so use If-Match',
    appliesTo: isWrite,
    // If-Match takes precedence (RFC 9110, section 13.1.4).
    isHarmless: (_, { headers }) => headers['if-match'] !== undefined,
    // That section also has a server ignore the header if it knows no modification date.
    mayBeCorrect: () => true,
  },
  {
    names: ['X-HTTP-Method-Override', 'X-HTTP-Method', 'X-Method-Override'],
    advice: 'send the request with that method',
    isHarmless: (value, { method }) => value.toUpperCase() === method,
  },
  {
    names: ['Idempotency-Key'],
    advice: 'a repeat would also affect the messages that have arrived since',
    // Some clients add this header to every POST. Repeating any other operation loses nothing.
    appliesTo: ({ isUnsafeToRepeat = false }) => isUnsafeToRepeat,
  },
  // A program that copies a value may pass on the headers of its get.
  {
    names: ['Ringkeep-Version'],
    advice: 'to make a write conditional, pass the version in If-Match or ifVersion',
    appliesTo: isWrite,
    // Beside an ETag, it has been copied from a response.
    isHarmless: (_, { headers, query }) =>
      'etag' in headers || 'if-match' in headers || 'ifVersion' in (query as object),
  },
  {
    names: ['Ringkeep-Expires-At'],
    advice: 'the parameter ttlMs sets the time to live of a key',
    appliesTo: (operation) => isWrite(operation) && operation.body !== undefined,
    isHarmless: (_, { query }) => 'ttlMs' in (query as object) || 'keepTtl' in (query as object),
    mayBeCorrect: () => true,
  },
  {
    names: ['Ringkeep-Codec'],
    advice: 'Content-Type or the parameter codec selects the codec',
    appliesTo: takesValue,
    isHarmless: (value, { headers, query }) =>
      value === ((query as { codec?: string }).codec ?? codecOfType(headers['content-type'])),
    mayBeCorrect: () => true,
  },
];

/** The headers that have one value. Of a repeated one, Node.js keeps the first value, or joins all with commas. */
const SINGLE_VALUED = [
  'Authorization',
  'Content-Type',
  'Idempotency-Key',
  'Last-Event-ID',
  'Ringkeep-Session',
];

/** Reduces each such header to its one value. If it has different ones, warns and leaves the choice to Node.js. */
function mergeRepeatedHeaders({ raw: request }: FastifyRequest, reply: FastifyReply): void {
  const { headers, rawHeaders } = request;
  if (rawHeaders.length === 2 * Object.keys(headers).length) return;
  for (const name of SINGLE_VALUED) {
    const [value, other] = new Set(request.headersDistinct[name.toLowerCase()]);
    // The first would override the credentials that a proxy has added.
    if (other !== undefined && name === 'Authorization')
      throw invalid(`the header ${name} is given twice, with different values`);
    if (other !== undefined) addWarning(reply, `${name} is given twice, with different values`);
    else if (value !== undefined) headers[name.toLowerCase()] = value;
  }
}

/** Returns the function that checks the headers of an operation's requests. That function throws a Problem. */
export function createHeaderCheck(
  operation: Operation,
): (request: FastifyRequest, reply: FastifyReply) => void {
  const checks = RULES.filter((rule) => rule.appliesTo?.(operation) ?? true)
    .flatMap((rule) => rule.names.map((name) => ({ name, field: name.toLowerCase(), rule })))
    .filter(({ name }) => operation.headers?.[name] === undefined);
  return (request, reply) => {
    mergeRepeatedHeaders(request, reply);
    const { headers } = request;
    for (const { name, field, rule } of checks) {
      const value = headers[field] as string | undefined;
      if (value === undefined || rule.isHarmless?.(value, request)) continue;
      if (!rule.mayBeCorrect?.(value, request))
        throw invalid(`this operation does not support this ${name} header; ${rule.advice}`);
      addWarning(reply, `${name} is ignored: ${rule.advice}`);
    }
  };
}
