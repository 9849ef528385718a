/**
 * `npm run test:search -- memory [--seeds 1..10] [--seconds 45] [--set NAME=VALUE]...`: real processes under data and clients
 * of random shapes. A seed fails if a process exceeds its memory budget (G9) or exits. A seed repeats the shapes, but not the
 * timing. `--set` replaces a drawn field of scenario.ts, which helps to find the cause. Needs Linux. Exits with 1 if a seed fails.
 */
import { parseArgs } from 'node:util';
import { runScenario } from './run.ts';
import { drawScenario, type Scenario } from './scenario.ts';

const { values } = parseArgs({
  options: {
    seeds: { type: 'string', default: '1..10' },
    seconds: { type: 'string', default: '45' },
    set: { type: 'string', multiple: true, default: [] },
  },
});
const [first = 0, last = first] = values.seeds.split('..').map(Number);
const seconds = Number(values.seconds);
if (!(first >= 1 && last >= first)) throw new Error('--seeds takes a seed, or FIRST..LAST');
if (!(seconds > 0)) throw new Error('--seconds takes a positive number');

function withSettings(scenario: Scenario): Scenario {
  const settings = values.set.map((setting) => {
    const [name = '', text = ''] = setting.split('=');
    if (!(name in scenario))
      throw new Error(`--set takes NAME=VALUE, with one of ${Object.keys(scenario).join(', ')}`);
    return [name, typeof scenario[name as keyof Scenario] === 'string' ? text : JSON.parse(text)];
  });
  return { ...scenario, ...Object.fromEntries(settings) };
}

function describe(fields: object): string {
  return Object.entries(fields)
    .map(([name, value]) => `${name}=${value}`)
    .join(' ');
}

let failed = 0;
for (let seed = first; seed <= last; seed++) {
  const scenario = withSettings(drawScenario(seed));
  console.log(`seed ${seed}: ${describe(scenario)}`);
  const { problem, peakMiB, counts } = await runScenario(scenario, seed, seconds);
  console.log(`  operations: ${describe(counts)}\n  most memory in MiB: ${describe(peakMiB)}`);
  if (problem === null) continue;
  failed++;
  const options = [
    `--seeds ${seed} --seconds ${seconds}`,
    ...values.set.map((setting) => `--set ${setting}`),
  ];
  console.log(
    `FAILED seed ${seed}: ${problem}\nRepeat with: npm run test:search -- memory ${options.join(' ')}`,
  );
}
console.log(`memory: ${last - first + 1} seeds of ${seconds} s, ${failed} failed`);
process.exitCode = failed === 0 ? 0 : 1;
