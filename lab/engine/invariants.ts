// The built-in invariants. They check the containers that actually run, not only the status of objects.

import { desiredHealthyCount } from '../../actors/pod/disruption/budget.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { formatSelector, selectorOf } from '../../schemas/selector.ts';
import { appliedObjects, type InvariantSpec, type Scenario } from '../scenarios/scenario.ts';
import { actorProblem } from './actor-problems.ts';
import type { Check, Problem } from './check.ts';
import { convergenceProblems } from './convergence.ts';
import { blockedDrains } from './drains.ts';
import { labelOf, type ObjectIndex, pathOf } from './objects.ts';
import { misconfigurationOf, serviceSelector } from './service-ports.ts';
import type { ClusterState, StateFilter } from './state.ts';
import type { LabWorld } from './world.ts';

type Problems = Check['problems'];

const MIN_COUNT_WITHIN_MS = 600_000;

/** Returns a check for one run, or undefined for an invariant that checks requests or Jobs instead of states. */
export function builtInCheck(spec: InvariantSpec, world: LabWorld, scenario: Scenario): Check | undefined {
  const { objects } = world;
  const check = (problems: Problems, limitMs = 0, mode: Check['mode'] = 'always'): Check => ({
    id: spec.id,
    name: spec.name ?? spec.type,
    mode,
    limitMs,
    problems,
  });
  switch (spec.type) {
    case 'service-available':
      return check(serviceAvailable(spec, world, appliedObjects(scenario.steps)), spec.maxGapMs);
    case 'min-ready':
      return check(minReady(spec), spec.maxGapMs);
    case 'disruption-budgets':
      return check(disruptionBudgets(objects));
    case 'single-writer':
      return check(singleWriter(objects));
    case 'drains-finish':
      return check(() => blockedDrains(objects), spec.maxGapMs);
    case 'work-once':
      return check(() => (world.work?.repeated ?? []).map((one) => withName('repeated', one)));
    case 'effect-count':
      return check(() => wrongCounts(spec, world, (count) => count > (spec.max ?? Infinity)));
    case 'jobs-succeed':
    case 'error-rate':
    case 'request-outcomes':
      return undefined;
    case 'converges':
      return check(converges(objects, scenario), spec.withinMs, 'eventually');
  }
}

/** The part of an invariant that must hold after the faults, besides what `builtInCheck` returns. */
export function finalCheck(spec: InvariantSpec, world: LabWorld): Check | undefined {
  if (spec.type !== 'effect-count' || spec.min === undefined) return undefined;
  const { id, name = spec.type, effect, min } = spec;
  const problems = () =>
    world.work?.counts().some((one) => one.name === effect)
      ? wrongCounts(spec, world, (count) => count < min)
      : [{ subject: effect, message: `${effect} has never taken effect`, related: [] }];
  return { id, name, mode: 'eventually', limitMs: MIN_COUNT_WITHIN_MS, isPolled: true, problems };
}

/** The name has the subject's path without its kind, such as `unconverged:default/web`. */
function withName(type: string, problem: Problem): Problem {
  return { ...problem, name: `${type}:${problem.subject.split(' ').at(-1)}` };
}

/** The problems up to the first that is not accepted. */
function converges(objects: ObjectIndex, { accept = [] }: Scenario): Problems {
  return (state) => {
    const problems: Problem[] = [];
    for (const problem of convergenceProblems(state, objects)) {
      problems.push(withName('unconverged', problem));
      if (!accept.includes(problems.at(-1)!.name!)) return problems;
    }
    return problems.concat(actorProblem(objects) ?? []);
  };
}

function wrongCounts(
  { effect, by }: InvariantSpec & { type: 'effect-count' },
  { work }: LabWorld,
  isWrong: (count: number) => boolean,
): Problem[] {
  return (work?.counts() ?? []).flatMap(({ object, name, byKey, byInput }) => {
    const count = by === 'key' ? byKey : byInput;
    const message = `${effect} of ${object} has taken effect ${count === 1 ? 'once' : `${count} times`}`;
    return name === effect && isWrong(count) ? [{ subject: object, message, related: [object] }] : [];
  });
}

function podLabels(state: ClusterState, filter: StateFilter): string[] {
  return state.list('Pod', filter).map(labelOf);
}

/** True for the pod that a Deployment at zero starts for a trial, which nobody counts on to stay. */
function isAtZero(pod: KubeObject, objects: ObjectIndex): boolean {
  const [, above] = objects.controllersOf(pod);
  return above?.kind === 'Deployment' && above.spec?.replicas === 0;
}

/**
 * Without a name, it covers each Service with a selector: at once if it is misconfigured, and otherwise from the first
 * time that it is available. `later` are the objects that steps will apply.
 */
function serviceAvailable(
  { service: named, except = [] }: InvariantSpec & { type: 'service-available' },
  world: LabWorld,
  later: readonly KubeObject[],
): Problems {
  const { objects } = world;
  const covered = new Set(named ? [named] : []);
  return (state) =>
    (named ? [named] : objects.list('Service').filter(serviceSelector).map(pathOf)).flatMap((name) => {
      if (except.includes(name)) return [];
      const isAvailable = state.isAvailable(name);
      const service = objects.get('Service', name)?.object;
      const filter = service && { namespace: service.metadata.namespace, selector: serviceSelector(service) };
      if (isAvailable && !covered.has(name)) {
        const pods = state.list('Pod', filter);
        if (pods.length === 0 || !pods.every((pod) => isAtZero(pod, objects))) covered.add(name);
      }
      const mistake = service && misconfigurationOf(service, world, later);
      if (!mistake && (isAvailable || !covered.has(name))) return [];
      const subject = `Service ${name}`;
      const message = `${subject} ${service ? (mistake ?? 'has no ready endpoint that serves') : 'does not exist'}`;
      const related = [subject, ...(filter ? podLabels(state, filter) : [])];
      return withName('unavailable', { subject, message, related });
    });
}

function minReady({ namespace, selector, min }: InvariantSpec & { type: 'min-ready' }): Problems {
  return (state) => {
    const { length } = state.readyPods({ namespace, selector });
    if (length >= min) return [];
    const message = `${length} of the required ${min} pods with ${selector} are ready and serve`;
    return [{ subject: selector, message, related: podLabels(state, { namespace, selector }) }];
  };
}

/** Any loss of a pod counts, voluntary or not. Scaling up raises the requirement, but is not a disruption. */
function disruptionBudgets(objects: ObjectIndex): Problems {
  const healthyBefore = new Map<string, number>();
  return (state) =>
    objects.list('PodDisruptionBudget').flatMap((budget) => {
      if (!budget.spec?.selector) return [];
      const subject = labelOf(budget);
      const selector = formatSelector(orThrow(selectorOf(budget.spec.selector)));
      const filter = { namespace: budget.metadata.namespace, selector };
      const healthy = state.readyPods(filter).filter((pod) => !isAtZero(pod, objects)).length;
      const hasDropped = healthy < (healthyBefore.get(subject) ?? 0);
      healthyBefore.set(subject, healthy);
      if (!hasDropped) return [];
      const desired = desiredHealthyCount(budget.spec, expectedPods(state.list<Pod>('Pod', filter), objects));
      const message = `${subject} requires ${desired} healthy pods, but has ${healthy}`;
      return healthy < desired ? [{ subject, message, related: podLabels(state, filter) }] : [];
    });
}

function expectedPods(pods: readonly Pod[], objects: ObjectIndex): number {
  const workloads = pods.map((pod): KubeObject => {
    const [owner, above] = objects.controllersOf(pod);
    if (above?.kind === 'Deployment') return above;
    return owner?.spec?.replicas === undefined ? pod : owner;
  });
  return [...new Set(workloads)].reduce((sum, { spec }) => sum + Number(spec?.replicas ?? 1), 0);
}

/** At most one pod has running containers that mount a claim for writing, unless the claim is ReadWriteMany. */
function singleWriter(objects: ObjectIndex): Problems {
  // A deleted pod is remembered for as long as its containers run.
  let pods = new Map<string | undefined, Pod | undefined>();
  return (state) => {
    pods = new Map(state.containers.map(({ podUid }) => [podUid, pods.get(podUid)]));
    for (const pod of objects.list('Pod')) pods.set(pod.metadata.uid, pod);
    const writers = new Map<string, Set<Pod>>();
    for (const { podUid, name } of state.containers) {
      const pod = pods.get(podUid);
      for (const claim of pod ? writtenClaims(pod, name) : [])
        writers.set(claim, (writers.get(claim) ?? new Set<Pod>()).add(pod!));
    }
    return [...writers].flatMap(([claim, [...all]]) => {
      if (all.length < 2) return [];
      if (state.get('persistentvolumeclaims', claim)?.spec?.accessModes?.includes('ReadWriteMany')) return [];
      const subject = `PersistentVolumeClaim ${claim}`;
      const names = all.map(({ metadata, spec }) => `${metadata.name} on ${spec!.nodeName}`).join(', ');
      return [
        { subject, message: `${subject} has ${all.length} writers: ${names}`, related: all.map(labelOf) },
      ];
    });
  };
}

function writtenClaims({ metadata, spec }: Pod, container: string): string[] {
  const { initContainers = [], containers, volumes = [] } = spec!;
  const mounts =
    [...initContainers, ...containers].find(({ name }) => name === container)?.volumeMounts ?? [];
  return volumes.flatMap(({ name, persistentVolumeClaim: claim }) =>
    claim && !claim.readOnly && mounts.some((mount) => mount.name === name && !mount.readOnly)
      ? [`${metadata.namespace}/${claim.claimName}`]
      : [],
  );
}
