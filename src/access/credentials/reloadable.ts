/**
 * Holds a value that is built from credential files, such as a TLS context, and rebuilds it when they change.
 * INVARIANT: the value was built from one reading of the sources that passed all checks. Missing, partly
 * written or invalid files never replace it.
 */
import { RingkeepError } from '../../common/errors.ts';
import type { CredentialSource } from './source.ts';

type SourceSet<Sources> = { readonly [Name in keyof Sources]: CredentialSource | undefined };

/** Says how a `Reloadable` builds its value and reports unusable files. */
export interface ReloadOptions<Sources, Value> {
  /** Builds the value. Throws RingkeepError if the contents cannot be used, whatever the time is. */
  build(sources: Sources): Value;
  /** Throws RingkeepError if a value built from changed files must not replace the current value. */
  checkReplacement?(sources: Sources, value: Value): void;
  /** Returns the time (ms since 1970) at which the value must be built again from the same contents. */
  refreshAt?(value: Value): number;
  /** Called when a reload fails, unless the previous reload failed with the same message. */
  onRefused(error: RingkeepError): void;
}

/** Reads all sources, and returns sources that keep returning those contents. */
function readSources<Sources extends SourceSet<Sources>>(sources: Sources): Sources {
  const entries = Object.entries<CredentialSource | undefined>(sources).map(([name, source]) => {
    const bytes = source?.read();
    return [name, source && { label: source.label, read: () => bytes }];
  });
  return Object.fromEntries(entries);
}

/** A value that follows its credential files, and keeps the last usable contents. */
export class Reloadable<Sources extends SourceSet<Sources>, Value> {
  readonly #sources: Sources;
  readonly #options: ReloadOptions<Sources, Value>;
  #contents: Sources;
  #value: Value;
  #lastRefusal = '';

  /** @throws RingkeepError INVALID_ARGUMENT if the sources cannot be used */
  constructor(sources: Sources, options: ReloadOptions<Sources, Value>) {
    this.#sources = sources;
    this.#options = options;
    this.#contents = readSources(sources);
    this.#value = options.build(this.#contents);
  }

  get current(): Value {
    return this.#value;
  }

  /** Reads the sources again, and returns the value to use from now on. */
  reload(): Value {
    const { build, checkReplacement, refreshAt, onRefused } = this.#options;
    // The refresh uses the accepted contents, so that it also happens while the files are unusable.
    if (refreshAt !== undefined && refreshAt(this.#value) <= Date.now()) this.#value = build(this.#contents);
    try {
      const contents = readSources(this.#sources);
      if (this.#differs(contents)) {
        const value = build(contents);
        checkReplacement?.(contents, value);
        [this.#contents, this.#value] = [contents, value];
      }
      this.#lastRefusal = '';
    } catch (error) {
      if (!(error instanceof RingkeepError)) throw error;
      if (error.message !== this.#lastRefusal) onRefused(error);
      this.#lastRefusal = error.message;
    }
    return this.#value;
  }

  #differs(contents: Sources): boolean {
    return (Object.keys(contents) as (keyof Sources)[]).some(
      (name) => contents[name]?.read().equals(this.#contents[name]!.read()) === false,
    );
  }
}
