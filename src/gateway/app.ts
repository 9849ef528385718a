/**
 * Assembles the Fastify application: the checks that every request passes, the API, its document and the console.
 * The libraries are imported here on demand, so that other commands in the same bundle do not load them.
 */
import type { RequestListener } from 'node:http';
import type { FastifyInstance, FastifyReply, FastifyRequest, HTTPMethods } from 'fastify';
import { GATEWAY_HEADER_BYTES_MAX } from '../common/limits.ts';
import { addConsoleFiles } from './console-files.ts';
import {
  addOperations,
  createOpenApi,
  createOriginCheck,
  type GatewayContext,
  JSON_TYPE,
  type OriginOptions,
  Problem,
  parseQuery,
  problemOf,
  protectPath,
  sendProblem,
} from './http/index.ts';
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
  ...['Codec', 'Expires-At', 'Staleness-Ms', 'Session'].map((name) => `Ringkeep-${name}`),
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

/** Returns the function that answers all requests. */
export async function createApp(context: GatewayContext, origins: OriginOptions): Promise<RequestListener> {
  const [{ fastify }, { Ajv }] = await Promise.all([import('fastify'), import('ajv')]);
  const app = fastify({
    exposeHeadRoutes: false,
    rewriteUrl: ({ url = '/' }) => protectPath(url),
    routerOptions: { querystringParser: parseQuery, maxParamLength: 3 * GATEWAY_HEADER_BYTES_MAX },
    frameworkErrors: sendError,
  });
  const refusalOf = createOriginCheck(origins);
  app.addHook('onRequest', (request, reply, done) => {
    addDefaultHeaders(reply);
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
  app.setErrorHandler(sendError);
  addOperations(app, OPERATIONS, context, Ajv);
  let document: string | undefined;
  app.get('/v1/openapi.json', (_request, reply) => {
    document ??= JSON.stringify(createOpenApi(OPERATIONS));
    return reply.type(JSON_TYPE).send(document);
  });
  app.route({ method: ['GET', 'HEAD'], url: '/healthz', handler: () => 'ok\n' });
  if (!addConsoleFiles(app)) context.log.warn('console_not_built', { advice: 'run `npm run build`' });
  await app.ready();
  return app.routing;
}
