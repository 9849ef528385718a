/**
 * How growth is measured. The cases of a dimension are its points (dimensions.ts), each a run of puts and a run of gets; what fails is
 * noted. Those of a check are its two ends (checks.ts), each on a new cluster. Memory is one case with one long run.
 */
import { captureEnvironment } from '../servers/machine.ts';
import { type Host, runCases, type Testbed } from '../study/index.ts';
import { type Check, type End, endsOf, LOADS, type Load, type MeasuredEnd, PLANS } from './checks.ts';
import { BASE, type Dimension, type Point, pointsOf } from './dimensions.ts';
import {
  type CheckResult,
  type Circumstances,
  checkResult,
  type DimensionResult,
  dimensionResult,
  type MemoryResult,
  type PointFailure,
  progressText,
} from './document.ts';
import { type Figures, figuresOf, type MeasuredPoint, worstOf } from './figures.ts';
import { memoryOf } from './memory.ts';

type GrowthHost = Host<Circumstances['options']>;

const HALF = 0.5;
/** A new cluster takes this many warm-ups to compile its code, and one that is left alone as many to come to rest. */
const SETTLE_WARM_UPS = 5;

async function measurePoint(testbed: Testbed, point: Point, { log: say }: Host): Promise<MeasuredPoint> {
  const load = await testbed.load(point);
  const puts = figuresOf(await testbed.run(point, 1));
  const gets = figuresOf(await testbed.run(point, 0));
  const storage = worstOf([...(await testbed.storage()).values()]);
  const { x, records, valueBytes, partitions, nodes, inFlight } = point;
  const measured = { x, records, valueBytes, partitions, nodes, inFlight, load, puts, gets, storage };
  say(progressText(measured));
  return measured;
}

/** Measures the points of a dimension, smallest first. Rejects only when stopped. */
export async function measureDimension(
  dimension: Dimension,
  keysMax: number,
  host: GrowthHost,
): Promise<DimensionResult> {
  const told = captureEnvironment(host.directory);
  host.log(`growth by ${dimension}`);
  host.log(progressText(null));
  const failures: PointFailure[] = [];
  const points = await runCases(
    pointsOf(dimension, keysMax, host.pace.quick),
    host,
    (testbed, point) => measurePoint(testbed, point, host),
    ({ x }, error) => failures.push({ x, message: host.failed(`${dimension} ${x}`, error) }),
  );
  return dimensionResult(dimension, points, failures, { ...told(), options: host.pace });
}

async function measureEnd(testbed: Testbed, check: Check, end: End, host: Host): Promise<MeasuredEnd> {
  const { loads, atRest } = PLANS[check];
  const settleSeconds = SETTLE_WARM_UPS * host.pace.warmUpSeconds;
  host.log(`check of ${check}: ${end.x}`);
  await testbed.load(end);
  const runs: Partial<Record<Load, Figures>> = {};
  for (const load of loads) {
    const { putShare, distribution } = LOADS[load];
    // A cold base would look dear, and make any growth look small.
    const changes = load === loads[0] ? { warmUpMs: settleSeconds * 1_000 } : {};
    runs[load] = figuresOf(await testbed.run({ ...end, distribution }, putShare, changes));
  }
  const idleCpuPercent = atRest ? await testbed.idle(settleSeconds) : null;
  return { ...end, startSeconds: testbed.startSeconds, idleCpuPercent, runs };
}

/** Measures both ends of a check, with one client process, and judges them. Rejects only when stopped. */
export async function measureCheck(check: Check, keysMax: number, study: GrowthHost): Promise<CheckResult> {
  const host = { ...study, pace: { ...study.pace, processes: 1 } };
  const told = captureEnvironment(host.directory);
  const failures: PointFailure[] = [];
  const ends = await runCases(
    endsOf(check, keysMax, host.pace.quick),
    host,
    (testbed, end) => measureEnd(testbed, check, end, host),
    ({ x }, error) => failures.push({ x, message: host.failed(`check of ${check} ${x}`, error) }),
  );
  return checkResult(check, ends, failures, { ...told(), options: host.pace });
}

/** Loads a cluster, keeps it under full load, and watches the memory of its nodes. */
export async function measureMemory(
  records: number,
  minutes: number,
  host: GrowthHost,
): Promise<MemoryResult> {
  const told = captureEnvironment(host.directory);
  host.log(`memory: loading ${records} records`);
  const [result] = await runCases([{ ...BASE, records }], host, async (testbed, size) => {
    const loadSeconds = (await testbed.load(size))?.seconds ?? 0;
    host.log(`memory: loaded in ${loadSeconds.toFixed(0)} s; ${minutes} minutes of load`);
    const run = await testbed.run(size, HALF, { durationMs: minutes * 60_000 });
    const storage = worstOf([...(await testbed.storage()).values()]);
    const measured = { loadSeconds, figures: figuresOf(run), storage, byNode: memoryOf(run.servers) };
    return { ...told(), options: host.pace, ...size, minutes, ...measured };
  });
  return result!;
}
