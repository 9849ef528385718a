/** Implements explicit snapshots: a point-in-time view that several reads share until it is closed. */
import { AbstractSnapshot } from 'abstract-level';
import type { PointInTimeView } from './row-source.ts';

/** The cast is needed because abstract-level's types do not declare the constructor's parameters. */
const Base = AbstractSnapshot as unknown as new (options: object) => AbstractSnapshot;

/** The snapshot object that `db.snapshot()` returns. */
export class RingkeepSnapshot extends Base {
  /** @internal The database that this snapshot belongs to. */
  readonly database: object;
  /**
   * @internal The underlying view. It rejects if the snapshot could not be taken, and reads from the snapshot
   * then report that error.
   */
  readonly view: Promise<PointInTimeView>;

  /** @internal Use `db.snapshot()`. */
  constructor(options: object, database: object, view: Promise<PointInTimeView>) {
    super(options);
    this.database = database;
    this.view = view;
    view.catch(() => undefined);
  }

  /** @internal */
  async _close(): Promise<void> {
    const view = await this.view.catch(() => null);
    view?.close();
  }
}
