// Serves get, list and watch. A read sees every write that was acknowledged before it, or fails. A get reads from a
// confirmed stream leader. Lists, watches and some gets read the view after it has caught up with that leader.
// The exception is `resourceVersion=0`: while the store is unavailable, a recently confirmed view answers it, with a
// warning.
// A user's kind that is too large for the view is listed from the store, and loaded for as long as it is watched.

import { AFTER_LIST, type BatchForm } from '../../../messaging/batch-form.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { type ActorId, isCustomPlural, isUnboundedPlural, keyOf } from '../../../messaging/identity.ts';
import type { Bucket, Entry, Headers, Message } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { asServed } from '../../../schemas/kind.ts';
import type { ObjectOfPlural } from '../../../schemas/kind-types.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { decodeRecord, succeedsWithin, throwNoLeader, type View, ViewEntry } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { presentRecord } from '../definition/stored-objects.ts';
import { type BucketReader, EventReader } from '../events/event-reader.ts';
import { restoreOldValues } from '../history/old-values.ts';
import { recentChanges, Snapshot } from '../history/view-history.ts';
import type { Stamp } from '../history/window.ts';
import type { Show } from '../upgrades/shown-records.ts';
import { truncateWarnings } from '../verbs/result-headers.ts';
import type { FactFeed } from './fact-feed.ts';
import { type ListCriteria, selectedKey } from './listing.ts';
import { Pager, pageBytes, parseContinueToken } from './paging.ts';
import type { GatedRequest } from './request-gate.ts';
import { type AddressedRequest, allowsStale, type Options } from './requests.ts';
import { isStorePosition, pageFromStore } from './store-list.ts';
import { storedJson } from './stored-object.ts';
import type { CurrentRead } from './upgraded-reads.ts';
import type { WatchOutput } from './watch-output.ts';
import { streamWatch } from './watching.ts';

export interface ApiReply {
  readonly value: unknown;
  /** Sent instead of `value`. */
  readonly data?: Uint8Array;
  readonly headers?: Headers;
}

const FIRST_REREAD_MS = 25;
/** For a record of this size, the store's last revision is cheaper to read than the record. */
const VIEW_READ_BYTES = 8 * 1024;
/** A get waits this long for the view to catch up, and then reads the store. */
const VIEW_WAIT_MS = 50;

export class ReadHandler {
  private readonly host: VerbHost;
  private readonly events: EventReader;
  private readonly pager = new Pager();
  private encodedGets = 0;

  constructor(host: VerbHost, events: Bucket) {
    this.host = host;
    this.events = new EventReader(events, host.world, host.limits);
  }

  close(): void {
    this.events.close();
  }

  /** With `start`, it finds no Event from before it, and of the earlier revisions only the current one. */
  async get(
    id: ActorId,
    options: Options,
    show: Show = (record) => record,
    start?: Stamp,
  ): Promise<ApiReply> {
    const bucket = this.bucketOf(id.plural);
    const key = keyOf(id);
    const revision = Number(options.resourceVersion ?? 0);
    const isHidden = (entry: Stamp) =>
      start !== undefined &&
      (id.plural === 'events'
        ? entry.createdAt < start.createdAt
        : revision > 0 && revision < start.revision);
    if (allowsStale(options)) {
      const { view, headers } = await this.viewFor(id.plural, 0, true);
      // This read need not wait for the load, which lets later ones succeed without the store.
      view.idle.loadIfSmall(id.plural).catch(() => {});
      const seen = view.get(key);
      if (seen && !isHidden(seen)) return { value: presentRecord(show(seen.record), seen.revision), headers };
      if (view.idle.isWhole(id.plural)) throw notFound(id);
    }
    const read =
      revision > 0
        ? bucket.lastRevision().then(() => bucket.getRevision(key, revision))
        : this.readLatest(id, bucket);
    const stored = await read.catch(throwNoLeader);
    const entry = stored && isHidden(stored) ? undefined : stored;
    if (!entry && revision > 0) {
      // Later commits of actor state may have pushed the entry of the object's current version out of the history.
      const value = (await this.get(id, {}, undefined, start)).value as KubeObject;
      if (value.metadata.resourceVersion === String(revision)) return { value };
    }
    if (!entry || entry.operation === 'delete') throw notFound(id);
    return { value: presentRecord(show(decodeRecord(entry.value, key)), entry.revision) };
  }

  /** Like {@link get} for the current version, but as a batch if the JSON can be cut out of the record. */
  async getEncoded(id: ActorId, kind: Kind): Promise<ApiReply> {
    this.encodedGets += 1;
    try {
      const entry = await this.currentEntry(id);
      const parts = storedJson(entry, kind, {});
      const data = parts && Buffer.concat(parts);
      // Implied `managedFields` can make an object too large for a message.
      const reply =
        data && data.length <= this.host.world.bus.maxPayloadBytes / 2
          ? { value: undefined, data, headers: { [HEADER.batch]: String(entry.objectRevision) } }
          : { value: asServed(presentRecord(entry.record, entry.revision), kind) };
      entry.compact();
      return reply;
    } finally {
      this.encodedGets -= 1;
    }
  }

  /** A large record comes from a confirmed view, and so do those of concurrent gets, which share the confirmation. */
  private async currentEntry(id: ActorId): Promise<ViewEntry> {
    const { view, bucket } = this.host;
    const key = keyOf(id);
    const seen = view.isSynced && view.follows(id.plural) ? view.get(key) : undefined;
    if (seen && (seen.sizeBytes >= VIEW_READ_BYTES || this.encodedGets > 1)) {
      const last = await bucket.lastRevision().catch(throwNoLeader);
      await view.reach(last, VIEW_WAIT_MS).catch(() => {});
      const confirmed = view.isSynced && view.revision >= last && view.get(key);
      if (confirmed) return confirmed;
    }
    const stored = await this.readLatest(id, bucket).catch(throwNoLeader);
    if (!stored || stored.operation === 'delete') throw notFound(id);
    return seen?.revision === stored.revision ? seen : new ViewEntry(stored, decodeRecord(stored.value, key));
  }

  /** Reads the latest entry. A former leader can reply first, so the read is retried if the view has a newer value. */
  private async readLatest(id: ActorId, bucket: BucketReader): Promise<Entry | undefined> {
    const { world, limits, view } = this.host;
    const key = keyOf(id);
    const until = world.clock.monotonic() + limits.staleReadAfterMs;
    // Not retry(): a stale entry is not an error, and no read may start after the deadline.
    for (let pauseMs = FIRST_REREAD_MS; ; pauseMs *= 2) {
      const entry = await bucket.get(key, { confirmed: true });
      const seen = view.get(key)?.revision ?? 0;
      if ((entry?.revision ?? 0) >= seen) return entry;
      if (world.clock.monotonic() + pauseMs > until) throw STORE_UNAVAILABLE;
      await world.clock.sleep(pauseMs);
    }
  }

  /** Gets the current object. */
  async object<Plural extends string>(id: ActorId<Plural>): Promise<ObjectOfPlural<Plural>> {
    return (await this.get(id, {})).value as ObjectOfPlural<Plural>;
  }

  /** With a UID, the object comes from the view if that has it, and one that has replaced it is `NOT_FOUND`. */
  async objectWithUid(id: ActorId, uid: string | undefined): Promise<KubeObject> {
    const { view } = this.host;
    const entry = uid !== undefined && view.isSynced ? view.get(keyOf(id)) : undefined;
    const seen = entry && (presentRecord(entry.record, entry.revision) as KubeObject);
    if (seen && seen.metadata.uid === uid) return seen;
    const object = (await this.get(id, {})).value as KubeObject;
    if (uid !== undefined && object.metadata.uid !== uid) throw notFound(id);
    return object;
  }

  /** Returns one page. Errors: `GONE` for an expired snapshot, `TIMEOUT` for a resource version in the future. */
  async list(
    kind: Kind,
    criteria: ListCriteria,
    options: Options,
    form: BatchForm | undefined,
    { startPage, pace }: Pick<GatedRequest, 'startPage' | 'pace'>,
  ): Promise<ApiReply> {
    const { bus, clock } = this.host.world;
    const position = parseContinueToken(options.continue, kind.plural);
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
    const minRevision = exact ?? version;
    // Later pages use the snapshot of the first page, regardless of newer writes.
    const started = position?.revision === undefined ? undefined : await this.startedView(kind.plural, exact);
    const { view, headers } =
      started?.isSynced && started.revision >= minRevision
        ? { view: started, headers: undefined }
        : await this.viewFor(kind.plural, minRevision, !position && allowsStale(options), exact);
    if (view.revision < minRevision)
      throw revisionTooLargeError(position ? 'GONE' : 'TIMEOUT', minRevision, view);
    if (!view.idle.isWhole(kind.plural) && !position && !selectedKey(kind, criteria))
      await view.idle.loadIfSmall(kind.plural);
    const source = { bucket: this.host.bucket, world: this.host.world, view };
    const turn = startPage();
    if (turn) await turn;
    if (turn && !view.isSynced) throw new TroupeError('UNAVAILABLE', 'the host is reloading the store');
    const revision = exact ?? view.revision;
    const request = {
      criteria,
      form,
      pace,
      after: position?.after,
      nowMs: clock.monotonic(),
      limit: Number(options.limit ?? 0),
      // Conversion can enlarge the objects.
      maxBytes: pageBytes(bus) / (kind.convertAll ? 2 : 1),
    };
    const isLarge = view.idle.summaryIfLarge(kind.plural) !== undefined;
    if (position ? isStorePosition(position.after) && isUnboundedPlural(kind.plural) : isLarge)
      return { value: await pageFromStore(source, kind, revision, request) };
    // A list that began in key order also ends in it.
    if (isLarge) await view.idle.load(kind.plural);
    const changes = recentChanges(view, kind, revision);
    if (changes.some(({ lacksBefore }) => lacksBefore)) await restoreOldValues(source, changes);
    if (!view.idle.isWhole(kind.plural))
      throw new TroupeError('UNAVAILABLE', `${kind.plural} have left the view`);
    return {
      value: await this.pager.page(new Snapshot(view, kind, revision, clock.monotonic()), request),
      headers,
    };
  }

  /** Streams until the client disconnects or `signal` aborts. */
  async watch(kind: Kind, criteria: ListCriteria, options: Options, given: WatchOrigin): Promise<void> {
    const { bus, clock, random } = this.host.world;
    const timeoutMs = Number(options.timeoutSeconds ?? 0) * 1_000 || Number.POSITIVE_INFINITY;
    const request = { kind, criteria, ...given, timeoutMs, bus, clock, subjects: this.host.subjects };
    if (given.facts) return streamWatch({ ...request, view: this.host.view, id: random.uuid(), from: 'now' });
    if (options.resourceVersionMatch === 'Exact') {
      throw new TroupeError('BAD_REQUEST', 'resourceVersionMatch "Exact" is not supported for a watch');
    }
    const version = Number(options.resourceVersion ?? 0);
    const isInitial = options.sendInitialEvents ?? version === 0;
    const view =
      (given.message.headers[HEADER.batch] === AFTER_LIST && (await this.viewAt(kind.plural, version))) ||
      (await this.viewFor(kind.plural, version, allowsStale(options), isInitial ? 0 : version)).view;
    // The store never issued this revision, as after a restore. Waiting for it would skip the changes until then.
    if (view.revision < version) throw revisionTooLargeError('GONE', version, view);
    const from = isInitial ? 'objects' : version || 'now';
    const key = selectedKey(kind, criteria);
    const kept = key
      ? view.idle.keepKey(key)
      : { loaded: undefined, stopKeeping: view.idle.keep(kind.plural) };
    try {
      await (kept.loaded ?? view.idle.load(kind.plural));
      if (typeof from === 'number' && view.isSynced) {
        const changes = recentChanges(view, kind, from).filter(
          (change) => change.key === (key ?? change.key),
        );
        await restoreOldValues({ bucket: this.host.bucket, view }, changes);
      }
      await streamWatch({ ...request, view, id: random.uuid(), from });
    } finally {
      kept.stopKeeping();
    }
  }

  private bucketOf(plural: string): BucketReader {
    return plural === 'events' ? this.events : this.host.bucket;
  }

  private async startedView(plural: string, since?: number): Promise<View | undefined> {
    return plural === 'events' ? this.events.startedView : this.host.view.ofKind(plural, since);
  }

  /** The view, if it has reached the revision and could keep a watch open. */
  private async viewAt(plural: string, revision: number): Promise<View | undefined> {
    const view = await this.startedView(plural, revision);
    return view?.isSynced && view.freshness.isRecent && view.revision >= revision ? view : undefined;
  }

  /**
   * Returns the view after it has caught up with the store, and waits briefly for `minRevision`. If the store does not
   * respond within `staleReadAfterMs`, a view that is fully loaded and recently confirmed may be returned instead,
   * with a warning in `headers`. The caller needs the changes after `since`.
   */
  private async viewFor(
    plural: string,
    minRevision: number,
    mayBeStale: boolean,
    since?: number,
  ): Promise<ConfirmedView> {
    const opening = plural === 'events' ? this.events.view() : this.host.view.ofKind(plural, since);
    const view = opening instanceof Promise ? await opening : opening;
    const confirmed = view.freshness.confirm();
    const { world, limits } = this.host;
    const isLate = mayBeStale && !(await succeedsWithin(world.clock, limits.staleReadAfterMs, confirmed));
    if (isLate && view.isSynced && view.freshness.isRecent)
      return { view, headers: staleWarningHeaders(view.revision) };
    await confirmed;
    if (view.revision < minRevision) await view.reach(minRevision, limits.futureRevisionMs).catch(() => {});
    const isReplaced = plural === 'events' && view !== (await this.events.startedView);
    if (isReplaced) throw new TroupeError('UNAVAILABLE', 'Events are being reloaded');
    return { view };
  }
}

/** True for a gateway's get of a stored object's current version. */
export function isEncodedGet({ kind, message, options }: AddressedRequest): boolean {
  const isAsStored = kind.plural !== 'events' && !kind.convertAll;
  return HEADER.batch in message.headers && options.resourceVersion === undefined && isAsStored;
}

interface ConfirmedView {
  readonly view: View;
  readonly headers?: Headers;
}

/** The request that opened a watch, its output, and the signal that stops it. */
interface WatchOrigin {
  readonly output: WatchOutput;
  readonly message: Message;
  readonly signal: AbortSignal;
  readonly read: CurrentRead | undefined;
  readonly facts?: FactFeed;
}

const STORE_UNAVAILABLE = new TroupeError('UNAVAILABLE', 'the store is not responding');

/** As in Kubernetes, reading a deprecated version of a custom resource returns its warning. */
export function withDeprecationWarning(reply: ApiReply, { plural, warning }: Kind): ApiReply {
  return isCustomPlural(plural) ? withWarning(reply, warning) : reply;
}

export function withWarning(reply: ApiReply, warning: string | undefined): ApiReply {
  if (warning === undefined) return reply;
  const others: string[] = JSON.parse(reply.headers?.[HEADER.warning] ?? '[]');
  return {
    ...reply,
    headers: { ...reply.headers, [HEADER.warning]: JSON.stringify(truncateWarnings([...others, warning])) },
  };
}

function staleWarningHeaders(revision: number): Headers {
  const text = `the store is not responding: serving cached data at resource version ${revision}`;
  return { [HEADER.warning]: JSON.stringify([text]) };
}

/** client-go recognises the cause and lists again without a resource version. */
function revisionTooLargeError(code: 'GONE' | 'TIMEOUT', revision: number, view: View): TroupeError {
  const message = 'Too large resource version';
  const details = { causes: [{ reason: 'ResourceVersionTooLarge', message, field: '' }] };
  return new TroupeError(code, `${message}: ${revision}, current: ${view.revision}`, { details });
}
