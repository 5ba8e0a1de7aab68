// Compares the work of a trial's pod with that of the old pods, one reading of their counts at a time. Pure.
//
// A release can be bad in three ways, and each has its own measure:
// - It fails work. Each period in which both sides have done some is compared by itself, so that an outage counts for
//   both. The evidence adds up, and never falls below zero, so a good start does not excuse a later failure.
// - It leaves work open for much longer than the old pods need. That time passes only while the old pods end work.
// - It does nothing, while the old pods are busy.
import type { PodWork } from '../events.ts';
import { evidenceOf, FAILING_SHARES, type Outcomes, totalEvidence } from './evidence.ts';

/** Levels of evidence: to reject at any reading, to reject after the trial's time, and to prolong the trial. */
const EVIDENCE = { clear: Math.log(5_000), final: Math.log(200), doubt: Math.log(3) };
/** Work is overdue after this many times what the old pods need, and never sooner than `MIN_PATIENCE_MS`. */
const PATIENCE_FACTOR = 4;
const MIN_PATIENCE_MS = 4_000;
/** A pod is idle if it has done nothing while each old pod has done this much. */
const IDLE_WORK = 10;
/** The same for a pod that has received work and has never ended any. */
const HUNG_WORK = 4;
/** Fewer successes do not show that a release works. */
const ENOUGH_WORK = 20;
/** The old pods' usual rate of failures is that of about this much work, so it soon forgets an outage. */
const USUAL_WORK = 30;
/** A reading that is late does not show that the old pods have worked all the time. */
const MAX_STEP_MS = 2_000;

const NO_OUTCOMES: Outcomes = { done: 0, failed: 0 };

interface Sides<T> {
  readonly fresh: T;
  readonly old: T;
}

export interface Comparison {
  /** The counts at the last reading, by the UID of the pod. */
  readonly pods: Readonly<Record<string, PodWork>>;
  readonly total: Sides<Outcomes>;
  /** The outcomes of the old pods while the new pod has been serving. */
  readonly beside: Outcomes;
  /** The outcomes that `evidence` does not have yet. */
  readonly period: Sides<Outcomes>;
  /** For each of `FAILING_SHARES`. */
  readonly evidence: readonly number[];
  /** The last outcomes of the old pods. */
  readonly usual: Outcomes;
  /** The new pod's successes since it last failed while the old pods failed most, which hides a bad release. */
  readonly successes: number;
  /** The work that the new pod has open, and by how much that of the old pods has grown. */
  readonly open: Sides<number>;
  /** The time in which the old pods have ended work. */
  readonly busyMs: number;
  readonly patienceMs: number;
  /** The work that each side had received at earlier values of `busyMs`. The oldest is first. */
  readonly marks: readonly (Sides<number> & { readonly busyMs: number })[];
  /** The work of an old pod since the new pod last did any. */
  readonly missed: number;
  /** The new pod has subscribed or pulled. */
  readonly isServing: boolean;
  /** Set while the new pod has received work and has never ended any: how much, and for how long. */
  readonly silence?: { readonly work: number; readonly ms: number; readonly isUnproven: boolean };
  /** The messages without a reply subject that the new pod has received. */
  readonly heard: number;
}

type Tested = Pick<Comparison, 'period' | 'evidence' | 'usual' | 'successes'>;

export const NO_COMPARISON: Comparison = {
  pods: {},
  total: { fresh: NO_OUTCOMES, old: NO_OUTCOMES },
  beside: NO_OUTCOMES,
  period: { fresh: NO_OUTCOMES, old: NO_OUTCOMES },
  evidence: FAILING_SHARES.map(() => 0),
  usual: NO_OUTCOMES,
  successes: 0,
  open: { fresh: 0, old: 0 },
  busyMs: 0,
  patienceMs: MIN_PATIENCE_MS,
  marks: [],
  missed: 0,
  isServing: false,
  heard: 0,
};

function plus(left: Outcomes, right: Outcomes): Outcomes {
  return { done: left.done + right.done, failed: left.failed + right.failed };
}

/** What the pods have done between two readings. With `isCompared`, the replies that blame the caller are failures. */
function growthOf(
  pairs: readonly (readonly [now: PodWork, before: PodWork | undefined])[],
  isCompared: boolean,
) {
  const sum = (field: 'done' | 'failed' | 'refused' | 'first' | 'open' | 'heard') =>
    pairs.reduce((total, [now, before]) => total + now[field] - (before?.[field] ?? 0), 0);
  return {
    done: sum('done'),
    failed: sum('failed') + (isCompared ? sum('refused') : 0),
    first: sum('first'),
    open: sum('open'),
    heard: sum('heard'),
  };
}

/** The new pod's work, without the failures that can only be of redeliveries: other pods have failed those too. */
function ownWork(now: PodWork, before: PodWork | undefined, isCompared: boolean) {
  const growth = growthOf([[now, before]], isCompared);
  const held = before ? before.open + before.unproven : 0;
  const inherited = Math.max(0, growth.failed - growth.first - held);
  return { ...growth, done: growth.done - inherited, failed: growth.failed - inherited, inherited };
}

/** `pods` has the counts of the new pod, whose UID is `uid`, and of old pods. */
export function compare(
  before: Comparison,
  pods: Readonly<Record<string, PodWork>>,
  uid: string,
  elapsedMs: number,
): Comparison {
  // The counts start again when a node's proxy does.
  const last = (one: string) => (before.pods[one]?.since === pods[one]!.since ? before.pods[one] : undefined);
  const oldUids = Object.keys(pods).filter((one) => one !== uid);
  const known = oldUids.filter(last);
  // Callers' mistakes reach both sides alike, so only old pods can show that a release refuses too much.
  const fresh = ownWork(pods[uid]!, last(uid), known.length > 0);
  const old = growthOf(
    known.map((one) => [pods[one]!, last(one)]),
    true,
  );
  const total = { fresh: plus(before.total.fresh, fresh), old: plus(before.total.old, old) };
  const open = { fresh: pods[uid]!.open, old: before.open.old + old.open };
  const busyMs = before.busyMs + (old.done > 0 ? Math.min(elapsedMs, MAX_STEP_MS) : 0);
  const patienceMs = Math.max(MIN_PATIENCE_MS, ...oldUids.map((one) => PATIENCE_FACTOR * pods[one]!.takesMs));
  const mark = { busyMs, fresh: total.fresh.done + open.fresh, old: total.old.done + open.old };
  const isActive = fresh.done + fresh.inherited > 0 || (fresh.heard > 0 && open.fresh === 0);
  // The sides are comparable only if both have served since the last reading.
  const isComparable = last(uid)?.isServing && known.length > 0;
  const waiting = total.fresh.done > 0 ? 0 : open.fresh + pods[uid]!.unproven;
  const silentMs = before.silence ? before.silence.ms + elapsedMs : 0;
  const { period, evidence, usual, successes } = before;
  const tested = { period, evidence, usual, successes };
  return {
    pods,
    ...(waiting > 0 && { silence: { work: waiting, ms: silentMs, isUnproven: open.fresh === 0 } }),
    total,
    beside: isComparable ? plus(before.beside, old) : before.beside,
    ...(isComparable ? withPeriod(tested, { fresh, old }) : tested),
    open,
    busyMs,
    patienceMs,
    marks: withMark(last(uid) ? before.marks : [], mark, patienceMs),
    missed: isActive ? 0 : before.missed + (old.done + old.heard) / Math.max(1, known.length),
    isServing: pods[uid]!.isServing,
    heard: before.heard + fresh.heard,
  };
}

function withPeriod(before: Tested, added: Sides<Outcomes>): Tested {
  const fresh = plus(before.period.fresh, added.fresh);
  const old = plus(before.period.old, added.old);
  if (fresh.done === 0 || old.done === 0) return { ...before, period: { fresh, old } };
  const evidence = FAILING_SHARES.map((share, index) =>
    Math.max(0, before.evidence[index]! + evidenceOf(fresh, old, before.usual, share)),
  );
  const { done, failed } = plus(before.usual, old);
  const scale = Math.min(1, USUAL_WORK / done);
  const usual = { done: done * scale, failed: failed * scale };
  const isOutage = failed > done / 2 && fresh.failed > 0;
  const successes = isOutage ? 0 : before.successes + fresh.done - fresh.failed;
  return { period: NO_COMPARISON.period, evidence, usual, successes };
}

/** Keeps about eight marks: the last one that is older than the patience, and those after it. */
function withMark(marks: Comparison['marks'], mark: Comparison['marks'][number], patienceMs: number) {
  const isDue = mark.busyMs - (marks.at(-1)?.busyMs ?? -Infinity) >= patienceMs / 8;
  const all = isDue ? [...marks, mark] : marks;
  const oldest = all.findLastIndex(({ busyMs }) => mark.busyMs - busyMs >= patienceMs);
  return all.slice(Math.max(0, oldest));
}

/** A side's overdue work as failures: it has ended less than it had received `ageMs` ago. */
function overdueOf({ marks, busyMs, total }: Comparison, side: keyof Sides<never>, ageMs: number): Outcomes {
  const received = marks.findLast((mark) => busyMs - mark.busyMs >= ageMs)?.[side] ?? 0;
  const failed = Math.max(0, received - total[side].done);
  return { done: total[side].done + failed, failed };
}

export interface Assessment {
  /** What is wrong with the new pod, with the figures. */
  readonly fault?: { readonly reason: string; readonly message: string };
  /** More time could still show a fault. */
  readonly isInDoubt: boolean;
  /** The new pod looks worse than the old ones, but that may be chance. */
  readonly isSuspect: boolean;
}

/** With `isFinal`, the trial has had its time, so less evidence is enough. */
export function assess(comparison: Comparison, isFinal: boolean): Assessment {
  const { total, beside, open, missed, patienceMs, busyMs, silence } = comparison;
  // The old pods get half the time, so that they are overdue first when a dependency is slow.
  const overdue = overdueOf(comparison, 'fresh', patienceMs);
  const lateness = totalEvidence(overdue, overdueOf(comparison, 'old', patienceMs / 2));
  // Old pods with little or no work must not excuse a pod that fails its own.
  const scale = Math.max(1, ENOUGH_WORK / Math.max(1, beside.done));
  const old = { done: Math.max(ENOUGH_WORK, beside.done), failed: beside.failed * scale };
  const overall = totalEvidence(total.fresh, old);
  const failing = Math.max(...comparison.evidence);
  const level = isFinal ? EVIDENCE.final : EVIDENCE.clear;
  const isAlone = total.old.done === 0 && Object.keys(comparison.pods).length === 1;
  const isHung = total.fresh.done === 0 && overdue.failed > 0 && missed >= HUNG_WORK;
  const fault = (reason: string, message: string) => ({
    fault: { reason, message },
    isInDoubt: false,
    isSuspect: false,
  });
  if (failing >= level || (isFinal && overall >= level) || (isAlone && overall >= EVIDENCE.clear))
    return fault('WorkFailed', figuresOf(comparison));
  if (isHung || lateness >= level) {
    const own = `left ${overdue.failed} of ${overdue.done} messages without a reply or an ack`;
    const time = `for ${Math.round(patienceMs / 1_000)}s`;
    return fault('WorkUnanswered', `${own} ${time}, while the old pods handled ${total.old.done}`);
  }
  if (isFinal && silence && silence.ms >= patienceMs && open.old <= 0)
    return fault('WorkUnanswered', `sent no reply or ack for any of its ${silence.work} messages`);
  if (isFinal && missed > 0 && !comparison.isServing)
    return fault('NoWorkDone', 'neither subscribed nor pulled, while the old pods had work');
  if (isFinal && missed >= IDLE_WORK)
    return fault('NoWorkDone', `handled no message while each old pod got about ${Math.round(missed)}`);
  const hasWork = total.fresh.done + total.old.done + open.fresh > 0;
  const isShort =
    (total.old.done > 0 ? comparison.successes : total.fresh.done - total.fresh.failed) < ENOUGH_WORK ||
    (open.fresh > 0 && busyMs < 2 * patienceMs);
  const isSuspect = Math.max(failing, overall, lateness) >= EVIDENCE.doubt;
  const isQuiet = missed >= HUNG_WORK || (missed > 0 && total.fresh.done + comparison.heard === 0);
  return { isInDoubt: (hasWork && isShort) || isQuiet || silence !== undefined, isSuspect };
}

/** The new pod has had work, and has failed or left all of it. */
export function hasNoSuccess({ total: { fresh }, silence, patienceMs }: Comparison): boolean {
  return silence
    ? !silence.isUnproven && silence.ms >= patienceMs
    : fresh.done > 0 && fresh.done === fresh.failed;
}

export function hasTraffic({ total, open, heard, missed }: Comparison): boolean {
  return total.fresh.done + total.old.done + open.fresh + heard + missed > 0;
}

/** Continues a sentence whose subject is the new pod. */
export function figuresOf({ total: { fresh, old }, heard }: Comparison): string {
  if (fresh.done + old.done === 0) return `received ${heard} messages, none of which has a reply or an ack`;
  return `failed ${fresh.failed} of ${fresh.done} messages, while the old pods failed ${old.failed} of ${old.done}`;
}
