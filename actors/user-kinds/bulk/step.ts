// One step of a BulkOperation: applies the stored batch, and returns the progress with the next one.
//
// A batch is committed before any of its requests is sent. So after a crash, every target before the cursor either is
// counted or is still in the batch, and apply.ts recognizes those of the batch that were applied already.
// An operation that ends early does not repeat its batch, so it counts the targets that it may have changed as failed.
import { asTroupeError } from '../../../messaging/envelope.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { type BulkCounts, type BulkOperation, doneCount } from '../../../schemas/bulk-operation.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { type EffectScope, isDeferral } from '../../machines/index.ts';
import { applyTo, isLetter } from './apply.ts';
import { lastSteps } from './last-steps.ts';
import {
  afterInterruption,
  asAttempted,
  type Outcome,
  type Progress,
  type Selected,
  type Target,
  withUnconfirmed,
} from './machine.ts';
import { authorizeOperation, type Plan, planOf } from './plan.ts';
import type { Remarks, Window } from './select.ts';
import { selections } from './selections.ts';

/** So few requests are in flight that other callers keep their share of a host, whatever the rate. */
const CONCURRENCY = 8;
const MAX_BATCH = 250;
/** The accepted calls that a batch follows besides its other targets. */
const MAX_FOLLOWED = 500;
/** A batch has the targets of this time, at the operation's rate. */
const BATCH_MS = 500;
/** The pause after a request that had no outcome. */
const RETRY_MS = 1_000;
const MAX_ATTEMPTS = 30;
/** The pause while the operation cannot go on. */
const WAIT_MS = 5_000;
/** A step waits this long for a window, so that the operation can be cancelled meanwhile. */
const SELECT_MS = 2_000;
const MAX_FAILURES = 20;
const MAX_MESSAGE_LENGTH = 512;

type Selections = ReturnType<typeof selections.of>;

export async function step({ progress }: { progress: Progress }, scope: EffectScope<BulkOperation>) {
  const { world, object, view, self, uid } = scope;
  const held = selections.of(view);
  const startedAt = world.clock.now();
  let next: Progress = { ...progress, steps: progress.steps + 1, message: undefined };
  if (lastSteps.of(view).mayBeInterrupted(self, uid, progress)) next = afterInterruption(next);
  const remember = lastSteps.of(view).begin(self, uid);
  let isAbortable = true;
  try {
    await view.freshness.confirm();
    const plan = planOf(held.host, object);
    await authorizeOperation(held.host, plan);
    isAbortable = false;
    next = await withBatchApplied(held, plan, next, startedAt);
    next = await withNextBatch(held, plan, next);
  } catch (thrown) {
    const error = asTroupeError(thrown);
    const isAborted =
      isAbortable && hasCode(error, 'FORBIDDEN', 'UNAUTHORIZED', 'UNSUPPORTED', 'BAD_REQUEST');
    next = { ...next, message: textOf(error), isAborted, nextAt: world.clock.now() + WAIT_MS };
  }
  if (next.message !== undefined && next.message !== progress.message) {
    const fields = { name: object.metadata.name, message: next.message };
    world.trace.log('warn', `a bulk operation ${next.isAborted ? 'is aborted' : 'waits'}`, fields);
  }
  remember(next);
  return { type: 'bulk.stepped' as const, progress: next };
}

async function withBatchApplied(
  { host }: Selections,
  plan: Plan,
  progress: Progress,
  startedAt: number,
): Promise<Progress> {
  const { batch, selectedAt = 0 } = progress;
  const outcomes = new Map<Target, Outcome>();
  const apply = async (target: Target) => outcomes.set(target, await applyTo(host, plan, target, selectedAt));
  const others = batch.filter((target) => !isLetter(target) && !target.isHeld);
  // A request that waits for its turn loses its place unless it is repeated soon, and it costs the host little.
  await Promise.all([
    inParallel(others, CONCURRENCY, apply),
    ...batch.filter(({ isHeld }) => isHeld).map(apply),
  ]);
  // A later publication must not overtake one that may still be sent.
  for (const letter of batch.filter(isLetter)) if ((await apply(letter)).get(letter)!.type === 'open') break;
  const { counts, open, followed, blocker } = settled(plan, progress, outcomes);
  const pauseMs = blocker?.code === 'NO_HOST' ? WAIT_MS : blocker ? RETRY_MS : 0;
  const nextAt = Math.max(
    startedAt + (unsentIn(batch) === 0 && followed > 0 ? BATCH_MS : 0),
    startedAt + Math.ceil((unsentIn(batch) * 1_000) / plan.spec.rate!),
    host.world.clock.now() + pauseMs,
  );
  return { ...progress, counts, batch: open, nextAt, message: blocker && textOf(blocker) };
}

/** Counts each target of the batch, or leaves it open. `blocker` is the first error that leaves one open. */
function settled(plan: Plan, progress: Progress, outcomes: ReadonlyMap<Target, Outcome>) {
  let { counts } = progress;
  let blocker: TroupeError | undefined;
  const open: Target[] = [];
  let followed = 0;
  for (const target of progress.batch) {
    const outcome = outcomes.get(target) ?? { type: 'continued', target };
    switch (outcome.type) {
      case 'succeeded':
      case 'unchanged':
      case 'skipped':
        counts = { ...counts, [outcome.type]: counts[outcome.type] + 1 };
        break;
      case 'unconfirmed':
        counts = withUnconfirmed(counts, 1);
        break;
      case 'failed':
        counts = withFailure(counts, target, outcome.error);
        break;
      case 'continued':
        if (isFollowed(outcome.target) && ++followed > MAX_FOLLOWED) counts = withUnconfirmed(counts, 1);
        else open.push({ ...outcome.target, isHeld: undefined });
        break;
      case 'open':
        if ((target.attempts ?? 0) >= MAX_ATTEMPTS) counts = withFailure(counts, target, outcome.error);
        else {
          open.push(forNextAttempt(plan, target, outcome.error));
          blocker ??= outcome.error;
        }
    }
  }
  return { counts, open, followed, blocker };
}

function forNextAttempt({ spec }: Plan, target: Target, error: TroupeError): Target {
  // A `retry` can be refused after it has redelivered some of the actor's dead letters.
  const refused = spec.verb === 'retry' && target.messages > 0 ? asAttempted(target) : target;
  // Without a replica every actor would fail, so these attempts do not count.
  if (error.code === 'NO_HOST') return refused;
  return isDeferral(error)
    ? { ...refused, isHeld: true }
    : { ...target, attempts: (target.attempts ?? 0) + 1 };
}

/** For an operation that has ended early. It names each actor with an unanswered request or an unfinished `retry`. */
export function countsWithUnanswered({ batch, counts }: Progress): BulkCounts {
  const error = new TroupeError(
    'TIMEOUT',
    'the operation ended before it had an outcome for this actor, and may have changed it',
  );
  return batch
    .filter((target) => (target.attempts || target.part) && !isFollowed(target))
    .reduce((sum, target) => withFailure(sum, target, error), counts);
}

function isFollowed({ acceptedAt }: Target): boolean {
  return acceptedAt !== undefined;
}

function unsentIn(batch: readonly Target[]): number {
  return batch.filter((target) => !isFollowed(target)).length;
}

function withFailure(counts: BulkCounts, { key }: Target, error: TroupeError): BulkCounts {
  const { namespace, name } = idOfKey(key);
  const failure = { ...(namespace && { namespace }), name, code: error.code, message: textOf(error) };
  const failures = [...counts.failures, failure].slice(0, MAX_FAILURES);
  return { ...counts, failed: counts.failed + 1, failures };
}

function textOf({ message }: TroupeError): string {
  return message.slice(0, MAX_MESSAGE_LENGTH);
}

/** Fills the batch from the window, and brings the totals up to date. */
async function withNextBatch(held: Selections, plan: Plan, progress: Progress): Promise<Progress> {
  const { batch, cursor, counts, messagesTaken, isExhausted, selectedAt } = progress;
  const { rate, dryRun } = plan.spec;
  const { world, bucket } = held.host;
  const uid = plan.object.metadata.uid!;
  if (isExhausted) return progress;
  const window = await within(world.clock, SELECT_MS, held.windowOf(plan, cursor)).catch((error: unknown) => {
    held.drop(uid);
    throw error;
  });
  if (!window) return progress;
  const { targets, end } = window;
  const left = targets.slice(indexAfter(window, cursor));
  const size = Math.min(Math.ceil((rate! * BATCH_MS) / 1_000), MAX_BATCH);
  const taken = dryRun ? left : left.slice(0, Math.max(0, size - unsentIn(batch)));
  const isUsedUp = taken.length === left.length;
  const since = await bucket.lastRevision();
  const added = dryRun ? [] : taken.map((one) => targetOf(one, since));
  const earlier = dryRun ? counts.actors : doneCount(counts) + batch.length;
  const next = (isUsedUp ? end : undefined) ?? taken.at(-1)?.position ?? cursor;
  const passed = window.remarks.filter(({ position }) => position > cursor && (isUsedUp || position <= next));
  if (isUsedUp) held.drop(uid);
  return {
    ...progress,
    counts: {
      ...withRemarks(counts, passed),
      actors: earlier + left.length,
      messages: messagesTaken + messagesOf(left),
    },
    cursor: next,
    messagesTaken: messagesTaken + messagesOf(taken),
    batch: [...batch, ...added],
    selectedAt: batch.length > 0 ? Math.min(selectedAt!, window.revision) : window.revision,
    isExhausted: isUsedUp && end === undefined,
  };
}

function withRemarks(counts: BulkCounts, remarks: readonly Remarks[]): BulkCounts {
  const sums = { ...counts };
  for (const one of remarks)
    for (const field of ['needsReview', 'callerLeft'] as const)
      if (one[field]) sums[field] = (sums[field] ?? 0) + one[field];
  return sums;
}

function targetOf({ position, key, messages, letter }: Selected, since: number): Target {
  return { position, key, messages, since, ...(letter && { letter }) };
}

function messagesOf(targets: readonly Selected[]): number {
  return targets.reduce((sum, { messages }) => sum + messages, 0);
}

function indexAfter({ targets }: Window, cursor: string): number {
  const index = targets.findIndex(({ position }) => position > cursor);
  return index < 0 ? targets.length : index;
}

/** Undefined if `work` takes longer than `ms`. */
async function within<T>(clock: Clock, ms: number, work: Promise<T>): Promise<T | undefined> {
  const timeout = new AbortController();
  const elapsed = clock.sleep(ms, timeout.signal).then(() => undefined);
  return Promise.race([work, elapsed]).finally(() => timeout.abort());
}
