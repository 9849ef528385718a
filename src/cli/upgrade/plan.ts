/**
 * The steps of a rolling upgrade, and which of them may be taken now. Pure, and without a memory: all follows from one survey, so an
 * upgrade can be left and taken up at any time.
 * INVARIANT: a step is offered only while the cluster is whole, so never before the process of the last one is back and has caught up.
 * INVARIANT: nodes come first, zone by zone, so that a router's new features find nodes that know them; the controller comes last.
 */
import { RingkeepError } from '../../common/errors.ts';
import { usesEtcd } from '../../common/topology.ts';
import {
  type Blocker,
  type ClusterSurvey,
  compareNames,
  controlBlockers,
  decideNodeStop,
  decideRouterStop,
  healthBlockers,
  membersOf,
  type StopDecision,
  votingPartitions,
} from './blockers.ts';

/** What the cluster is to be brought to. */
export interface Target {
  readonly version: string;
  readonly protocol: number;
  /** It has one router on purpose. */
  readonly singleRouter: boolean;
}

/** One process. The JSON is a contract for scripts: fields are added, never renamed or removed. */
export interface Step {
  readonly kind: 'node' | 'router' | 'etcd';
  /** Of a member of etcd: its address. */
  readonly id: string;
  readonly address: string;
  readonly zone: string;
  readonly pid: number | null;
  readonly controller: boolean;
  /** Null: it tells none, and is older; or it does not answer. */
  readonly version: string | null;
  readonly protocol: number | null;
  /** `unknown`: it does not answer. `manual`: Ringkeep does not judge it. */
  readonly state: 'done' | 'next' | 'pending' | 'unknown' | 'manual';
}

/** The output of `upgrade plan --json`. */
export interface Plan extends StopDecision {
  readonly version: string;
  /** `ready`: `next` may be restarted now. */
  readonly state: 'ready' | 'waiting' | 'complete';
  readonly next: Step | null;
  readonly steps: readonly Step[];
}

/** The output of `upgrade check --json`. */
export interface Check extends StopDecision {
  readonly id: string;
  readonly mayStop: boolean;
}

function stateOf(answers: boolean, version: string | null, target: Target): Step['state'] {
  if (!answers) return 'unknown';
  return version === target.version ? 'done' : 'pending';
}

function stepsOf(survey: ClusterSurvey, target: Target): Step[] {
  const nodes = membersOf(survey).map(({ id, clientAddress: address, zone, pid }): Step => {
    const { version = null, protocol = null } = survey.nodes.get(id) ?? {};
    const state = stateOf(survey.nodes.has(id), version, target);
    return { kind: 'node', id, address, zone, pid, controller: false, version, protocol, state };
  });
  const routers = survey.routers.map((router): Step => {
    const { id, clientAddress: address, zone, pid, controller, version, protocol } = router;
    const state = stateOf(router.answers, version, target);
    return { kind: 'router', id, address, zone, pid, controller, version, protocol, state };
  });
  const members = survey.routers.filter(usesEtcd).flatMap(({ store }) => store.split('/')[2]!.split(','));
  const unknown = { zone: '', pid: null, controller: false, version: null, protocol: null };
  const etcd = [...new Set(members)].map(
    (id): Step => ({ kind: 'etcd', id, address: id, ...unknown, state: 'manual' }),
  );
  const compareSteps = (a: Step, b: Step) =>
    Number(a.controller) - Number(b.controller) || compareNames(a.zone, b.zone) || compareNames(a.id, b.id);
  return [...nodes.sort(compareSteps), ...routers.sort(compareSteps), ...etcd];
}

function decideStop(survey: ClusterSurvey, { kind, id }: Step, target: Target): StopDecision {
  if (kind === 'node') return decideNodeStop(survey, id);
  return decideRouterStop(survey, survey.routers.find((router) => router.id === id)!, target.singleRouter);
}

/** Whether `one` is a later version than `other`. A release is later than its candidates. */
function isLater(one: string, other: string): boolean {
  const partsOf = (version: string) => version.replace(/\+.*/, '').split(/-(.*)/);
  const [[numbers = '', tag = ''], [otherNumbers = '', otherTag = '']] = [partsOf(one), partsOf(other)];
  if (numbers !== otherNumbers) return compareNames(numbers, otherNumbers) > 0;
  return otherTag !== '' && (tag === '' || compareNames(tag, otherTag) > 0);
}

/** A loop that restarts with the installed build would never end. */
function buildBlockers(steps: readonly Step[], target: Target): Blocker[] {
  const later = steps.find(({ version }) => version !== null && isLater(version, target.version));
  if (later === undefined) return [];
  const text =
    `${later.id} runs ${later.version}, and this command is only ${target.version}: ` +
    `run it from the newer build`;
  return [{ kind: 'build', text }];
}

function stepWarnings(survey: ClusterSurvey, step: Step, target: Target): readonly string[] {
  const { kind, id, state, protocol } = step;
  if (state === 'pending') return decideStop(survey, step, target).warnings;
  if (state === 'done' && protocol !== null && protocol < target.protocol)
    return [`${id} is held at protocol ${protocol}: restart it without --protocol-max as the last step`];
  if (state === 'unknown' && kind === 'node' && votingPartitions(survey, id).length === 0)
    return [
      `${id} is down and has no replicas, so it is left out: upgrade it before it starts, or forget it`,
    ];
  return [];
}

/** Names the nodes that keep the protocol gate down after all that runs was upgraded. */
function gateWarnings({ topology }: ClusterSurvey, steps: readonly Step[], target: Target): string[] {
  const gate = topology?.protocolGate || target.protocol;
  if (gate >= target.protocol || steps.some(({ state }) => state === 'pending')) return [];
  const unreachableNodes = new Set(
    steps.filter(({ kind, state }) => kind === 'node' && state === 'unknown').map(({ id }) => id),
  );
  const old = topology!.nodes.filter(
    ({ id, protocol = 0 }) => unreachableNodes.has(id) && protocol < target.protocol,
  );
  return old.map(
    ({ id }) =>
      `protocol ${target.protocol} stays switched off until ${id} is started with the new build, or forgotten`,
  );
}

function blockersBefore(
  survey: ClusterSurvey,
  all: readonly Step[],
  step: Step | undefined,
  target: Target,
): Blocker[] {
  const control = controlBlockers(survey);
  if (control.length > 0) return control;
  const clusterBlockers = [...buildBlockers(all, target), ...healthBlockers(survey)];
  const stepBlockers = step === undefined ? [] : decideStop(survey, step, target).waits;
  // Of the same kind, the whole has told more.
  return [
    ...clusterBlockers,
    ...stepBlockers.filter(({ kind }) => !clusterBlockers.some((wait) => wait.kind === kind)),
  ];
}

/** Returns the plan. */
export function planUpgrade(survey: ClusterSurvey, target: Target): Plan {
  const all = stepsOf(survey, target);
  const first = all.find(({ state }) => state === 'pending');
  const waits = blockersBefore(survey, all, first, target);
  const warningsOfSteps = new Set(all.flatMap((step) => stepWarnings(survey, step, target)));
  const warnings = [...warningsOfSteps, ...gateWarnings(survey, all, target)];
  const next = first !== undefined && waits.length === 0 ? { ...first, state: 'next' as const } : null;
  const state = waits.length > 0 ? 'waiting' : next === null ? 'complete' : 'ready';
  const steps = all.map((step) => (step === first ? (next ?? step) : step));
  return { version: target.version, state, next, waits, warnings, steps };
}

/** Returns whether the node or router `id` may be stopped now, whatever it runs. Throws RingkeepError INVALID_ARGUMENT if there is none. */
export function checkStop(survey: ClusterSurvey, id: string, target: Target): Check {
  const ringkeepSteps = stepsOf(survey, target).filter(({ kind }) => kind !== 'etcd');
  const named = ringkeepSteps.filter((step) => step.id === id);
  const control = controlBlockers(survey);
  if (named.length === 0 && control.length === 0) {
    const text = `there is no node or router ${JSON.stringify(id)}; there are ${ringkeepSteps.map((step) => step.id).join(', ')}`;
    throw new RingkeepError('INVALID_ARGUMENT', text);
  }
  const decisions = named.map((step) => decideStop(survey, step, target));
  const waits = control.length > 0 ? control : decisions.flatMap((decision) => decision.waits);
  return { id, mayStop: waits.length === 0, waits, warnings: decisions.flatMap(({ warnings }) => warnings) };
}
