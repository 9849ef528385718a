/** The results of `npm run test:all` for one state of the sources, kept in a file so that an interrupted run can resume. */
import { execFileSync } from 'node:child_process';
import { createHash, randomInt } from 'node:crypto';
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

export interface SuiteResult {
  readonly passed: boolean;
  readonly seed: number;
  readonly seconds: number;
}

interface StoredRecord {
  readonly seed: number;
  readonly results: Readonly<Record<string, SuiteResult>>;
}

/** Returns the commit, followed by a hash of the uncommitted changes if there are any. */
export function stateOf(root: string): string {
  const git = (...args: string[]): string =>
    execFileSync('git', args, { cwd: root, encoding: 'utf8', maxBuffer: 2 ** 30 });
  const commit = git('rev-parse', '--short=12', 'HEAD').trim();
  const added = git('ls-files', '--others', '--exclude-standard', '-z').split('\0').filter(Boolean);
  const changes = git('diff', '--binary', 'HEAD');
  if (changes === '' && added.length === 0) return commit;
  const hash = createHash('sha256').update(changes);
  for (const file of added) hash.update(file).update(readFileSync(join(root, file)));
  return `${commit}+${hash.digest('hex').slice(0, 8)}`;
}

export class TestRecord {
  readonly path: string;
  /** Drawn once for each state, so that a failed suite is repeated with the seed that it failed with. */
  readonly seed: number;

  constructor(root: string, state: string) {
    this.path = join(root, '.test-results', `${state}.json`);
    // The lower seeds are those of CI and of regression tests.
    if (!existsSync(this.path)) this.#write({ seed: randomInt(10_000, 10_000_000), results: {} });
    this.seed = this.#read().seed;
  }

  get(suite: string): SuiteResult | undefined {
    return this.#read().results[suite];
  }

  /** Adds a result to those in the file, where another run may have recorded other suites in the meantime. */
  set(suite: string, result: SuiteResult): void {
    this.#write({ seed: this.seed, results: { ...this.#read().results, [suite]: result } });
  }

  #read(): StoredRecord {
    return JSON.parse(readFileSync(this.path, 'utf8'));
  }

  #write(record: StoredRecord): void {
    mkdirSync(dirname(this.path), { recursive: true });
    const temporary = `${this.path}.${process.pid}`;
    writeFileSync(temporary, `${JSON.stringify(record, null, 2)}\n`);
    renameSync(temporary, this.path);
  }
}
