import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { captureEnvironment, describeMachine } from '../servers/machine.ts';
import { rotateForRound } from './cases.ts';
import type { NamedCase, Report } from './report.ts';
import type { Context, Output } from './runner.ts';
import { createSectionContext, measureSection, type SectionPlan } from './sections.ts';

const CASES: NamedCase[] = [{ name: 'a' }, { name: 'b', baseline: 'a' }];
const CONTEXT: Context = {
  directory: tmpdir(),
  stopped: new AbortController().signal,
  log: () => {},
  failed: (label, error) => `${label}: ${(error as Error).message}`,
};

/** Returns a plan whose only metric is the number of the call to `measure`. */
function plan(changes: Partial<SectionPlan<NamedCase>> = {}, failing = ''): SectionPlan<NamedCase> {
  let calls = 0;
  return {
    name: 'section',
    description: '',
    cases: CASES,
    tables: [{ metrics: [{ key: 'call', label: 'call' }] }],
    async measure({ name }) {
      calls += 1;
      if (name === failing) throw new Error('broken');
      return { values: { call: calls } };
    },
    ...changes,
  };
}

describe('measureSection', () => {
  it('discards the warm-up and measures each round in its own order', async () => {
    const order = (round: number) => rotateForRound(CASES, round);
    const { cases } = await measureSection(plan({ warmUp: CASES, rounds: 2, order }), CONTEXT);
    expect(cases.map(({ samples }) => samples.map(({ round, values }) => [round, values.call]))).toEqual([
      [
        [1, 3],
        [2, 6],
      ],
      [
        [1, 4],
        [2, 5],
      ],
    ]);
  });

  it('rejects when a case fails', async () => {
    await expect(measureSection(plan({}, 'a'), CONTEXT)).rejects.toThrow('broken');
  });

  it('records a failure and measures the next case with continueOnFailure', async () => {
    const { cases, failures } = await measureSection(plan({ continueOnFailure: true }, 'a'), CONTEXT);
    expect(failures).toEqual([{ name: 'a', message: 'section, a: broken' }]);
    expect(cases.map(({ samples }) => samples.length)).toEqual([0, 1]);
  });

  it('rejects when stopped, even with continueOnFailure', async () => {
    const context = { ...CONTEXT, stopped: AbortSignal.abort(new Error('stopped')) };
    await expect(measureSection(plan({ continueOnFailure: true }), context)).rejects.toThrow('stopped');
  });
});

describe('createSectionContext', () => {
  function temporaryOutput(): Output<Report> {
    const directory = mkdtempSync(join(tmpdir(), 'ringkeep-test-'));
    onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
    const file = join(directory, 'report.json');
    const environment = { ...captureEnvironment(directory)(), machine: describeMachine() };
    return {
      file,
      environment: () => environment,
      publish: async (report) => writeFileSync(file, JSON.stringify(report)),
    };
  }

  it('keeps finished sections when a later one fails', async () => {
    const output = temporaryOutput();
    const context = createSectionContext('A study', { quick: true }, CONTEXT, output);
    await context.runSection(plan({ name: 'first' }));
    await context.runSection(plan({ name: 'second' }));
    await expect(context.runSection(plan({ name: 'third' }, 'b'))).rejects.toThrow('broken');
    expect(JSON.parse(readFileSync(output.file, 'utf8'))).toMatchObject({
      title: 'A study',
      sections: [{ name: 'first', flags: { quick: true } }, { name: 'second' }],
    });
  });

  it('refuses to overwrite a file that is not JSON', () => {
    const output = temporaryOutput();
    writeFileSync(output.file, 'notes');
    expect(() => createSectionContext('A study', { quick: true }, CONTEXT, output)).toThrow('not a study');
  });
});
