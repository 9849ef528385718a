/** Explicit snapshots: a moment that several reads share, until it is closed. */
import { AbstractSnapshot } from 'abstract-level';
import type { PointInTimeView } from './row-source.ts';

/** The package's types do not tell what its constructor takes. */
const Base = AbstractSnapshot as unknown as new (options: object) => AbstractSnapshot;

/** What `db.snapshot()` returns. */
export class RingkeepSnapshot extends Base {
  /** @internal The database that it shows. */
  readonly database: object;
  /** @internal Rejects if it could not be taken; reads from it tell that. */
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
