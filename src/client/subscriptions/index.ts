/** Lets all watches, workers and consumers of a client read each partition's log together. Start reading at log-readers.ts. */

export type { Interest } from './interest.ts';
export type { EndAnswer } from './log-ends.ts';
export { LogReaders } from './log-readers.ts';
export { asChanges, isTransient, PAUSE_MS, pause, REPLY_TIMEOUT_MS } from './watch-requests.ts';
export { copyFor, type Watcher } from './watcher.ts';
