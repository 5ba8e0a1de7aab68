// Lets a subscription continue those of earlier releases whose subjects its own includes.
//
// An actor remembers the last message of each subscription, by the subscription's key. A wider subscription therefore
// delivers a message under the key of the earlier one that matches it. Both readers then deliver the same messages in
// the same order under that key, which is safe while they run together, and after a rollback. Each reader also skips
// what the other had finished when it started, since a deleted actor has forgotten its messages.
//
// A narrower subject could not share a key: its marks would hide the messages that it has left out.
import type { Consumers, StoredMessage } from '../../../messaging/jetstream.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { coversSubject } from '../../../schemas/access/nats-grant.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { subjectsOverlap } from '../../../schemas/subject-overlap.ts';
import { positionId, readPlainRecord, type StreamPosition } from '../../runtime/index.ts';
import { consumerOf, consumerPrefixOf, type StreamSubscription } from '../definition/subscription.ts';

export type Place = Pick<StoredMessage, 'sequence' | 'timeMicros'>;

/** Sequence numbers are issued again when a stream goes back, so the time must agree. */
export function isUpTo(message: Place, place: Place): boolean {
  return message.sequence <= place.sequence && message.timeMicros <= place.timeMicros;
}

export interface SubscribingKind {
  readonly cluster: string;
  readonly bucket: Pick<Bucket, 'get'>;
  readonly consumers: Consumers;
  readonly kind: Kind;
  readonly subscribes: readonly StreamSubscription[];
}

export interface Handover {
  /** The subjects that the subscription continues, in the order in which a message is matched against them. */
  readonly continued: readonly string[];
  /** The key under which the message is delivered. */
  keyOf(message: Pick<StoredMessage, 'subject'>): string;
  /** True if a subscription that shares its key has finished the message. */
  isFinished(message: StoredMessage): boolean;
}

/** A subscription of any release. */
interface Known {
  readonly subject: string;
  readonly consumer: string | undefined;
  readonly isOwn: boolean;
  readonly position: StreamPosition | undefined;
}

/** Errors: `INVALID` for a change of subjects that could apply a message twice, or lose one. */
export async function handoverTo(of: SubscribingKind, subscription: StreamSubscription): Promise<Handover> {
  const { stream, subject = '>' } = subscription;
  const known = await knownSubscriptions(of, stream);
  const continued = continuedBy(subject, known);
  checkUnshared(subject, continued, known);
  checkNotNarrowed(stream, subject, known);
  const keyFor = (one: string) => consumerOf(of.cluster, of.kind, { stream, subject: one }).key;
  const keys = continued.map((one) => ({ subject: one, key: keyFor(one) }));
  const ownKey = keyFor(subject);
  const wider = known.filter(({ position }) => position?.continued?.includes(subject));
  const finished = await Promise.all(
    [...continued, ...wider.map((one) => one.subject)].map(async (one) => ({
      subject: one,
      position: await positionOf(of, stream, one),
    })),
  );
  return {
    continued,
    keyOf: (message) => keys.find((one) => coversSubject(one.subject, message.subject))?.key ?? ownKey,
    isFinished: (message) =>
      finished.some(
        (one) => one.position && isUpTo(message, one.position) && coversSubject(one.subject, message.subject),
      ),
  };
}

/** An actor would take the event of one subscription for a repeat of the other's. */
function checkUnshared(subject: string, continued: readonly string[], known: readonly Known[]): void {
  for (const other of known.filter((one) => one.isOwn && one.subject !== subject)) {
    const shared = [other.subject, ...continuedBy(other.subject, known)].find((one) =>
      continued.includes(one),
    );
    if (shared === undefined) continue;
    throw new TroupeError(
      'INVALID',
      `it continues the earlier subscription to ${shared}, and so would the one to ${other.subject}; ` +
        'remove that one, or add it in a later release with a subject that was not used before',
    );
  }
}

function checkNotNarrowed(stream: string, subject: string, known: readonly Known[]): void {
  if (known.some((one) => one.subject === subject && one.position)) return;
  const overlapping = unclaimed(subject, known).find(
    (one) => one.position && subjectsOverlap(one.subject, subject) && !coversSubject(subject, one.subject),
  );
  if (!overlapping) return;
  throw new TroupeError(
    'INVALID',
    `an earlier release subscribed to ${overlapping.subject}, and its messages would be applied again; ` +
      `use a subject that includes ${overlapping.subject}, and return null from \`event\` for the messages to skip. ` +
      `To apply them again, first run \`nats consumer rm ${stream} ${overlapping.consumer}\``,
  );
}

/** It is decided at a subscription's first start, and then stored with its position. */
function continuedBy(subject: string, known: readonly Known[]): readonly string[] {
  const { position } = known.find((one) => one.subject === subject)!;
  if (position) return position.continued ?? [];
  const formers = unclaimed(subject, known).filter((one) => coversSubject(subject, one.subject));
  // The widest one that has run knows the keys of its messages.
  const rank = (former: Known) =>
    former.position ? formers.filter((one) => coversSubject(one.subject, former.subject)).length : Infinity;
  const ordered = formers.toSorted((left, right) => rank(left) - rank(right) || 0);
  return [...new Set(ordered.flatMap((one) => [...(one.position?.continued ?? []), one.subject]))];
}

/** The subscriptions of other releases that no other one of this release continues. */
function unclaimed(subject: string, known: readonly Known[]): Known[] {
  const siblings = known.filter((one) => one.isOwn && one.subject !== subject);
  const claimed = siblings.flatMap(({ position }) => position?.continued ?? []);
  return known.filter((one) => !one.isOwn && !claimed.includes(one.subject));
}

/** Those of this release, and those that have left a consumer. */
async function knownSubscriptions(of: SubscribingKind, stream: string): Promise<Known[]> {
  const own = of.subscribes.filter((one) => one.stream === stream).map(({ subject = '>' }) => subject);
  const listed = await of.consumers.list(stream, consumerPrefixOf(of.cluster, of.kind.plural));
  const subjects = [...new Set([...own, ...listed.map(({ subject }) => subject)])].sort();
  return Promise.all(
    subjects.map(async (subject) => ({
      subject,
      consumer: listed.find((one) => one.subject === subject)?.consumer,
      isOwn: own.includes(subject),
      position: await positionOf(of, stream, subject),
    })),
  );
}

async function positionOf(
  { bucket, cluster, kind }: SubscribingKind,
  stream: string,
  subject: string,
): Promise<StreamPosition | undefined> {
  const id = positionId(kind.plural, consumerOf(cluster, kind, { stream, subject }).key);
  return (await readPlainRecord(bucket, id, { confirmed: true }))?.record.object.spec;
}
