/** Follows docs/tutorial.md from top to bottom, and compares every output that the page shows. */
import { mkdirSync, realpathSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { type ExampleStep, followPage, ManualReader } from '../support/manual-examples.ts';
import { ROOT } from '../support/user-project.ts';
import { soon } from '../support/wait.ts';

const PAGE_URL = 'ringkeep://127.0.0.1:7400';
/** Only detects a hang. */
const WAIT = { timeout: 120_000, interval: 200 };

/** The parts of the output that differ between runs, and their placeholders in the comparison. */
const VARYING: readonly (readonly [RegExp, string])[] = [
  [/127\.0\.0\.1:\d+/g, 'ADDRESS'],
  [/\d{8}T\d{6}Z-[\da-f]{8}/g, 'BACKUP'],
  [/\b[\da-f]{16}\b/g, 'CLUSTER'],
  [/\d{4}-\d\d-\d\dT[\d:.]+Z(?: \(.*?\))?/g, 'TIME'],
  [/(?<=version:? )\d+/g, 'VERSION'],
  [/\S+(?=\/shop\/backups)/g, 'FOLDER'],
  // The reservation of the seat may have expired by the time of the backup.
  [/: 5[56] keys as of TIME, .*/g, ': KEYS as of TIME, SIZE'],
  // The columns of `status` for the process id, disk usage and slow requests.
  [/^(n\d +ADDRESS) +\d+( +\d+ +\d+) .* (\w+)$/gm, '$1 PID$2 FIGURES $3'],
  [/(?<=\S) {2,}/g, ' '],
];

function comparable(output: string): string {
  return VARYING.reduce((text, [pattern, name]) => text.replace(pattern, name), output);
}

/** A reader with two terminals. The folder `ringkeep` stands for the clone, so that the real one gets no data. */
class TutorialReader extends ManualReader {
  /** The current folder of the second terminal. */
  folder = 'ringkeep';
  #output = '';

  constructor() {
    super();
    mkdirSync(join(this.home, this.folder));
    this.env.npm_config_offline = 'true';
    this.env.npm_config_update_notifier = 'false';
  }

  /** Runs a block in the second terminal. */
  async type(code: string, replacements = {}): Promise<void> {
    this.#output = await this.shell(`exec 2>&1; cd ${this.folder}\n${code}`, replacements);
  }

  /** Returns the steps for a block of commands and for the block with its output. */
  runs(begins: string, replacements = () => ({})): ExampleStep[] {
    return [
      { begins, run: (code) => this.type(code, replacements()) },
      { begins: '', run: async (shown) => expect(comparable(this.#output)).toBe(comparable(shown)) },
    ];
  }

  /** Returns the step for a program that the reader saves. */
  saves(name: string): ExampleStep {
    const run = async (code: string) =>
      this.write(join(this.folder, name), code.replace(PAGE_URL, this.env.RINGKEEP_URL!));
    return { begins: 'import', run };
  }
}

it('the tutorial works as written, and prints the output that it shows', { timeout: 600_000 }, async () => {
  const reader = new TutorialReader();
  // This is what `npm start` runs after the build, but on free ports.
  const up = reader.start('ringkeep up --port 0');
  let worker: typeof up;
  let pid = '';
  await followPage('docs/tutorial.md', [
    {
      begins: 'npm start',
      async run() {
        await soon(() => expect(up.output()).toContain('Press Ctrl-C'), WAIT);
        reader.env.RINGKEEP_URL = /ringkeep:\/\/\S+/.exec(up.output())![0];
      },
    },
    {
      begins: 'Ringkeep is ready',
      run: async (shown) => expect(comparable(up.output())).toContain(comparable(shown)),
    },
    ...reader.runs('npx ringkeep put'),
    ...reader.runs('npx ringkeep status'),
    {
      begins: 'mkdir ../shop',
      async run(code) {
        pid = /^n2 +\S+ +(\d+)/m.exec(await reader.ok('status'))![1]!;
        await reader.type(code, { '/path/to/ringkeep': ROOT });
        reader.folder = 'shop';
        expect(realpathSync(join(reader.home, 'shop/node_modules/ringkeep'))).toBe(realpathSync(ROOT));
      },
    },
    reader.saves('seat.mjs'),
    ...reader.runs('node seat.mjs'),
    reader.saves('order.mjs'),
    ...reader.runs('node order.mjs'),
    reader.saves('worker.mjs'),
    {
      begins: 'node worker.mjs',
      async run(code) {
        worker = reader.start(code, { 'worker.mjs': 'shop/worker.mjs' });
      },
    },
    {
      begins: 'invoiced',
      async run(shown) {
        await soon(() => expect(worker.output()).toBe(shown), WAIT);
        await worker.end('SIGINT');
        expect(worker.output()).toBe(shown);
      },
    },
    ...reader.runs('npx ringkeep get invoiced'),
    reader.saves('count.mjs'),
    ...reader.runs('node count.mjs', () => ({ PID: pid })),
    ...reader.runs('npx ringkeep backup create'),
    ...reader.runs('npx ringkeep backup restore'),
    {
      begins: 'node node_modules/ringkeep/examples/apt-catalogue.mjs',
      // As the page advises for a system without a catalogue. catalogue.test.ts imports the real one.
      run: (code) => reader.type(code, { [code.split(' >')[0]!]: `printf '{"id":"%s"}\\n' $(seq 100)` }),
    },
    reader.saves('downloads.mjs'),
    ...reader.runs('node downloads.mjs', () => ({ '/path/to/ringkeep': reader.home })),
  ]);
  await soon(() => expect(up.output()).toContain('n2 has restarted'), WAIT);
  await up.end('SIGINT');
});
