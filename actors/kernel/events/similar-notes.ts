// What keeps Events readable and few, by the rules of client-go: those that differ in their words only are combined
// once there are many of them, and one object cannot be written about without end. Pure but for what it remembers.

/** A Kubernetes Event to be shown by `describe`. */
export interface Occurrence {
  readonly type: 'Normal' | 'Warning';
  readonly reason: string;
  readonly message: string;
}

/** So many different texts within so long, and the next ones become one Event. */
const MOST_TEXTS = 10;
const SIMILAR_WITHIN_MS = 600_000;
/** Writes about one object: so many at once, then one in so long. */
const BURST = 25;
const REFILL_MS = 300_000;
/** Objects and kinds of Events that are remembered; the oldest are forgotten first. */
const REMEMBERED = 4_096;

interface Similar {
  readonly texts: Set<string>;
  seenAt: number;
}

interface Bucket {
  tokens: number;
  filledAt: number;
}

export class SimilarNotes {
  private readonly similar = new Map<string, Similar>();
  private readonly buckets = new Map<string, Bucket>();

  /** What the Event is told apart from others by, and its text. `now` in milliseconds. */
  combined(involved: Involved, { type, reason, message }: Occurrence, now: number) {
    const { kind, namespace, name, uid, fieldPath = '' } = involved;
    const alike = [kind, namespace, name, uid, type, reason].join('/');
    const identity = `${alike}/${fieldPath}/${message}`;
    let known = this.similar.get(alike);
    if (!known || now - known.seenAt > SIMILAR_WITHIN_MS) known = { texts: new Set(), seenAt: now };
    known.seenAt = now;
    known.texts.add(identity);
    remember(this.similar, alike, known);
    if (known.texts.size < MOST_TEXTS) return { identity, message };
    known.texts.delete(known.texts.values().next().value!);
    return { identity: alike, message: `(combined from similar events): ${message}` };
  }

  /** False when too much was written about the object lately. */
  mayWrite({ kind, namespace, name, uid }: Involved, now: number): boolean {
    const key = [kind, namespace, name, uid].join('/');
    const bucket = this.buckets.get(key) ?? { tokens: BURST, filledAt: now };
    remember(this.buckets, key, bucket);
    bucket.tokens = Math.min(BURST, bucket.tokens + Math.max(0, now - bucket.filledAt) / REFILL_MS);
    bucket.filledAt = now;
    if (bucket.tokens < 1) return false;
    bucket.tokens -= 1;
    return true;
  }
}

/** As the newest; the oldest goes when there are too many. */
export function remember<T>(all: Map<string, T>, key: string, value: T, most = REMEMBERED): void {
  all.delete(key);
  all.set(key, value);
  if (all.size > most) all.delete(all.keys().next().value!);
}

/** The object an Event is about. */
export interface Involved {
  readonly kind: string;
  readonly apiVersion: string;
  readonly namespace: string;
  readonly name: string;
  readonly uid: string;
  readonly fieldPath?: string;
}
