// The faults that are aimed at an API client, and the plan that derives them from the traffic of undisturbed runs.
import { seededRandom } from '../../messaging/memory/index.ts';

export const OPERATOR_FAULT_TYPES = [
  'lost-response',
  'conflict',
  'throttle',
  'restart',
  'watch-break',
  'watch-delay',
  'watch-expire',
  'watch-skip',
  'watch-stale',
  'downtime',
  'rbac',
] as const;

export type OperatorFaultType = (typeof OPERATOR_FAULT_TYPES)[number];

export interface OperatorFault {
  /** `restart:create:configmaps:2`. With the seed, it identifies a run. */
  readonly id: string;
  readonly type: OperatorFaultType;
  /** A verb and a resource, such as `patch:widgets.example.dev/status`, or `step`. */
  readonly target: string;
  /** Which of the target's requests or watch events is hit, counted from 1. Step 0 is the start. */
  readonly occurrence: number;
  /** For `lost-response`, the status code, or 0 for a closed connection. For `throttle`, the number of rejections. */
  readonly variant: number;
  readonly description: string;
}

/** The number of successful writes, lists and watch events so far, by target. */
export type Traffic = ReadonlyMap<string, number>;

/** The target of the faults that follow the test's steps, not the operator's requests. */
export const STEP = 'step';
/** In the traffic: the lists that accept a stale answer. */
export const ANY_VERSION_LISTS = 'list-any:*';

/** The run without a fault, in which the operator has only the permissions of its ServiceAccount. */
export const RBAC_RUN: OperatorFault = {
  id: 'rbac',
  type: 'rbac',
  target: '',
  occurrence: 0,
  variant: 0,
  description: 'the operator has only the permissions of its ServiceAccount',
};

/** In the traffic: this event was followed by another of its object, with no write of the operator in between. */
export const supersededKey = (target: string, occurrence: number): string =>
  `superseded:${target}:${occurrence}`;

export const verbOf = (target: string): string => target.slice(0, target.indexOf(':'));

/**
 * Every write gets each write fault in turn. Every watch gets each watch fault once in each step, at an event that the
 * seed picks. `steps` has the traffic at the end of each step.
 */
export function planFaults(steps: readonly Traffic[], seed: number): OperatorFault[] {
  return [...requestFaults(steps, seed), ...stepFaults(steps, seed)];
}

function stepFaults(steps: readonly Traffic[], seed: number): OperatorFault[] {
  const last = steps.length - 1;
  return steps.flatMap((_, step) => {
    const types: OperatorFaultType[] = step > 0 ? ['downtime'] : [];
    if (step > 0 && step < last) types.push('watch-skip');
    if (steps[last]!.has(ANY_VERSION_LISTS)) types.push('watch-stale');
    return types.map((type) => faultOf(type, STEP, step, seed));
  });
}

function requestFaults(steps: readonly Traffic[], seed: number): OperatorFault[] {
  return [...(steps.at(-1) ?? [])]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .flatMap(([target, count]) => {
      const verb = verbOf(target);
      if (verb === 'superseded' || target === ANY_VERSION_LISTS) return [];
      if (verb === 'list') return [faultOf('throttle', target, 1, seed)];
      if (verb === 'watch') return watchFaults(target, steps, seed);
      const types: OperatorFaultType[] = ['lost-response', 'throttle', 'restart'];
      if (verb === 'update' || verb === 'patch') types.push('conflict');
      return types.flatMap((type) =>
        Array.from({ length: count }, (_, index) => faultOf(type, target, index + 1, seed)),
      );
    });
}

function watchFaults(target: string, steps: readonly Traffic[], seed: number): OperatorFault[] {
  return steps.flatMap((traffic, step) => {
    const before = steps[step - 1]?.get(target) ?? 0;
    const events = (traffic.get(target) ?? 0) - before;
    if (events <= 0) return [];
    const all = Array.from({ length: events }, (_, index) => before + 1 + index);
    const superseded = all.filter((one) => traffic.has(supersededKey(target, one)));
    return (['watch-break', 'watch-delay', 'watch-expire', 'watch-skip'] as const).flatMap((type) => {
      const candidates = type === 'watch-skip' ? superseded : all;
      if (candidates.length === 0) return [];
      const random = seededRandom(`${seed}/${type}/${target}/${step}`);
      return [faultOf(type, target, candidates[random.below(candidates.length)]!, seed)];
    });
  });
}

/** Returns undefined if `id` is not the ID of a fault. */
export function parseFault(id: string, seed: number): OperatorFault | undefined {
  const [, ofStep, step] =
    /^(downtime(?!:step:0)|watch-skip(?!:step:0)|watch-stale):step:(0|[1-9]\d*)$/.exec(id) ?? [];
  if (ofStep) return faultOf(ofStep as OperatorFaultType, STEP, Number(step), seed);
  const [, name, target = '', occurrence] = /^([a-z-]+):([a-z]+:[^:\s]+):([1-9]\d*)$/.exec(id) ?? [];
  const type = OPERATOR_FAULT_TYPES.find((one) => one === name);
  if (type === 'rbac' || type === 'downtime' || type === 'watch-stale') return undefined;
  if (!type || type.startsWith('watch-') !== (verbOf(target) === 'watch')) return undefined;
  return faultOf(type, target, Number(occurrence), seed);
}

function faultOf(type: OperatorFaultType, target: string, occurrence: number, seed: number): OperatorFault {
  const id = `${type}:${target}:${occurrence}`;
  const variants = { 'lost-response': [500, 504, 0], throttle: [1, 2] }[type as string] ?? [0];
  const variant = variants[seededRandom(`${seed}/${id}`).below(variants.length)]!;
  const [verb, resource] = target.split(':');
  const request = `${verb} #${occurrence} of ${resource}`;
  const event = `event #${occurrence} of ${resource}`;
  const moment = occurrence > 0 ? `right after step ${occurrence}` : 'before its start';
  const description = {
    'lost-response': `${request} is applied, but ${variant ? `answered with ${variant}` : 'its connection closes'}`,
    conflict: `${request} is rejected with 409`,
    throttle: `${request} is rejected with 429${variant > 1 ? ', and so is the next' : ''}`,
    restart: `the operator is killed after ${request} is applied, and started again`,
    'watch-break': `the connection of the watch closes before ${event}`,
    'watch-delay': `${event} and the events after it arrive late`,
    'watch-expire': `the watch expires with 410 before ${event}`,
    'watch-skip':
      target === STEP
        ? `the operator sees only the result of steps ${occurrence} and ${occurrence + 1}`
        : `${event} is skipped, so the operator sees only a later state of its object`,
    'watch-stale': `the operator restarts at the end, and first sees the state ${moment}`,
    downtime: `the operator is down while step ${occurrence} is applied`,
    rbac: RBAC_RUN.description,
  }[type];
  return { id, type, target, occurrence, variant, description };
}
