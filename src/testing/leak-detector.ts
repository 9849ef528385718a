/**
 * Tells of a cluster that was not closed. Runners end in three ways: they exit, they are ended by a signal, or they wait for ever for
 * the cluster's ports, which shows only in that nobody uses it.
 */
import { writeSync } from 'node:fs';
import { runInThisContext } from 'node:vm';

const UNUSED_MS = 5_000;
const SIGNALS = ['SIGTERM', 'SIGINT'] as const;
/** Jest gives tests a copy, which hears nothing. */
const realProcess: NodeJS.Process = runInThisContext('process');
const open = new Set<LeakDetector>();

function abandonAll(): void {
  for (const detector of open) detector.abandon();
}

function onSignal(signal: NodeJS.Signals): void {
  // Whoever else listens decides whether the process ends. Under Jest, each file of tests has a copy of this module.
  if (realProcess.listeners(signal).some((listener) => !('ofRingkeep' in listener))) return;
  abandonAll();
  realProcess.kill(realProcess.pid, signal);
}
onSignal.ofRingkeep = true;

function setListeners(method: 'prependListener' | 'off'): void {
  const events: NodeJS.EventEmitter = realProcess;
  events[method]('exit', abandonAll);
  for (const signal of SIGNALS) events[method](signal, onSignal);
}

export class LeakDetector {
  readonly #describe: () => string;
  readonly #removeFiles: () => void;
  readonly #timer: NodeJS.Timeout;

  constructor(describe: () => string, removeFiles: () => void) {
    this.#describe = describe;
    this.#removeFiles = removeFiles;
    this.#timer = setTimeout(() => {
      // The test waits for a program of its own.
      if (realProcess.getActiveResourcesInfo().includes('ProcessWrap')) return this.markUsed();
      clearTimeout(this.#timer);
      this.#warn(`is still open, and was not used for ${UNUSED_MS / 1_000} s`);
    }, UNUSED_MS).unref();
    if (open.add(this).size === 1) setListeners('prependListener');
  }

  markUsed(): void {
    this.#timer.refresh();
  }

  markClosed(): void {
    clearTimeout(this.#timer);
    if (open.delete(this) && open.size === 0) setListeners('off');
  }

  /** The process ends. */
  abandon(): void {
    this.markClosed();
    this.#removeFiles();
    this.#warn('is still open at the end of the process');
  }

  #warn(problem: string): void {
    try {
      writeSync(
        2,
        `ringkeep/testing: a cluster ${problem}; is \`await cluster.close()\` missing?\n${this.#describe()}\n`,
      );
    } catch {
      // Nobody reads it any more.
    }
  }
}
