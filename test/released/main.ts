/**
 * `npm run test:released`: runs the SDK's and the gateway's tests of earlier releases against today's product. Exits with
 * 1 after an unlisted failure, an exception that no longer fails, or no test at all, and with 2 if it cannot start.
 */
import { mkdtempSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { availableParallelism, tmpdir } from 'node:os';
import { join } from 'node:path';
import { Command, Option } from 'commander';
import { changedSince, checkOut, missingHistory } from './checkout.ts';
import { EXCEPTIONS } from './exceptions.ts';
import { compileTypeTests, type RunOptions, runTests } from './run.ts';
import { COMMITS, type Commit, isCandidate, isTypeTest, reasonToLeaveOut } from './selection.ts';
import { judge, type Outcome } from './verdict.ts';

const command = new Command('npm run test:released --')
  .argument('[file...]', 'run only the files whose path contains one of these')
  .addOption(new Option('--release <commit>', 'run only the tests of this release').choices(COMMITS))
  .option('-t, --name <pattern>', 'run only the tests whose name matches')
  .option('--jobs <count>', 'files that run at a time', Number, availableParallelism() + 1)
  .option('--changed', "run only the files that differ from today's, which have their own runs")
  .option('--list', 'print the selection, and run nothing')
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2))
  .parse();
const { release, name, jobs, list, changed } = command.opts<{
  release?: Commit;
  name?: string;
  jobs: number;
  list?: true;
  changed?: true;
}>();
if (!Number.isInteger(jobs) || jobs < 1) command.error('--jobs takes a positive integer');
const commits = release === undefined ? COMMITS : [release];
for (const obstacle of commits.map((commit) => missingHistory(commit))) if (obstacle) command.error(obstacle);

const changedFiles = changed && new Set(commits.flatMap(changedSince));
const isWanted = (file: string): boolean =>
  (changedFiles?.has(file) ?? true) &&
  (command.args.length === 0 || command.args.some((part) => file.includes(part)));
const unusedFilters = new Set(command.args);
const problems: string[] = [];
let testsRun = 0;

function complain(subject: string, problem: string): void {
  problems.push(`${subject}: ${problem.split('\n')[0]}`);
  console.log(problem.replace(/^/gm, '    '));
}

/** Returns the files that run, and prints why the others do not. */
function select(commit: Commit, root: string, files: readonly string[]): string[] {
  const byReason = new Map<string | null, string[]>();
  for (const file of files.filter(isWanted).filter(isCandidate)) {
    const reason = reasonToLeaveOut(file, readFileSync(join(root, file), 'utf8'));
    byReason.set(reason, [...(byReason.get(reason) ?? []), file]);
  }
  const foreign = files.filter((file) => isWanted(file) && file.endsWith('.test.ts') && !isCandidate(file));
  if (foreign.length > 0) {
    const folders = [...new Set(foreign.map((file) => file.split('/', 2).join('/')))].join(' ');
    console.log(
      `${commit}: left out ${foreign.length} files in the folders of other components:\n  ${folders}`,
    );
  }
  for (const [reason, group] of byReason)
    if (reason)
      console.log(`${commit}: left out ${group.length} files, because ${reason}:\n  ${group.join(' ')}`);
  const selected = byReason.get(null) ?? [];
  for (const part of unusedFilters)
    if (selected.some((file) => file.includes(part))) unusedFilters.delete(part);
  return selected;
}

/** Runs the files, prints each one's result, and returns a summary. */
async function run(commit: Commit, root: string, files: readonly string[]): Promise<string> {
  const began = performance.now();
  const total = { passed: 0, excepted: 0, failed: 0, skipped: 0 };
  const listed = EXCEPTIONS.filter((each) => each.commits.includes(commit) && isWanted(each.file));
  const awaited = new Set([...files, ...listed.map(({ file }) => file)]);
  const onFile: RunOptions['onFile'] = (file, outcomes) => {
    const count = (state: Outcome['state']): number => outcomes.filter((each) => each.state === state).length;
    const verdict = judge(commit, file, outcomes, EXCEPTIONS);
    awaited.delete(file);
    total.passed += count('passed');
    total.skipped += count('skipped');
    total.excepted += verdict.excepted.length;
    total.failed += count('failed') - verdict.excepted.length;
    testsRun += count('passed') + count('failed');
    console.log(`${commit} ${file}: ${count('passed')} of ${outcomes.length} passed`);
    for (const line of verdict.excepted) console.log(`    excepted: ${line}`);
    for (const problem of verdict.problems) complain(`${commit} ${file}`, problem);
  };
  // The tests of 0.2.0 provoke conflicts in a way that needs this setting (docs/reference/compatibility.md).
  process.env.RINGKEEP_ALLOW_SELF_CONFLICTS = commit === '4ca8b4d2' ? '1' : '';
  const options = { jobs, name, onFile };
  compileTypeTests(root, name === undefined ? files.filter(isTypeTest) : [], options);
  const unhandled = await runTests(
    root,
    files.filter((file) => !isTypeTest(file)),
    listed.filter(({ runsApart }) => runsApart),
    options,
  );
  for (const error of unhandled) complain(commit, `UNHANDLED ${error}`);
  for (const file of awaited)
    if (name === undefined || !isTypeTest(file)) complain(commit, `DID NOT RUN ${file}`);
  const counts = Object.entries(total).map(([state, count]) => `${count} ${state}`);
  return `${commit}: ${files.length} files, ${counts.join(', ')}, ${Math.round((performance.now() - began) / 1000)} s`;
}

const summaries: string[] = [];
for (const commit of commits) {
  const root = realpathSync(mkdtempSync(join(tmpdir(), `ringkeep-${commit}-`)));
  // On a signal, vitest exits the process, which would skip a `finally`.
  process.once('exit', () => rmSync(root, { recursive: true, force: true }));
  const files = select(commit, root, checkOut(commit, root));
  summaries.push(
    list
      ? `${commit}: selected ${files.length} files:\n  ${files.join(' ')}`
      : await run(commit, root, files),
  );
}
for (const part of unusedFilters)
  problems.push(`No selected file matches "${part}"; --list shows the selection.`);
if (!list && !changed && testsRun === 0) problems.push('No test ran.');
console.log(['', ...problems, ...summaries].join('\n'));
process.exitCode = problems.length === 0 ? 0 : 1;
