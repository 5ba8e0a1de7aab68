// The reports with which a web process tells all replicas of a kind who follows its actors. They are not stored and can
// be lost, so they are numbered, and a replica that finds a gap asks for the whole list.
import { orElse } from '../schemas/errors.ts';
import { backgroundOf } from './background-clock.ts';
import { encode } from './envelope.ts';
import type { Subscription, Timer, World } from './ports.ts';
import type { Subjects } from './subjects.ts';

export const PRESENCE_LIMITS = {
  heartbeatMs: 5_000,
  /** The followers of a web process leave when it has missed this many heartbeats. */
  missedHeartbeats: 3,
  /** A member stays this long after its last stream, so that a page can reload or resume unnoticed. */
  lingerMs: 3_000,
  /** Changes within this time share a report, and requests for the whole list share an answer. */
  batchMs: 20,
  /** The followers in one message. With the longest names, they have about 500 KB. */
  reportLength: 200,
  /** The followers of one kind that a replica keeps in memory, by the length of their text. */
  tableBytes: 64 * 2 ** 20,
  /** The names of one actor's members, as JSON. */
  memberBytes: 128 * 1024,
};

/** In a request for the whole list, it stands for every reporter. */
export const ALL_REPORTERS = '_';

/** `<key> <uid> <caller>`. The uid is empty while the follower has seen no actor with the key. */
export type Follower = string;

/** A heartbeat has only its number. */
export interface PresenceReport {
  readonly sequence: number;
  readonly added?: readonly Follower[];
  readonly removed?: readonly Follower[];
  /** The whole list is in `added`, from the report with `isFirst` to that with `isLast`. */
  readonly isFirst?: boolean;
  readonly isLast?: boolean;
}

type Ports = Pick<World, 'bus' | 'clock' | 'random'> & { readonly subjects: Subjects };

/** Reports the followers of one kind. Without any, it sends nothing and has no subscription. */
export class PresenceReporter {
  readonly #ports: Ports;
  readonly #plural: string;
  readonly #id: string;
  /** The number of streams of each follower. */
  readonly #streams = new Map<Follower, number>();
  readonly #changed = new Set<Follower>();
  #sequence = 0;
  #mustSendAll = true;
  #requests: Subscription | undefined;
  #batch: Timer | undefined;
  #heartbeat: Timer | undefined;

  constructor(ports: Ports, plural: string) {
    this.#ports = ports;
    this.#plural = plural;
    this.#id = ports.random.token(12);
  }

  /** Returns the function that removes the follower, which must be called once. */
  add(key: string, uid: string | undefined, caller: string): () => void {
    const { bus, subjects } = this.#ports;
    const follower = `${key} ${uid ?? ''} ${caller}`;
    this.#requests ??= bus.subscribe(subjects.presenceRequest(this.#plural, '*'), ({ subject }) => {
      if (![this.#id, ALL_REPORTERS].includes(subject.split('.').at(-1)!)) return;
      this.#mustSendAll = true;
      this.#sendSoon();
    });
    this.#count(follower, 1);
    return () => this.#count(follower, -1);
  }

  #count(follower: Follower, change: number): void {
    const before = this.#streams.get(follower) ?? 0;
    if (before + change > 0) this.#streams.set(follower, before + change);
    else this.#streams.delete(follower);
    if (before > 0 && before + change > 0) return;
    this.#changed.add(follower);
    // After its last stream, the process may exit.
    if (this.#streams.size === 0) this.#send();
    else this.#sendSoon();
  }

  #sendSoon(): void {
    this.#batch ??= this.#ports.clock.after(PRESENCE_LIMITS.batchMs, () => this.#send());
  }

  #send(): void {
    const isEmpty = this.#streams.size === 0;
    const isWhole = this.#mustSendAll || isEmpty;
    this.#publish([...(isWhole ? this.#streams.keys() : this.#changed)], isWhole);
    this.#changed.clear();
    this.#mustSendAll = isEmpty;
    this.#batch?.cancel();
    this.#batch = undefined;
    this.#heartbeat?.cancel();
    if (isEmpty) {
      this.#requests?.unsubscribe();
      this.#requests = undefined;
    } else
      this.#heartbeat = backgroundOf(this.#ports.clock).after(PRESENCE_LIMITS.heartbeatMs, () =>
        this.#send(),
      );
  }

  #publish(followers: readonly Follower[], isWhole: boolean): void {
    const { bus, subjects } = this.#ports;
    const { reportLength } = PRESENCE_LIMITS;
    for (let at = 0; at === 0 || at < followers.length; at += reportLength) {
      const part = followers.slice(at, at + reportLength);
      const report: PresenceReport = {
        sequence: ++this.#sequence,
        ...(part.length > 0 && {
          added: part.filter((one) => this.#streams.has(one)),
          removed: part.filter((one) => !this.#streams.has(one)),
        }),
        ...(isWhole && { isFirst: at === 0, isLast: at + reportLength >= followers.length }),
      };
      // If this fails, the next report shows the gap.
      orElse(undefined, () => bus.publish(subjects.presence(this.#plural, this.#id), encode(report)));
    }
  }
}
