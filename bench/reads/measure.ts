/**
 * Runs the read-level study, which has one section for each state of the cluster that conditions.ts defines. All
 * cases share a cluster of three nodes with one partition. A case that fails is recorded, and the next one starts
 * on a new cluster. A case that found no leader for its fault is first repeated there.
 */
import type { ReadLevel } from '#src/client/index.ts';
import { curveOf } from '../load/histogram.ts';
import {
  LATENCY_CURVES,
  type Measurement,
  rotateForRound,
  type SectionContext,
  type StudyContext,
  type Testbed,
  TestbedHolder,
} from '../study/index.ts';
import {
  CONDITIONS,
  type Condition,
  describeCondition,
  type ReadStudyOptions,
  SLOW_FOLLOWER_CYCLE,
  sizeOf,
} from './conditions.ts';
import { NoLeaderError, pauseLeader, slowFollower } from './faults.ts';
import { PendingKeys } from './pending.ts';
import { computePendingStats, computeReadStats, TABLES } from './results.ts';

type ReadStudyContext = SectionContext & StudyContext<ReadStudyOptions>;

/**
 * The maximum number of reads in flight per client process in a fixed-rate (open-loop) run. The limit only
 * bounds memory, and exceeds the number of reads that accumulate while the leader is paused.
 */
const OPEN_LOOP_IN_FLIGHT_MAX = 16_384;

async function measureCase(
  testbed: Testbed,
  level: ReadLevel,
  condition: Condition,
  { options, stopped }: ReadStudyContext,
): Promise<Measurement> {
  const { mode, rate, processes } = options;
  const { cluster } = testbed;
  const size = sizeOf(options);
  await testbed.load(size);
  await cluster.waitUntilHealthy();
  const openLoop = condition === 'full' ? {} : { rate, inFlightMax: OPEN_LOOP_IN_FLIGHT_MAX * processes };
  const keys = condition === 'pending' ? new PendingKeys(cluster.url, mode) : null;
  let window = { from: 0, to: 0 };
  const fault: { stoppedShare?: number | null; leaderBackMs?: number | null } = {};
  try {
    const result = await testbed.run(size, 0, { read: level, mode, ...openLoop }, async (run) => {
      window = { from: run.measureFrom, to: run.endAt };
      if (condition === 'slow')
        fault.stoppedShare = await slowFollower(cluster, run, stopped, SLOW_FOLLOWER_CYCLE);
      if (condition === 'paused' || condition === 'pending')
        fault.leaderBackMs = await pauseLeader(cluster, run, stopped, () => keys?.onLeaderPaused());
    });
    const pending = keys === null ? {} : computePendingStats(await keys.end());
    return {
      values: { ...computeReadStats(result, window), ...fault, ...pending },
      curves: [{ name: level, points: curveOf(result.all) }],
    };
  } finally {
    await keys?.close();
  }
}

/** Measures all sections of the read-level study. Rejects if the abort signal `study.stopped` fires. */
export async function measureReads(study: ReadStudyContext): Promise<void> {
  const { options } = study;
  const size = { ...sizeOf(options), goesOn: true };
  const holder = new TestbedHolder(study);
  const measure = (level: ReadLevel, condition: Condition): Promise<Measurement> => {
    const attempt = (): Promise<Measurement> =>
      holder.use(size, (testbed) => measureCase(testbed, level, condition, study));
    // The previous case's pause can still change the leader after the cluster has looked healthy.
    return attempt().catch((error: unknown) => {
      if (!(error instanceof NoLeaderError)) throw error;
      return attempt();
    });
  };
  try {
    for (const condition of CONDITIONS) {
      const levels = options.levels.filter((level) => condition !== 'pending' || level === 'quorum');
      const cases = levels.map((name) => ({ name }));
      if (cases.length === 0) continue;
      await study.runSection({
        name: condition,
        description: `${describeCondition(condition, options)}; ${options.records} records, ${options.mode}`,
        tables: TABLES,
        curveChart: LATENCY_CURVES,
        cases,
        rounds: options.rounds,
        order: (round) => rotateForRound(cases, round),
        continueOnFailure: true,
        measure: ({ name }) => measure(name, condition),
      });
    }
  } finally {
    await holder.close();
  }
}
