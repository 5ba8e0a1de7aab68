// Historical reads, served from the store's retained entries: get and list with `asOf`, and `history`. With the
// `start` of the reader's namespace, the objects of a former namespace never existed.
import { type ObjectHistory, type Point, parsePoint } from '../../../messaging/history.ts';
import { type ActorId, keyOf, toToken } from '../../../messaging/identity.ts';
import type { Entry } from '../../../messaging/ports.ts';
import type { Options } from '../../../messaging/verb-options.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { inVersion, type Kind, listKindOf } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { type ActorRecord, isErasure, recordIn, throwNoLeader } from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { presentRecord } from '../definition/stored-objects.ts';
import { changesOf, isOutcomeOnly } from '../history/changes.ts';
import { withVisibleParties } from '../history/committed-calls.ts';
import { isFormerDeletion } from '../history/namespace-start.ts';
import { indexAt, type PastIndex } from '../history/past-index.ts';
import { type Stamp, scan, tooOldError } from '../history/window.ts';
import { ITEM_BYTES } from './list-items.ts';
import { type ListCriteria, matchesCriteria } from './listing.ts';
import { encodeContinueToken, pageBytes, parseContinueToken } from './paging.ts';

/** Marks the continue token of a list with `asOf`. Other tokens have no dot. */
const TOKEN_PREFIX = 'past.';
const MAX_SCANS = 4;
/** The maximum number of objects that one page examines, because each may need a request to the store. */
const PAGE_OBJECTS = 500;
/** Tolerance for a client whose clock is ahead of the host's. */
const SKEW_MS = 5_000;

export function isPastRead(verb: string, options: Options): boolean {
  return verb === 'history' || options.asOf !== undefined || isPastToken(options.continue);
}

function isPastToken(token: unknown): token is string {
  return typeof token === 'string' && token.startsWith(TOKEN_PREFIX);
}

export class PastReads {
  private readonly host: VerbHost;
  /** Scans in progress. A client retries a slow request, and the retries share one scan. */
  private readonly scans = new Map<string, Promise<PastIndex>>();
  /** The index of the last unfinished list, for its next page. */
  private paged: { readonly scope: string; readonly index: PastIndex } | undefined;

  constructor(host: VerbHost) {
    this.host = host;
  }

  /** Errors: `NOT_FOUND` if the object did not exist then, `GONE`, `BAD_REQUEST`. */
  async get(kind: Kind, id: ActorId, options: Options, start?: Stamp): Promise<KubeObject> {
    checkRequest(kind, options);
    const point = await this.pointOf(options.asOf);
    const entries = await this.versionsFrom(keyOf(id), point);
    const [version] = (await indexAt(this.host, entries, point, !!kind.confidential, start)).versions;
    const record = version && (await this.load(kind, version, point));
    if (!record) throw notFound(id);
    return record.object;
  }

  /** Returns one page. Errors: `GONE`, `BAD_REQUEST`, `TOO_MANY_REQUESTS`. */
  async list(kind: Kind, criteria: ListCriteria, options: Options, start?: Stamp): Promise<unknown> {
    checkRequest(kind, options);
    const token = options.continue;
    if (token && !isPastToken(token)) {
      throw new TroupeError('BAD_REQUEST', 'continue: Invalid value: it is not from a list with asOf');
    }
    const position = parseContinueToken(isPastToken(token) && token.slice(TOKEN_PREFIX.length), kind.plural);
    const point = await this.pointOf(position?.revision ?? options.asOf);
    const filter = `${kind.plural}.${criteria.namespace ? toToken(criteria.namespace) : '*'}.*`;
    const scope = `${filter} ${start?.revision}`;
    const cached = this.paged?.scope === scope ? this.paged.index : undefined;
    const index =
      cached && cached.revision === position?.revision
        ? cached
        : await this.index(kind, filter, point, start);
    const remaining = index.versions.filter(({ key }) => key > (position?.after ?? ''));
    const limit = Number(options.limit) || PAGE_OBJECTS;
    const items: KubeObject[] = [];
    let freeBytes = pageBytes(this.host.world.bus);
    let next = 0;
    for (; next < Math.min(remaining.length, PAGE_OBJECTS) && items.length < limit; next += 1) {
      const record = await this.load(kind, remaining[next]!, point);
      if (!record || !matchesCriteria(record, criteria)) continue;
      const { object } = record;
      freeBytes -= Buffer.byteLength(JSON.stringify(object)) + ITEM_BYTES;
      if (freeBytes < 0 && items.length > 0) break;
      items.push(object);
    }
    const more = next < remaining.length && {
      continue: TOKEN_PREFIX + encodeContinueToken(remaining[next - 1]!.key, index.revision),
    };
    this.paged = more ? { scope, index } : undefined;
    const metadata = { resourceVersion: String(index.revision), ...more };
    return { kind: listKindOf(kind), apiVersion: kind.apiVersion, metadata, items };
  }

  /**
   * `shown` hides the senders that the user may not see. Errors: `NOT_FOUND` if nothing is retained; `GONE` if changes
   * after `since` are missing.
   */
  async history(
    kind: Kind,
    id: ActorId,
    options: Options,
    shown: (sender: string) => string,
    start?: Stamp,
  ): Promise<ObjectHistory> {
    checkRequest(kind, options);
    const { bucket, world } = this.host;
    const since = options.since === undefined ? undefined : await this.pointOf(options.since);
    // Confirms the leader, as `pointOf` does.
    if (!since) await bucket.lastRevision().catch(throwNoLeader);
    const stored = await this.versionsFrom(keyOf(id), since);
    if (since) await indexAt(this.host, stored, since, false, start);
    const isHidden = (entry: Entry) => isErasure(entry) || isFormerDeletion(entry, start);
    const retained = stored.slice(stored.findLastIndex(isHidden) + 1);
    const entries = retained.filter((entry) => !isOutcomeOnly(entry));
    // A version that only stores an outcome can outlast the last change of its object.
    if (entries.length === 0 && retained[0]?.operation === 'put') entries.push(retained[0]);
    if (entries.length === 0) throw notFound(id);
    const diffBytes = kind.confidential ? 0 : pageBytes(world.bus) / 2;
    const changes = (await changesOf(bucket, entries, diffBytes, this.host.registry.get(id.plural))).filter(
      (_, at) => !since || entries[at]![since.by] > since.value,
    );
    const complete = since !== undefined || changes[0]!.type === 'ADDED';
    const visible = changes.map(({ cause, ...change }) => ({
      ...change,
      cause: { ...cause, from: cause.from && shown(cause.from) },
      ...(change.call && { call: withVisibleParties(change.call, shown) }),
    }));
    return { apiVersion: 'troupe.dev/v1', kind: 'History', complete, changes: visible };
  }

  /** Omits the earlier versions if the point is the revision of one, as for a reader that continues. */
  private async versionsFrom(key: string, point: Point | undefined): Promise<Entry[]> {
    const { bucket } = this.host;
    const first = point?.by === 'revision' ? await bucket.getRevision(key, point.value) : undefined;
    return bucket.history(key, first?.operation === 'put' ? first.revision : undefined);
  }

  private async pointOf(given: unknown): Promise<Point> {
    const { bucket, world } = this.host;
    const point = parsePoint(given);
    if (!point) throw new TroupeError('BAD_REQUEST', 'the request names no valid revision or time');
    const last = await bucket.lastRevision().catch(throwNoLeader);
    if (point.value <= (point.by === 'revision' ? last : world.clock.now() + SKEW_MS)) return point;
    throw new TroupeError('BAD_REQUEST', `${given} is in the future: the current revision is ${last}`);
  }

  private index(kind: Kind, filter: string, point: Point, start: Stamp | undefined): Promise<PastIndex> {
    const { host, scans } = this;
    const id = `${filter} ${point.by} ${point.value} ${start?.revision}`;
    if (!scans.has(id)) {
      if (scans.size >= MAX_SCANS) {
        throw new TroupeError(
          'TOO_MANY_REQUESTS',
          `the host is serving ${MAX_SCANS} lists with asOf; try again later`,
        );
      }
      const index = indexAt(host, scan(host, { filter }), point, !!kind.confidential, start);
      scans.set(
        id,
        index.finally(() => scans.delete(id)),
      );
    }
    return scans.get(id)!;
  }

  /** Reading the entry again also proves that none of its successors was removed during the scan. */
  private async load(
    kind: Kind,
    { key, revision }: PastIndex['versions'][number],
    point: Point,
  ): Promise<ActorRecord | undefined> {
    const { bucket, view } = this.host;
    const presented = (record: ActorRecord) => ({
      ...record,
      object: inVersion(presentRecord(record, revision), kind),
    });
    const current = view.get(key);
    if (current?.revision === revision) {
      const { record } = current;
      current.compact();
      return presented(record);
    }
    const entry = await (kind.confidential ? bucket.get(key) : bucket.getRevision(key, revision));
    if (entry?.revision !== revision) {
      const history = await bucket.history(key);
      if (history.some(isErasure)) return undefined;
      // Usually throws, with the exact oldest revision.
      await indexAt(this.host, history, point, !!kind.confidential);
      throw tooOldError(
        point,
        { revision: view.revision, createdAt: this.host.world.clock.now() },
        `${key} was removed`,
      );
    }
    const record = recordIn(entry);
    return record && presented(record);
  }
}

function checkRequest({ plural }: Kind, { resourceVersion, resourceVersionMatch }: Options): void {
  if (plural === 'events') throw new TroupeError('BAD_REQUEST', 'events have no history');
  if (resourceVersion || resourceVersionMatch) {
    throw new TroupeError('BAD_REQUEST', 'resourceVersion and resourceVersionMatch cannot be set with asOf');
  }
}
