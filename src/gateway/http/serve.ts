/**
 * Registers operations with Fastify. A request is validated, authenticated and given room for its body in this
 * order, and all of that before its body is read.
 */
import type { Ajv } from 'ajv';
import type { FastifyInstance, FastifyReply, FastifyRequest, RouteOptions } from 'fastify';
import { GATEWAY_JSON_BYTES_MAX, VALUE_BYTES_CEILING } from '../../common/limits.ts';
import { bodyText, parseJsonBody } from './bodies.ts';
import { RequestCall } from './call.ts';
import { type Endpoint, endpointsOf } from './endpoints.ts';
import type { Call, GatewayContext, Operation } from './operation.ts';
import { Problem, problemOf, sendProblem } from './problems.ts';
import { closedObject } from './schema.ts';
import { type Validator, Validators } from './validation.ts';

const NO_BODY = Buffer.alloc(0);

type RequestWithCall = FastifyRequest & { call: RequestCall | null };

function bodyLimitOf({ body }: Operation): number {
  if (body === undefined) return 0;
  return 'json' in body ? (body.bytesMax ?? GATEWAY_JSON_BYTES_MAX) : VALUE_BYTES_CEILING;
}

function tooLargeProblem({ body }: Operation, bytesMax: number): Problem {
  if (body === undefined) return new Problem(400, 'INVALID_ARGUMENT', 'this operation takes no body');
  const code = 'json' in body ? 'MESSAGE_TOO_LARGE' : 'VALUE_TOO_LARGE';
  return new Problem(413, code, `the body may have at most ${bytesMax} bytes`);
}

/** Refuses a body that is known to be too large, and reserves memory for any other. */
function admitBody(operation: Operation, call: RequestCall): void {
  const { request, context, authenticated } = call;
  const {
    'content-length': length = '0',
    'transfer-encoding': chunked,
    'content-encoding': coding,
  } = request.headers;
  if (length === '0' && chunked === undefined) return;
  const isValue = operation.body !== undefined && 'content' in operation.body;
  const bytesMax = isValue ? authenticated!.db.context.cluster.valueBytesMax : bodyLimitOf(operation);
  const bytes = chunked === undefined ? Number(length) : bodyLimitOf(operation);
  if (chunked === undefined && bytes > bytesMax) throw tooLargeProblem(operation, bytesMax);
  if (coding !== undefined && coding !== 'identity')
    throw new Problem(415, 'INVALID_ARGUMENT', 'Content-Encoding is not supported: send the body as it is');
  // The number of connections bounds small bodies.
  if (bytes > GATEWAY_JSON_BYTES_MAX) call.whenDone(context.bodies.reserve(authenticated?.user ?? '', bytes));
}

async function authenticate(call: RequestCall): Promise<void> {
  const { headers, socket } = call.request.raw;
  const lease = await call.context.pool.acquire(headers.authorization, socket.remoteAddress ?? '');
  call.authenticated = lease.caller;
  call.whenDone(lease.release);
}

/** Records the gateway's span of a sampled request, and makes it the parent of the cluster's spans. */
function traceRequest(call: RequestCall, { method }: Operation, { path }: Endpoint): void {
  const { context, reply } = call;
  const span = context.tracer?.sample(call.traceParent, true);
  if (!span) return;
  call.traceParent = span.traceParent;
  const startedAt = performance.now();
  call.whenDone(() => {
    const status = reply.raw.statusCode;
    context.tracer!.record(span, {
      ...{ name: `${method} ${path}`, kind: 'server', startedAt, endedAt: performance.now() },
      attributes: { 'http.request.method': method, 'http.route': path, 'http.response.status_code': status },
      errorCode: status >= 500 ? `${status}` : undefined,
    });
  });
}

function readBody({ body: spec }: Operation, call: RequestCall, validate: Validator | null): void {
  const bytes = (call.request.body as Buffer | undefined) ?? NO_BODY;
  call.body = bytes;
  if (spec === undefined || !('json' in spec)) return;
  // This JSON is not stored, so a byte order mark can be dropped.
  call.source = bytes.length === 0 && spec.isOptional ? '{}' : bodyText(bytes).replace(/^\ufeff/, '');
  call.body = parseJsonBody(call.source);
  validate!(call.body);
}

function sendFailure(operation: Operation, error: unknown, call: RequestCall, reply: FastifyReply): void {
  const { context, authenticated } = call;
  const isTooLarge = (error as { code?: string }).code === 'FST_ERR_CTP_BODY_TOO_LARGE';
  const problem = isTooLarge ? tooLargeProblem(operation, bodyLimitOf(operation)) : problemOf(error);
  if (problem === null)
    context.log.error('request_failed', { operation: operation.id, error: error as Error });
  if (problem?.code === 'UNAUTHENTICATED' && authenticated !== null) context.pool.evict(authenticated);
  const text = 'the gateway failed unexpectedly; its log has the details';
  sendProblem(reply, problem ?? new Problem(500, 'INTERNAL', text, { outcome: 'unknown' }));
}

function routeOf(
  operation: Operation,
  endpoint: Endpoint,
  context: GatewayContext,
  validators: Validators,
): RouteOptions {
  const { method, body, isAnonymous = false } = operation;
  const validateQuery = validators.forQuery(closedObject('Query', {}, endpoint.query));
  const validateBody = body !== undefined && 'json' in body ? validators.forBody(body.json) : null;
  const callOf = (request: FastifyRequest, reply: FastifyReply): RequestCall =>
    ((request as RequestWithCall).call ??= new RequestCall(request, reply, context));
  return {
    method,
    url: endpoint.path.replace('{keyspace}', ':keyspace').replace('{key}', '*'),
    bodyLimit: Math.max(1, bodyLimitOf(operation)),
    onRequest: (request, reply, done) => {
      const call = callOf(request, reply);
      traceRequest(call, operation, endpoint);
      validateQuery(request.query);
      if (isAnonymous || call.authenticated !== null) {
        admitBody(operation, call);
        return done();
      }
      authenticate(call)
        .then(() => admitBody(operation, call))
        .then(() => done(), done);
    },
    handler: async (request, reply) => {
      const call = callOf(request, reply);
      readBody(operation, call, validateBody);
      return operation.handle(call as Call as Call<never, never>);
    },
    errorHandler: (error, request, reply) => sendFailure(operation, error, callOf(request, reply), reply),
  };
}

/** Serves `operations` at all their endpoints. */
export function addOperations(
  app: FastifyInstance,
  operations: readonly Operation[],
  context: GatewayContext,
  AjvClass: typeof Ajv,
): void {
  const validators = new Validators(AjvClass);
  app.decorateRequest('call', null);
  // Bodies stay bytes, because values are stored as they were sent.
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', { parseAs: 'buffer' }, (_request, body, done) => done(null, body));
  for (const operation of operations)
    for (const endpoint of endpointsOf(operation))
      app.route(routeOf(operation, endpoint, context, validators));
}
