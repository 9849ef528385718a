/** Tells a caller which part of its request was ignored, where the request may still be correct. */
import type { FastifyReply } from 'fastify';

/** Adds a `Warning` header to the response. `text` must be ASCII without quotes, and so never the caller's own. */
export function addWarning(reply: FastifyReply, text: string): void {
  const [earlier, warning] = [reply.getHeader('warning'), `299 - "${text}"`];
  reply.header('warning', earlier === undefined ? warning : `${earlier}, ${warning}`);
}
