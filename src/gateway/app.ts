/**
 * Assembles the Fastify application: the checks that every request passes, the API, its document and the console.
 * The libraries are imported here on demand, so that other commands in the same bundle do not load them.
 */
import type { RequestListener } from 'node:http';
import type { FastifyInstance, FastifyReply, FastifyRequest, HTTPMethods } from 'fastify';
import { GATEWAY_HEADER_BYTES_MAX } from '../common/limits.ts';
import { type HostCheck, UNKNOWN_HOST } from '../wire/dial/index.ts';
import { addConsoleFiles } from './console-files.ts';
import {
  addOperations,
  createOpenApi,
  createOriginCheck,
  createProxyCheck,
  type GatewayContext,
  JSON_TYPE,
  type OriginOptions,
  Problem,
  parseQuery,
  problemOf,
  protectPath,
  refuseDivertedUrl,
  sendProblem,
} from './http/index.ts';
import { addMonitoring, isHealthCheck, type Monitored, sendHealth } from './monitoring.ts';
import { OPERATIONS } from './routes/index.ts';

const METHODS: HTTPMethods[] = ['GET', 'HEAD', 'PUT', 'POST', 'DELETE'];
/** The response headers that pages of an allowed origin may read. */
const EXPOSED_HEADERS = [
  ...[
    'ETag',
    'Retry-After',
    'RateLimit',
    'RateLimit-Policy',
    'RateLimit-Limit',
    'RateLimit-Remaining',
    'RateLimit-Reset',
  ],
  ...['Version', 'Codec', 'Expires-At', 'Staleness-Ms', 'Conflicts', 'Session'].map(
    (name) => `Ringkeep-${name}`,
  ),
];

/** Keeps a browser from caching a response, or from running a value that it is led to. */
function addDefaultHeaders(reply: FastifyReply): void {
  reply.header('cache-control', 'no-store').header('x-content-type-options', 'nosniff');
  reply.header('content-security-policy', "default-src 'none'; sandbox");
}

function refuseUnknown(app: FastifyInstance, { url, method }: FastifyRequest, reply: FastifyReply): void {
  const allowed = METHODS.filter((other) => app.findRoute({ method: other, url }) !== null).join(', ');
  if (allowed !== '') reply.header('allow', allowed);
  const text = allowed === '' ? 'there is no such path' : `this path allows ${allowed}, but not ${method}`;
  sendProblem(
    reply,
    new Problem(
      allowed === '' ? 404 : 405,
      'UNKNOWN_OPERATION',
      `${text}; /v1/openapi.json lists all operations`,
    ),
  );
}

function sendError(error: unknown, _request: FastifyRequest, reply: FastifyReply): void {
  sendProblem(reply, problemOf(error) ?? new Problem(500, 'INTERNAL', 'the gateway failed unexpectedly'));
}

/** Answers health checks before any other hook can refuse them, and serves the metrics. */
function addCommonRoutes(app: FastifyInstance, monitored: Monitored): void {
  app.addHook('onRequest', (request, reply, done) => {
    addDefaultHeaders(reply);
    refuseDivertedUrl(request);
    if (isHealthCheck(request.raw)) sendHealth(reply, monitored);
    else done();
  });
  app.setErrorHandler(sendError);
  addMonitoring(app, monitored);
}

/** Returns the function that answers the requests at `--http-listen`. `isOwnHost` is null with TLS, where `/metrics` needs credentials. */
export async function createMonitoringApp(
  monitored: Monitored,
  isOwnHost: HostCheck | null,
): Promise<RequestListener> {
  const app = (await import('fastify')).fastify({ exposeHeadRoutes: false });
  addCommonRoutes(app, monitored);
  app.addHook('onRequest', (request, reply, done) => {
    if (isOwnHost === null || isOwnHost(request.raw)) done();
    else sendProblem(reply, new Problem(403, 'PERMISSION_DENIED', UNKNOWN_HOST));
  });
  await app.ready();
  return app.routing;
}

/** Returns the function that answers the requests at `--listen`. `trustedProxies` holds addresses and networks. */
export async function createApp(
  context: GatewayContext & Monitored,
  origins: OriginOptions,
  trustedProxies: string[],
): Promise<RequestListener> {
  const [{ fastify }, { Ajv }] = await Promise.all([import('fastify'), import('ajv')]);
  const app = fastify({
    exposeHeadRoutes: false,
    rewriteUrl: ({ url = '/' }) => protectPath(url),
    routerOptions: { querystringParser: parseQuery, maxParamLength: 3 * GATEWAY_HEADER_BYTES_MAX },
    frameworkErrors: sendError,
    trustProxy: trustedProxies.length > 0 && createProxyCheck(trustedProxies),
  });
  addCommonRoutes(app, context);
  app.addHook('onResponse', ({ url, routeOptions }, { statusCode, elapsedTime }, done) => {
    if (url.startsWith('/v1/')) context.metrics.record(statusCode, routeOptions.config.timedAs, elapsedTime);
    done();
  });
  const refusalOf = createOriginCheck(origins);
  app.addHook('onRequest', (request, reply, done) => {
    const refusal = refusalOf(request.raw);
    if (refusal === null) done();
    else sendProblem(reply, refusal);
  });
  if (origins.origins.length > 0) {
    const cors = {
      origin: [...origins.origins],
      methods: METHODS,
      exposedHeaders: EXPOSED_HEADERS,
      maxAge: 600,
    };
    await app.register((await import('@fastify/cors')).fastifyCors, { ...cors, strictPreflight: false });
  }
  // A handler for unknown paths would run only after the body has been read.
  app.addHook('onRequest', (request, reply, done) =>
    request.is404 ? refuseUnknown(app, request, reply) : done(),
  );
  addOperations(app, OPERATIONS, context, Ajv);
  let document: string | undefined;
  app.get('/v1/openapi.json', (_request, reply) => {
    document ??= JSON.stringify(createOpenApi(OPERATIONS));
    return reply.type(JSON_TYPE).send(document);
  });
  if (!addConsoleFiles(app)) context.log.warn('console_not_built', { advice: 'run `npm run build`' });
  await app.ready();
  return app.routing;
}
