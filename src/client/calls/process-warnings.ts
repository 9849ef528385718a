/** Reports a doubtful argument where no client, and so no logger, is known. engine/warnings.ts does it for a client. */

const warned = new Set<string>();

/** Emits `text` as a process warning, unless it has been emitted before. */
export function warnProcessOnce(text: string): void {
  if (warned.has(text)) return;
  warned.add(text);
  process.emitWarning(text, 'RingkeepWarning');
}
