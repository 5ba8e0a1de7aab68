// Applies a reading of a trial's pod, and decides whether the release has passed or is rejected. Pure.
import { shortDuration } from '../../../../schemas/time.ts';
import { TRIAL } from '../../../../schemas/trial-annotation.ts';
import type { Deployment } from '../../../../schemas/workload/deployment.ts';
import { trialMsOf } from '../../../../schemas/workload/trial.ts';
import type { TrialRead } from '../events.ts';
import { assess, compare, figuresOf, hasNoSuccess, hasTraffic, NO_COMPARISON } from './comparison.ts';
import { type Trial, type TrialRun, type Verdict, withVerdict } from './trial.ts';

export const READING_INTERVAL_MS = 1_000;
/** For how long a pod must stay ready to count as started. Without a probe, one that crashes is ready at first. */
const START_MS = 10_000;
/** A trial that is in doubt lasts up to this many times its duration. */
const MAX_PROLONGATION = 5;
const MAX_UNREAD_MS = 30_000;
const USUAL_START_MS = 3_000;

type Reading = TrialRead & { readonly at: number };

const passed = (reason: string, message: string): Verdict => ({ isPassed: true, reason, message });
const rejected = (reason: string, message: string): Verdict => ({ isPassed: false, reason, message });

/** False for a reading that is repeated, or belongs to an earlier trial. */
export function isNextReading(trial: Trial | undefined, { startedAt, number, template }: TrialRead): boolean {
  return trial?.template === template && trial.run?.startedAt === startedAt && trial.run.readings === number;
}

/** `failure` says why the ReplicaSet or its pod cannot be created. */
export function withReading(trial: Trial, deployment: Deployment, reading: Reading, failure?: string): Trial {
  const run = nextRun(trial.run!, reading);
  const verdict = verdictOf({ ...trial, run }, deployment, reading, failure);
  return verdict ? withVerdict(trial, verdict) : { ...trial, run };
}

function nextRun(
  { unreadMs = 0, waiting: _waiting, ...before }: TrialRun,
  { pod, work, unread, at }: Reading,
): TrialRun {
  const elapsedMs = Math.max(0, at - before.readAt);
  const since = (before.ready?.uid === pod?.uid ? before.ready?.since : undefined) ?? at;
  const ready = pod?.isReady ? { uid: pod.uid, since } : before.ready && { uid: before.ready.uid };
  return {
    ...before,
    readings: before.readings + 1,
    readAt: at,
    ...(ready && { ready }),
    ...(pod?.waiting && !pod.isReady && at - before.startedAt >= USUAL_START_MS && { waiting: pod.waiting }),
    // The time in which no host has asked does not count.
    ...(unread && pod?.isReady && { unreadMs: unreadMs + Math.min(elapsedMs, 3 * READING_INTERVAL_MS) }),
    ...(pod && work && { comparison: compare(before.comparison ?? NO_COMPARISON, work, pod.uid, elapsedMs) }),
  };
}

function verdictOf(
  { run, judgesWork }: Trial & { readonly run: TrialRun },
  deployment: Deployment,
  { pod, work, unread, at }: Reading,
  failure: string | undefined,
): Verdict | undefined {
  const { progressDeadlineSeconds = 600, minReadySeconds = 0 } = deployment.spec!;
  const deadlineMs = progressDeadlineSeconds * 1_000;
  const durationMs = Math.max((judgesWork && trialMsOf(deployment)) || START_MS, minReadySeconds * 1_000);
  const { comparison = NO_COMPARISON, ready } = run;
  // Slow work gets the time to become overdue, and work that no old pod has timed gets all the time there is.
  const openMs = comparison.open.fresh > 0 ? Math.min(2 * comparison.patienceMs, deadlineMs) : 0;
  const slowMs = comparison.silence?.isUnproven ? deadlineMs : openMs;
  const limitMs = Math.max(MAX_PROLONGATION * durationMs, slowMs);
  const readyMs = at - (ready?.since ?? at);
  const subject = `pod ${pod?.name}`;
  if (pod?.crash) return rejected('PodCrashed', `${subject} crashed: ${pod.crash}`);
  if (unread && (run.unreadMs ?? 0) >= MAX_UNREAD_MS)
    return rejected('TrafficUnknown', `${unread}; the annotation ${TRIAL} needs it`);
  const { fault, isInDoubt, isSuspect } = assess(comparison, work !== undefined && readyMs >= limitMs);
  if (fault && pod) return rejected(fault.reason, `${subject} ${fault.message}`);
  if (!pod?.isReady) {
    if (at - run.startedAt < deadlineMs + (ready ? limitMs : 0)) return undefined;
    const cause = pod ? pod.waiting : failure;
    const message = `${pod ? subject : 'no pod'} was ${pod ? 'not ' : ''}ready within the progress deadline`;
    return rejected('PodNotReady', cause ? `${message}: ${cause}` : message);
  }
  if (readyMs < durationMs) return undefined;
  const stayed = `${subject} was ready for ${shortDuration(durationMs)}`;
  if (!judgesWork) return passed('PodStarted', stayed);
  const isUnshown = hasNoSuccess(comparison);
  if (!work || (isInDoubt && readyMs < limitMs)) return undefined;
  if ((isSuspect || isUnshown) && readyMs < Math.max(limitMs, deadlineMs)) return undefined;
  if (isUnshown) {
    const message = `${subject} handled none of its work within the progress deadline, and the old pods did no better`;
    return rejected('NoSuccess', message);
  }
  return hasTraffic(comparison)
    ? passed('WorkCompared', `${subject} ${figuresOf(comparison)}`)
    : passed('NoTraffic', `${stayed}, without NATS traffic to judge it by`);
}
