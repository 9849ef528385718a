/**
 * Serves the console, whose files the build puts into dist/console.
 * INVARIANT: only the files that were listed at the start are served, so no URL can name another file.
 */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { extname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { FastifyInstance } from 'fastify';

/** The same path leads there from src/gateway and from dist/gateway. */
const DIRECTORY = fileURLToPath(new URL('../../dist/console', import.meta.url));
const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
  '.txt': 'text/plain; charset=utf-8',
};
const POLICY = [
  "default-src 'none'",
  ...['script', 'style', 'img', 'connect'].map((kind) => `${kind}-src 'self'`),
  ...['base-uri', 'form-action', 'frame-ancestors', 'trusted-types'].map((name) => `${name} 'none'`),
  "require-trusted-types-for 'script'",
].join('; ');

/** Adds a route for each file of the console. Returns false if the console has not been built. */
export function addConsoleFiles(app: FastifyInstance): boolean {
  if (!existsSync(DIRECTORY)) return false;
  for (const name of readdirSync(DIRECTORY, { recursive: true, encoding: 'utf8' })) {
    const type = TYPES[extname(name)];
    if (type === undefined) continue;
    const content = readFileSync(join(DIRECTORY, name));
    const headers = {
      'content-type': type,
      'content-security-policy': POLICY,
      'referrer-policy': 'no-referrer',
      'cross-origin-opener-policy': 'same-origin',
      // The name of an asset contains a hash of its content.
      'cache-control': name.startsWith('assets/') ? 'max-age=31536000, immutable' : 'no-cache',
    };
    const url = name === 'index.html' ? '/' : `/${name}`;
    app.route({
      method: ['GET', 'HEAD'],
      url,
      handler: (_request, reply) => reply.headers(headers).send(content),
    });
  }
  return true;
}
