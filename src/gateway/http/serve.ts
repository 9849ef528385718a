/**
 * Registers operations with Fastify. A request's query is validated and its caller is authenticated before its
 * body is read.
 * INVARIANT: a request that fails before its handler runs, and any read, has the outcome `not_applied`.
 */
import type { Ajv } from 'ajv';
import type { FastifyInstance, FastifyReply, FastifyRequest, RouteOptions } from 'fastify';
import { GATEWAY_UNCHECKED_BYTES_MAX } from '../../common/limits.ts';
import { closedObject } from '../schemas/index.ts';
import { refuseAlteredUrl } from './altered-url.ts';
import { bodyText, parseJsonBody } from './bodies.ts';
import { RequestCall } from './call.ts';
import { callerAddress } from './caller-address.ts';
import { type Endpoint, endpointsOf } from './endpoints.ts';
import { detachValues } from './envelope.ts';
import { sendReconnect, shouldReconnect } from './event-stream.ts';
import { checkExactJson } from './exact-json.ts';
import { createHeaderCheck } from './header-rules.ts';
import type { Call, GatewayContext, Operation } from './operation.ts';
import { Problem, problemOf, sendProblem } from './problems.ts';
import { hasBody, receiveBody } from './request-body.ts';
import { type Validator, Validators } from './validation.ts';

declare module 'fastify' {
  interface FastifyContextConfig {
    /** The label under which the durations of a route's requests are recorded. An event stream has none. */
    timedAs?: string | undefined;
  }
}

const NO_BODY = Buffer.alloc(0);

type RequestWithCall = FastifyRequest & { call: RequestCall | null };

async function authenticate(call: RequestCall): Promise<void> {
  const { request, context } = call;
  const lease = await context.pool.acquire(request.headers.authorization, callerAddress(request));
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
      name: `${method} ${path}`,
      kind: 'server',
      startedAt,
      endedAt: performance.now(),
      attributes: { 'http.request.method': method, 'http.route': path, 'http.response.status_code': status },
      errorCode: status >= 500 ? `${status}` : undefined,
    });
  });
}

function parseBody(
  { body: spec }: Operation,
  call: RequestCall,
  bytes: Buffer,
  validate: Validator | null,
): void {
  call.body = bytes;
  if (spec === undefined || !('json' in spec)) return;
  // This JSON is not stored, so a byte order mark can be dropped.
  call.source = bytes.length === 0 && spec.isOptional ? '{}' : bodyText(bytes).replace(/^\ufeff/, '');
  if (bytes.length > GATEWAY_UNCHECKED_BYTES_MAX)
    ({ envelope: call.source, values: call.values } = detachValues(call.source));
  call.body = parseJsonBody(call.source, (call.values?.length ?? 0) === 0);
  validate!(call.body);
  checkExactJson(call.source, spec.json);
}

function sendFailure(operation: Operation, error: unknown, call: RequestCall): void {
  const { context, authenticated, reply } = call;
  const known = problemOf(error);
  if (known === null) context.log.error('request_failed', { operation: operation.id, error: error as Error });
  if (known?.code === 'UNAUTHENTICATED' && authenticated !== null) context.pool.evict(authenticated);
  if (known?.code === 'PERMISSION_DENIED' && authenticated !== null) authenticated.areRightsStale = true;
  const text = 'the gateway failed unexpectedly; its log has the details';
  const problem = known ?? new Problem(500, 'INTERNAL', text, { outcome: 'unknown' });
  const mayHaveWritten = call.hasStarted && operation.method !== 'GET' && operation.method !== 'HEAD';
  const { status, code, detail, details } = problem;
  const sent = mayHaveWritten
    ? problem
    : new Problem(status, code, detail, { ...details, outcome: 'not_applied' });
  if (shouldReconnect(operation, call, sent)) sendReconnect(call, sent);
  else sendProblem(reply, sent);
}

function routeOf(
  operation: Operation,
  endpoint: Endpoint,
  context: GatewayContext,
  validators: Validators,
): RouteOptions {
  const { method, body, isAnonymous = false } = operation;
  const validateQuery = validators.forQuery(closedObject('Query', {}, endpoint.query));
  const checkHeaders = createHeaderCheck(operation);
  const validateBody = body !== undefined && 'json' in body ? validators.forBody(body.json) : null;
  const callOf = (request: FastifyRequest, reply: FastifyReply): RequestCall =>
    ((request as RequestWithCall).call ??= new RequestCall(request, reply, context));
  return {
    method,
    url: endpoint.path.replace('{key}', '*').replace(/\{(\w+)\}/g, ':$1'),
    config: { timedAs: operation.responses[200]?.content?.['text/event-stream'] ? undefined : operation.id },
    onRequest: (request, reply, done) => {
      const call = callOf(request, reply);
      traceRequest(call, operation, endpoint);
      refuseAlteredUrl(request, endpoint);
      validateQuery(request.query);
      checkHeaders(request);
      if (isAnonymous || call.authenticated !== null) done();
      else authenticate(call).then(() => done(), done);
    },
    handler: async (request, reply) => {
      const call = callOf(request, reply);
      const bytes = hasBody(request.raw) ? await receiveBody(operation, call) : NO_BODY;
      if (validateBody !== null) await context.conversions.take(bytes.length);
      parseBody(operation, call, bytes, validateBody);
      call.hasStarted = true;
      return operation.handle(call as Call as Call<never, never>);
    },
    errorHandler: (error, request, reply) => sendFailure(operation, error, callOf(request, reply)),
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
  // The handler reads the body itself, as bytes and within the gateway's budget.
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('*', (_request, _stream, done) => done(null));
  for (const operation of operations)
    for (const endpoint of endpointsOf(operation))
      app.route(routeOf(operation, endpoint, context, validators));
}
