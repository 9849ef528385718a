/** Runs asynchronous tasks one at a time, in call order. */

function ignore(): void {}

/** A queue of tasks. One that fails does not affect the later ones. */
export class TaskQueue {
  #last = Promise.resolve();

  /** Runs `task` once all earlier ones have settled, and returns its result. */
  run<T>(task: () => Promise<T>): Promise<T> {
    const done = this.#last.then(task);
    this.#last = done.then(ignore, ignore);
    return done;
  }
}
