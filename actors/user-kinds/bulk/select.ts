// Finds the next targets of a BulkOperation: a window of the lowest positions after its cursor.
//
// A position derives from a name, which no write changes. So an actor at or before the cursor is never selected again,
// whatever the operation has done to it, and an owner that has lost its window only needs to select again.
import { failurePages } from '../../../client/failures.ts';
import { RawClient } from '../../../client/raw-client.ts';
import type { FailedWork } from '../../../messaging/failure-list.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import { failureOfActor, overdueFailure, unservedFailure } from '../../../schemas/custom/failures.ts';
import { type DeadLetter, deadLetterKind, isRetried } from '../../../schemas/dead-letter.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { receiverOf } from '../../resources/index.ts';
import { recordIn } from '../../runtime/index.ts';
import type { Selected } from './machine.ts';
import type { Plan } from './plan.ts';
import { type ScanSource, scan, scanHeaders } from './scan.ts';

/** A window holds about 120,000 short names. */
export const WINDOW_LIMITS = { bytes: 24 * 2 ** 20 };
/** The memory of a candidate besides its keys. */
const CANDIDATE_BYTES = 150;
const PARALLEL_READS = 16;
/** A first selection that begins this soon after the operation was created counts as its start. */
const START_MS = 5_000;
/** Sorts after every key. */
const LETTER_POSITION = '~';

/** For `retry`: an actor's dead letters that it skips, and those whose caller had left. */
export interface Remarks {
  readonly position: string;
  needsReview?: number;
  callerLeft?: number;
}

export interface Window {
  /** Ascending, and all after the cursor. */
  readonly targets: readonly Selected[];
  /** Also of the actors that are no targets, because `retry` skips all of their dead letters. */
  readonly remarks: readonly Remarks[];
  /** It covers the positions up to this one. Undefined if it covers all. */
  readonly end: string | undefined;
  /** The store had reached this revision before the selection began. */
  readonly revision: number;
}

interface Candidate extends Selected, Remarks {
  messages: number;
  letter: string | undefined;
  hasFailed: boolean;
  isMatch: boolean;
}

class Candidates {
  readonly byPosition = new Map<string, Candidate>();
  end: string | undefined;
  private readonly cursor: string;
  private bytes = 0;

  constructor(cursor: string) {
    this.cursor = cursor;
  }

  /** Adds the candidate if it is new. Undefined if it is outside of the window. */
  at(key: string, position = key, letter?: string): Candidate | undefined {
    if (position <= this.cursor || position > (this.end ?? position)) return undefined;
    const known = this.byPosition.get(position);
    const candidate = known ?? { position, key, messages: 0, letter, hasFailed: false, isMatch: false };
    if (known) this.bytes -= bytesOf(known);
    candidate.letter ??= letter;
    this.byPosition.set(position, candidate);
    this.bytes += bytesOf(candidate);
    if (this.bytes > WINDOW_LIMITS.bytes) this.shrink();
    return this.byPosition.get(position);
  }

  private shrink(): void {
    const positions = [...this.byPosition.keys()].sort();
    for (const position of positions.splice(Math.ceil(positions.length * 0.75))) {
      this.bytes -= bytesOf(this.byPosition.get(position)!);
      this.byPosition.delete(position);
    }
    this.end = positions.at(-1);
  }
}

function bytesOf({ position, letter = '' }: Candidate): number {
  return position.length + letter.length + CANDIDATE_BYTES;
}

/** True if the actor has failed with the operation's cause, or the operation has none. */
export function hasCause({ spec }: Plan, object: KubeObject): boolean {
  return spec.cause === undefined || failureOfActor(object)?.cause === spec.cause;
}

/** Also true for the causes that an object does not show: a late timer, and a kind without a replica. */
export function mayHaveCause(plan: Plan, object: KubeObject): boolean {
  const hidden = [overdueFailure('', ''), unservedFailure(plan.kind.kind)];
  return hasCause(plan, object) || hidden.some(({ cause }) => cause === plan.spec.cause);
}

/** An actor that was created after the operation is not one of its targets. Timestamps have whole seconds. */
export function isNewer({ object: operation }: Plan, { metadata }: KubeObject): boolean {
  return metadata.creationTimestamp! > operation.metadata.creationTimestamp!;
}

/** Errors: those of a list and of the store. */
export async function selectWindow(source: ScanSource, plan: Plan, cursor: string): Promise<Window> {
  const { kind, namespace, spec } = plan;
  const { labelSelector, fieldSelector, verb, cause } = spec;
  const ageMs = source.requester.clock.now() - Date.parse(plan.object.metadata.creationTimestamp!);
  // At the start, the operation need not rely on the clocks of two hosts to tell which actors existed before it.
  const isStart = cursor === '' && ageMs < START_MS;
  const existed = (object: KubeObject) => isStart || !isNewer(plan, object);
  const revision = await source.bucket.lastRevision();
  const candidates = new Candidates(cursor);
  const { byPosition } = candidates;
  const isOfFailures = cause !== undefined || verb === 'retry' || verb === 'cancel';
  if (verb === 'retry' || (cause !== undefined && verb !== 'cancel'))
    await addLetters(source, plan, candidates);
  if (isOfFailures) await addFailedActors(source, plan, candidates);
  if (isOfFailures && labelSelector === undefined && fieldSelector === undefined) {
    await inParallel([...byPosition.values()], PARALLEL_READS, async (one) => {
      one.isMatch = (one.hasFailed && isStart) || (verb === 'retry' && one.letter !== undefined);
      if (one.isMatch || (!one.hasFailed && one.letter === undefined)) return;
      const entry = await source.bucket.get(one.key);
      const record = entry && recordIn(entry);
      // Besides `retry`, only `erase` applies to a receiver that does not exist. A projection can refuse a deletion.
      one.isMatch = record ? existed(record.object) : verb === 'erase' || one.hasFailed;
    });
  } else if (!isOfFailures && spec.all && isStart) {
    // Every actor matches, so no record needs to be read.
    await scanHeaders(source, plan, ({ key, operation }) => {
      const candidate = operation === 'put' ? candidates.at(key) : byPosition.get(key);
      if (candidate) candidate.isMatch = operation === 'put';
    });
  } else if (!isOfFailures || byPosition.size > 0) {
    await scan(source, { kind, namespace, labelSelector, fieldSelector }, (object) => {
      if (!existed(object)) return;
      const key = keyOf({
        plural: kind.plural,
        namespace: object.metadata.namespace ?? '',
        name: object.metadata.name,
      });
      const candidate = isOfFailures ? byPosition.get(key) : candidates.at(key);
      if (candidate) candidate.isMatch = true;
    });
  }
  const targets = [...byPosition.values()]
    .filter(
      ({ isMatch, hasFailed, letter }) => isMatch && (hasFailed || letter !== undefined || !isOfFailures),
    )
    .sort((left, right) => (left.position < right.position ? -1 : 1));
  const hasSelector = (labelSelector ?? fieldSelector) !== undefined;
  const remarks = [...byPosition.values()]
    .filter((one) => (one.isMatch || !hasSelector) && (one.needsReview || one.callerLeft))
    .map((one) => (one.hasFailed || one.letter !== undefined ? one : { ...one, callerLeft: 0 }));
  return { targets, remarks, end: candidates.end, revision };
}

async function* failedWork({ requester }: ScanSource, collection: ActorId, cause?: string) {
  for await (const page of failurePages({ raw: new RawClient(requester) }, collection, { cause }))
    yield page.items;
}

async function addFailedActors(source: ScanSource, plan: Plan, candidates: Candidates): Promise<void> {
  const { plural } = plan.kind;
  for await (const items of failedWork(
    source,
    { plural, namespace: plan.namespace, name: '' },
    plan.spec.cause,
  )) {
    for (const { actor } of items) {
      const candidate = candidates.at(keyOf({ plural, ...actor! }));
      if (candidate) candidate.hasFailed = true;
    }
  }
}

/**
 * A dead letter is in the namespace of the actor that gave up on it, so those of all namespaces are read. `retry`
 * redelivers all dead letters of an actor, so it also counts those of other causes.
 */
async function addLetters(
  source: ScanSource,
  { kind, namespace, spec }: Plan,
  candidates: Candidates,
): Promise<void> {
  const isRetry = spec.verb === 'retry';
  const { plural } = deadLetterKind;
  const isWanted = (work: FailedWork) =>
    work.kind === spec.kind &&
    (isRetry || work.actor !== undefined) &&
    (namespace === '' || (work.actor ?? work.deadLetter!).namespace === namespace);
  const add = async ({ actor, deadLetter, cause }: FailedWork) => {
    const own = keyOf({ plural, ...deadLetter! });
    const key = actor ? keyOf({ plural: kind.plural, ...actor }) : own;
    const hasCause = cause === (spec.cause ?? cause);
    let position = key;
    let hasCallerLeft = false;
    if (isRetry) {
      const entry = await source.bucket.get(own);
      const letter = (entry && recordIn(entry)?.object) as DeadLetter | undefined;
      if (!letter) return;
      if (!isRetried(letter) || (await receiverOf(source.bucket, letter)).type === 'unknown') {
        const skipped = hasCause && candidates.at(key);
        if (skipped) skipped.needsReview = (skipped.needsReview ?? 0) + 1;
        return;
      }
      hasCallerLeft = letter.spec!.callerLeft === true;
      if (!actor)
        position = LETTER_POSITION + String(letter.spec!.order ?? entry!.revision).padStart(16, '0');
    }
    const candidate = candidates.at(key, position, hasCause ? own : undefined);
    if (candidate && isRetry) candidate.messages += 1;
    if (candidate && hasCallerLeft) candidate.callerLeft = (candidate.callerLeft ?? 0) + 1;
  };
  for await (const items of failedWork(
    source,
    { plural, namespace: '', name: '' },
    isRetry ? undefined : spec.cause,
  ))
    await inParallel(items.filter(isWanted), PARALLEL_READS, add);
}
