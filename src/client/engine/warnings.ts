/** Reports a mistake of the application that does not make its call fail. */

import type { ClusterInfo } from './cluster-view.ts';
import type { ClientLogger } from './events.ts';

/** The parts of a client that warnings use. Each client has its own `cluster` object, which identifies it. */
export interface WarningSource {
  readonly cluster: ClusterInfo;
  readonly logger?: ClientLogger | undefined;
}

const warned = new WeakMap<ClusterInfo, Set<string>>();

/** Passes `text` to the client's logger, or else to `process.emitWarning`, unless the client has done so before. */
export function warnOnce({ cluster, logger }: WarningSource, text: string): void {
  const texts = warned.get(cluster) ?? new Set();
  if (texts.has(text)) return;
  warned.set(cluster, texts.add(text));
  if (logger === undefined) process.emitWarning(text, 'RingkeepWarning');
  else logger.warn({}, text);
}
