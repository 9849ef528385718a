/**
 * The steps of a rolling upgrade, and which of them may be taken now. Pure, and without a memory: all follows from one survey, so an
 * upgrade can be left and taken up at any time.
 * INVARIANT: a step is offered only while the cluster is whole, so never before the process of the last one is back and has caught up.
 * INVARIANT: nodes come first, zone by zone, so that a router's new features find nodes that know them; the controller comes last.
 */
import { RingkeepError } from '../../common/errors.ts';
import { usesEtcd } from '../../common/topology.ts';
import {
  compareNames,
  controlWaits,
  membersOf,
  type Survey,
  type Verdict,
  verdictOnNode,
  verdictOnRouter,
  votedBy,
  type Wait,
  waitsForWhole,
} from './obstacles.ts';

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
export interface Plan extends Verdict {
  readonly version: string;
  /** `ready`: `next` may be restarted now. */
  readonly state: 'ready' | 'waiting' | 'complete';
  readonly next: Step | null;
  readonly steps: readonly Step[];
}

/** The output of `upgrade check --json`. */
export interface Check extends Verdict {
  readonly id: string;
  readonly mayStop: boolean;
}

function stateOf(answers: boolean, version: string | null, target: Target): Step['state'] {
  if (!answers) return 'unknown';
  return version === target.version ? 'done' : 'pending';
}

function stepsOf(survey: Survey, target: Target): Step[] {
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
  const order = (a: Step, b: Step) =>
    Number(a.controller) - Number(b.controller) || compareNames(a.zone, b.zone) || compareNames(a.id, b.id);
  return [...nodes.sort(order), ...routers.sort(order), ...etcd];
}

function verdictOn(survey: Survey, { kind, id }: Step, target: Target): Verdict {
  if (kind === 'node') return verdictOnNode(survey, id);
  return verdictOnRouter(survey, survey.routers.find((router) => router.id === id)!, target.singleRouter);
}

/** Whether `one` is a later version than `other`. A release is later than its candidates. */
function isLater(one: string, other: string): boolean {
  const partsOf = (version: string) => version.replace(/\+.*/, '').split(/-(.*)/);
  const [[numbers = '', tag = ''], [otherNumbers = '', otherTag = '']] = [partsOf(one), partsOf(other)];
  if (numbers !== otherNumbers) return compareNames(numbers, otherNumbers) > 0;
  return otherTag !== '' && (tag === '' || compareNames(tag, otherTag) > 0);
}

/** A loop that restarts with the installed build would never end. */
function buildWaits(steps: readonly Step[], target: Target): Wait[] {
  const later = steps.find(({ version }) => version !== null && isLater(version, target.version));
  if (later === undefined) return [];
  const text = `${later.id} runs ${later.version}, and this command is only ${target.version}: plan with the later one`;
  return [{ kind: 'build', text }];
}

function stepWarnings(survey: Survey, step: Step, target: Target): readonly string[] {
  const { kind, id, state, protocol } = step;
  if (state === 'pending') return verdictOn(survey, step, target).warnings;
  if (state === 'done' && protocol !== null && protocol < target.protocol)
    return [`${id} is held at protocol ${protocol}: restart it without --protocol-max in the end`];
  if (state === 'unknown' && kind === 'node' && votedBy(survey, id).length === 0)
    return [
      `${id} is away and has no replicas, so it is left out: upgrade it before it starts, or forget it`,
    ];
  return [];
}

/** Names the nodes that keep the protocol gate down after all that runs was upgraded. */
function gateWarnings({ topology }: Survey, steps: readonly Step[], target: Target): string[] {
  const gate = topology?.protocolGate || target.protocol;
  if (gate >= target.protocol || steps.some(({ state }) => state === 'pending')) return [];
  const away = new Set(
    steps.filter(({ kind, state }) => kind === 'node' && state === 'unknown').map(({ id }) => id),
  );
  const old = topology!.nodes.filter(({ id, protocol = 0 }) => away.has(id) && protocol < target.protocol);
  return old.map(
    ({ id }) =>
      `protocol ${target.protocol} stays switched off until ${id} is started with the new build, or forgotten`,
  );
}

function waitsBefore(survey: Survey, all: readonly Step[], step: Step | undefined, target: Target): Wait[] {
  const control = controlWaits(survey);
  if (control.length > 0) return control;
  const whole = [...buildWaits(all, target), ...waitsForWhole(survey)];
  const own = step === undefined ? [] : verdictOn(survey, step, target).waits;
  // Of the same kind, the whole has told more.
  return [...whole, ...own.filter(({ kind }) => !whole.some((wait) => wait.kind === kind))];
}

/** Returns the plan. */
export function planUpgrade(survey: Survey, target: Target): Plan {
  const all = stepsOf(survey, target);
  const first = all.find(({ state }) => state === 'pending');
  const waits = waitsBefore(survey, all, first, target);
  const ofSteps = new Set(all.flatMap((step) => stepWarnings(survey, step, target)));
  const warnings = [...ofSteps, ...gateWarnings(survey, all, target)];
  const next = first !== undefined && waits.length === 0 ? { ...first, state: 'next' as const } : null;
  const state = waits.length > 0 ? 'waiting' : next === null ? 'complete' : 'ready';
  const steps = all.map((step) => (step === first ? (next ?? step) : step));
  return { version: target.version, state, next, waits, warnings, steps };
}

/** Returns whether the node or router `id` may be stopped now, whatever it runs. Throws RingkeepError INVALID_ARGUMENT if there is none. */
export function checkStop(survey: Survey, id: string, target: Target): Check {
  const judged = stepsOf(survey, target).filter(({ kind }) => kind !== 'etcd');
  const named = judged.filter((step) => step.id === id);
  const control = controlWaits(survey);
  if (named.length === 0 && control.length === 0) {
    const text = `there is no node or router ${JSON.stringify(id)}; there are ${judged.map((step) => step.id).join(', ')}`;
    throw new RingkeepError('INVALID_ARGUMENT', text);
  }
  const verdicts = named.map((step) => verdictOn(survey, step, target));
  const waits = control.length > 0 ? control : verdicts.flatMap((verdict) => verdict.waits);
  return { id, mayStop: waits.length === 0, waits, warnings: verdicts.flatMap(({ warnings }) => warnings) };
}
