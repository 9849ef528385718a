/** Which protocol versions the other nodes speak with this one, as far as they have connected since its start. */

import { PROTOCOL_MAX } from '../../../common/limits.ts';

export class PeerProtocols {
  readonly #selfId: string;
  readonly #versions = new Map<string, number>();

  constructor(selfId: string) {
    this.#selfId = selfId;
  }

  /** A node has connected that speaks this version with us. */
  set(node: string, protocol: number): void {
    this.#versions.set(node, protocol);
  }

  /** The version that a node speaks; the present one while that is not known. */
  versionOf(node: string): number {
    return this.#versions.get(node) ?? PROTOCOL_MAX;
  }

  /** Whether a node is known to speak that version, or a later one; this one is. */
  supports(node: string, protocol: number): boolean {
    return node === this.#selfId || (this.#versions.get(node) ?? 0) >= protocol;
  }
}
