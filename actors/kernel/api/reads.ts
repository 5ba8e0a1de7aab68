// What the door reads: single objects from the stream's leader, lists and watches from this process's view once that
// has seen all that was stored when they were asked for. While nobody can say what is newest, as when NATS chooses
// another leader, reads go on with what this host has seen, and say so: an old answer is always marked, and that one
// object is not there is never told from memory alone. Once the store says what is newest, a host that is behind it
// catches up before it answers: else lists would go back in time from one host to the next.

import { HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Bucket, Entry, Headers, Message, Timer } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { type BucketReader, EventReader } from '../events/event-reader.ts';
import type { VerbHost } from '../registry/definition.ts';
import { Snapshot } from '../store/history.ts';
import { decodeRecord, objectRevisionOf, presentRecord } from '../store/record.ts';
import type { View } from '../store/view.ts';
import type { Criteria } from './listing.ts';
import { Pager, pageBytes, positionOf } from './paging.ts';
import type { Options } from './requests.ts';
import { notFound } from './verbs.ts';
import { streamWatch } from './watching.ts';

export interface Reply {
  readonly value: unknown;
  /** Sent instead of `value`. */
  readonly data?: Uint8Array;
  readonly headers?: Headers;
}

const DEPOSED_FIRST_MS = 25;
/** Even a store that has been silent is given so long: it may be back. */
const LEAST_PATIENCE_MS = 100;

export class Reads {
  private readonly host: VerbHost;
  private readonly events: EventReader;
  private readonly pager = new Pager();
  /** Questions to the store that are under way, and since when it has answered none: others need not find out anew. */
  private asked = 0;
  private silentSince: number | undefined;

  constructor(host: VerbHost, events: Bucket) {
    this.host = host;
    this.events = new EventReader(events, host.world, host.limits);
  }

  close(): void {
    this.events.close();
  }

  async get(id: ActorId, options: Options): Promise<Reply> {
    const bucket = this.bucketOf(id.plural);
    const key = keyOf(id);
    const revision = Number(options.resourceVersion ?? 0);
    const asked = revision > 0 ? bucket.getRevision(key, revision) : this.newest(id, bucket);
    const found = await this.inTime(asked);
    if (found.late) return this.remembered(id, revision, found.late);
    const entry = found.value;
    if (!entry && revision > 0) {
      // Later commits of actor state may have displaced the entry of the object's current version.
      const value = await this.object(id);
      if (value.metadata.resourceVersion === String(revision)) return { value };
    }
    if (!entry || entry.operation === 'delete') throw notFound(id);
    return { value: presentRecord(decodeRecord(entry.value, key), entry.revision) };
  }

  /**
   * A leader that stood still answers from what it had, for as long as it has not heard that there is another: a tenth
   * of a second, seldom more. Where this host has seen a newer value, it is asked again.
   */
  private async newest(id: ActorId, bucket: BucketReader): Promise<Entry | undefined> {
    const { world, limits, view } = this.host;
    const key = keyOf(id);
    const until = world.clock.monotonic() + limits.newestMs;
    for (let pauseMs = DEPOSED_FIRST_MS; ; pauseMs *= 2) {
      const entry = await bucket.get(key);
      const seen = view.get(key)?.revision ?? 0;
      if ((entry?.revision ?? 0) >= seen) return entry;
      if (world.clock.monotonic() + pauseMs > until) throw LATE;
      await world.clock.sleep(pauseMs);
    }
  }

  /** The object itself. */
  async object(id: ActorId): Promise<KubeObject> {
    return (await this.get(id, {})).value as KubeObject;
  }

  /** One page. Errors: `GONE` for an expired snapshot, `TIMEOUT` for a resource version in the future. */
  async list(kind: Kind, criteria: Criteria, options: Options): Promise<Reply> {
    const { bus, clock } = this.host.world;
    const position = positionOf(options.continue, kind.plural);
    const version = Number(options.resourceVersion ?? 0);
    const isExact = options.resourceVersionMatch === 'Exact';
    if (position && (version > 0 || options.resourceVersionMatch)) {
      throw new TroupeError(
        'BAD_REQUEST',
        'resourceVersion and resourceVersionMatch cannot be set with continue',
      );
    }
    if (isExact && version === 0) {
      throw new TroupeError('BAD_REQUEST', 'resourceVersionMatch "Exact" needs a resourceVersion above 0');
    }
    const exact = isExact ? version : position?.revision;
    const least = exact ?? version;
    const { view, late } = await this.caughtUp(kind, least);
    if (view.revision < least) throw late ?? tooLarge(position ? 'GONE' : 'TIMEOUT', least, view);
    const value = this.pager.page(new Snapshot(view, kind, exact ?? view.revision, clock.monotonic()), {
      criteria,
      after: position?.after,
      limit: Number(options.limit ?? 0),
      // Conversion can enlarge the objects.
      maxBytes: pageBytes(bus) / (kind.convertAll ? 2 : 1),
    });
    return late ? { value, headers: aged(view.revision) } : { value };
  }

  /** Ends with the client, or with `signal`. */
  async watch(kind: Kind, criteria: Criteria, options: Options, given: Sent): Promise<void> {
    const { bus, clock, random } = this.host.world;
    if (options.resourceVersionMatch === 'Exact') {
      throw new TroupeError('BAD_REQUEST', 'resourceVersionMatch "Exact" is not supported for a watch');
    }
    const version = Number(options.resourceVersion ?? 0);
    const { view, late } = await this.caughtUp(kind, version);
    // The store never issued this revision, as after a restore. Waiting for it would skip the changes until then.
    if (view.revision < version) throw late ?? tooLarge('GONE', version, view);
    const isInitial = options.sendInitialEvents ?? version === 0;
    const from = isInitial ? 'objects' : version || 'now';
    const timeoutMs = Number(options.timeoutSeconds ?? 0) * 1_000 || Number.POSITIVE_INFINITY;
    await streamWatch({ kind, view, criteria, ...given, id: random.uuid(), from, timeoutMs, bus, clock });
  }

  private bucketOf(plural: string): BucketReader {
    return plural === 'events' ? this.events : this.host.bucket;
  }

  /** The view once it has all that is stored, after a short wait for `least`. `late`: why it may be out of date. */
  async caughtUp(kind: Kind, least: number): Promise<{ view: View; late?: TroupeError }> {
    const isEvents = kind.plural === 'events';
    const view = isEvents ? await this.events.view() : this.host.view;
    const newest = await this.inTime(this.bucketOf(kind.plural).lastRevision());
    if (newest.late) return { view, late: newest.late };
    const checkOpen = async () => {
      if (view !== (await this.events.startedView))
        throw new TroupeError('UNAVAILABLE', 'Events are being reloaded');
    };
    if (isEvents) await checkOpen();
    await view.reach(newest.value);
    if (view.revision < least) await view.reach(least, this.host.limits.futureRevisionMs).catch(() => {});
    if (isEvents) await checkOpen();
    return { view };
  }

  /** What the store answers; late when it does not answer soon and this host has been listening all along. */
  private async inTime<T>(answer: Promise<T>): Promise<Answered<T>> {
    const { world, limits } = this.host;
    const patienceMs = Math.max(LEAST_PATIENCE_MS, limits.newestMs - this.silentMs(answer));
    const found = answer.then((value) => ({ value }) as Answered<T>);
    let timer: Timer | undefined;
    const late = async (): Promise<Answered<T>> => {
      await new Promise<void>((resolve) => {
        timer = world.clock.after(patienceMs, resolve);
      });
      // What is busy is not away: with this the server has sent all it had to say.
      await world.bus.flush();
      // Deposed or paused, this host may have missed anything.
      return this.host.isHeard ? { late: LATE } : found;
    };
    try {
      return await Promise.race([found, late()]);
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT') || !this.host.isHeard) throw error;
      return { late: error };
    } finally {
      timer?.cancel();
      found.catch(() => {});
    }
  }

  /** How long the store has been silent when this is asked. */
  private silentMs(answer: Promise<unknown>): number {
    const now = this.host.world.clock.monotonic();
    this.asked += 1;
    this.silentSince ??= now;
    const over = (isAnswered: boolean) => {
      this.asked -= 1;
      if (isAnswered || this.asked === 0) this.silentSince = undefined;
    };
    answer.then(
      () => over(true),
      (error: unknown) => over(!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')),
    );
    return now - this.silentSince;
  }

  /** The object as this host has seen it; `why` when it has not. */
  private async remembered(id: ActorId, revision: number, why: TroupeError): Promise<Reply> {
    const view = id.plural === 'events' ? await this.events.startedView : this.host.view;
    const seen = view?.get(keyOf(id));
    if (!view || !seen || (revision > 0 && objectRevisionOf(seen) !== revision)) throw why;
    const value = presentRecord(seen.record, seen.revision);
    return revision > 0 ? { value } : { value, headers: aged(view.revision) };
  }
}

/** Where a watch came from and what ends it. */
interface Sent {
  readonly message: Message;
  readonly signal: AbortSignal;
}

type Answered<T> = { readonly value: T; readonly late?: undefined } | { readonly late: TroupeError };

const LATE = new TroupeError('UNAVAILABLE', 'the store is not responding');

function aged(revision: number): Headers {
  const text = `the store is not responding: serving cached data at resource version ${revision}`;
  return { [HEADER.warning]: JSON.stringify([text]) };
}

/** client-go recognises the cause and lists again without a resource version. */
function tooLarge(code: 'GONE' | 'TIMEOUT', revision: number, view: View): TroupeError {
  const message = 'Too large resource version';
  const details = { causes: [{ reason: 'ResourceVersionTooLarge', message, field: '' }] };
  return new TroupeError(code, `${message}: ${revision}, current: ${view.revision}`, { details });
}
