// Decides which template of a Deployment is on trial. Pure.
//
// In a trial, the new ReplicaSet has one pod, and the **stable** ReplicaSet has the Deployment's replicas. A Deployment
// with the annotation tries each release on its NATS traffic. One that an autoscaler holds at zero only checks that the
// pod starts. A trial is part of the context and adds no state, since a host of 0.11 could not load one.
import type { Deployment } from '../../../../schemas/workload/deployment.ts';
import { trialMsOf } from '../../../../schemas/workload/trial.ts';
import type { RolloutContext } from '../../rollout.ts';
import type { DeploymentObserved, ObservedReplicaSet } from '../events.ts';
import { compareRevisions } from '../revision.ts';
import type { Comparison } from './comparison.ts';

export interface Verdict {
  readonly isPassed: boolean;
  readonly reason: string;
  readonly message: string;
}

/** Times are epoch milliseconds. */
export interface TrialRun {
  readonly startedAt: number;
  /** The number of readings that have been applied, and the time of the last. */
  readonly readings: number;
  readonly readAt: number;
  /** The pod, from when it has been ready. `since` is missing while it is not. */
  readonly ready?: { readonly uid: string; readonly since?: number };
  /** Why the pod is not ready, once that is more than a usual start. */
  readonly waiting?: string;
  /** For how long the readings have lacked counts. */
  readonly unreadMs?: number;
  readonly comparison?: Comparison;
}

export interface Trial {
  /** The hash of the template. */
  readonly template: number;
  /** The name of the stable ReplicaSet. The first release has none. */
  readonly stable?: string;
  /** False if the pod only has to start. */
  readonly judgesWork: boolean;
  /** Missing while the Deployment is paused, and after the verdict. */
  readonly run?: TrialRun;
  readonly verdict?: Verdict;
}

export interface TrialContext extends RolloutContext {
  readonly object: Deployment;
  /** The trial of the current template. */
  readonly trial?: Trial;
  /** The hashes of earlier templates that have passed or completed. A rollback to one of them is not tried. */
  readonly accepted?: readonly number[];
  /** The hashes of templates that were replaced before they passed. Their ReplicaSets are deleted. */
  readonly discarded?: readonly number[];
}

export type TrialPlan = Pick<TrialContext, 'trial' | 'accepted' | 'discarded'>;

/** True while the current template must not replace the old pods. */
export function isHeldBack(trial: Trial | undefined): trial is Trial {
  return trial !== undefined && !trial.verdict?.isPassed;
}

export function isRejected(trial: Trial | undefined): boolean {
  return trial?.verdict?.isPassed === false;
}

export function withVerdict({ run: _run, ...trial }: Trial, verdict: Verdict): Trial {
  return { ...trial, verdict };
}

export function planTrial(before: TrialContext, observed: DeploymentObserved, at: number): TrialPlan {
  const { trial: last, completedTemplate } = before;
  const { template, sets } = observed;
  const isKept = (hash: number | undefined): hash is number => sets.some((set) => set.template === hash);
  const passed = last?.verdict?.isPassed ? last.template : undefined;
  const added = [completedTemplate, passed].filter((hash) => hash !== template);
  const accepted = [...new Set([...(before.accepted ?? []), ...added])].filter(isKept);
  const discarded = [...new Set([...(before.discarded ?? []), isHeldBack(last) ? last.template : undefined])]
    .filter(isKept)
    .filter((hash) => hash !== template && !accepted.includes(hash));
  const lists = { ...(accepted.length > 0 && { accepted }), ...(discarded.length > 0 && { discarded }) };
  const current = last?.template === template ? last : undefined;
  if (current?.verdict?.isPassed) return { ...lists, trial: current };
  if (template === completedTemplate || accepted.includes(template)) return lists;
  const trial = continued(current, before.object, observed) ?? begun(before, observed, lists);
  return { ...lists, ...(trial && { trial: withRun(trial, before.object, observed, at) }) };
}

/** A trial and its rejection end with what has asked for them, and when there are no old pods to serve instead. */
function continued(
  trial: Trial | undefined,
  deployment: Deployment,
  { sets, scalesToZero }: DeploymentObserved,
): Trial | undefined {
  if (!trial) return undefined;
  const isAsked = trial.judgesWork ? trialMsOf(deployment) !== undefined : scalesToZero;
  const canServe = deployment.spec!.replicas === 0 || sets.some(({ name }) => name === trial.stable);
  return isAsked && canServe ? trial : undefined;
}

function begun(before: TrialContext, observed: DeploymentObserved, lists: TrialPlan): Trial | undefined {
  const { object: deployment, discarded = [] } = before;
  const { template, sets, scalesToZero } = observed;
  const stable = stableSet(sets, lists)?.name;
  const judgesWork = stable !== undefined && trialMsOf(deployment) !== undefined;
  // An annotation that is added during a rollout applies to the next one. The pod of an earlier trial is no rollout.
  const isRollingOut =
    !discarded.includes(template) && sets.some(({ isNew, specReplicas }) => isNew && specReplicas > 0);
  const isDue = deployment.spec!.replicas === 0 ? scalesToZero : judgesWork && !isRollingOut;
  return isDue ? { template, judgesWork, ...(stable !== undefined && { stable }) } : undefined;
}

/** The old ReplicaSet with the most available pods, or else the last one that was accepted. */
function stableSet(sets: readonly ObservedReplicaSet[], { accepted = [], discarded = [] }: TrialPlan) {
  const isAccepted = ({ template }: ObservedReplicaSet) => accepted.includes(template);
  return sets
    .filter(
      (set) => !set.isNew && !discarded.includes(set.template) && (set.available > 0 || isAccepted(set)),
    )
    .sort(
      (left, right) =>
        right.available - left.available ||
        Number(isAccepted(right)) - Number(isAccepted(left)) ||
        compareRevisions(right.revision, left.revision),
    )
    .at(0);
}

function withRun(
  trial: Trial,
  { spec }: Deployment,
  { scalesToZero }: DeploymentObserved,
  at: number,
): Trial {
  if (trial.verdict) return trial;
  const { run = { startedAt: at, readings: 0, readAt: at }, ...stopped } = trial;
  if (spec!.paused) return stopped;
  if (spec!.replicas !== 0 || scalesToZero) return { ...trial, run };
  const message = 'the Deployment was scaled to zero before the trial ended';
  return withVerdict(trial, { isPassed: false, reason: 'ScaledToZero', message });
}
