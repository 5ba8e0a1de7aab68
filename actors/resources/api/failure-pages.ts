// Serves the `failures` verb: the failed actors of a kind, or the dead letters, in pages.
//
// Unlike a list, it is not a snapshot, so it can continue at any later time. Its pages are in the order of the keys. It
// therefore has each failure at most once, and has every actor that is failed from its first page to its last.
// The index names the candidates, and each one's record decides. A host keeps the next candidates between pages.

import type { FailedWork, FailureList } from '../../../messaging/failure-list.ts';
import { fromToken, idOfKey, toToken } from '../../../messaging/identity.ts';
import {
  EDITED,
  type FailureCause,
  failureOfActor,
  failureOfDeadLetter,
  isFailedWork,
  kindOfDeadLetter,
  OVERDUE_MS,
  overdueFailure,
  unservedFailure,
} from '../../../schemas/custom/failures.ts';
import { workName } from '../../../schemas/custom/work-names.ts';
import { type DeadLetter, deadLetterKind } from '../../../schemas/dead-letter.ts';
import { orElse, TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import { timestamp } from '../../../schemas/time.ts';
import { needsActivation, timerEventType } from '../../machines/index.ts';
import {
  type ActorRecord,
  hasHost,
  readEntries,
  recordIn,
  STUCK_TERM,
  succeedsWithin,
  throwNoLeader,
  untilCurrent,
  WAKE_TERM,
  wakeTerms,
} from '../../runtime/index.ts';
import type { VerbHost } from '../definition/definition.ts';
import { receiverOf } from '../operations/letter-receiver.ts';
import { failureOfRefusal, type RefusedChange, readRefusals } from '../operations/refused-changes.ts';
import { inNamespace } from './listing.ts';
import { pageBytes, SNAPSHOT_MS } from './paging.ts';
import type { Options } from './requests.ts';

/** `keyBytes` bounds the candidates of one search, and `keptBytes` those of all listings. */
export const FAILURE_LIMITS = { keyBytes: 8 * 2 ** 20, keptBytes: 32 * 2 ** 20, pageKeys: 1_024 };
const MAX_KEPT = 256;
const PARALLEL_READS = 64;
/** A page ends after this long, even if it is empty, so that the client does not repeat its request. */
const PAGE_MS = 1_000;

interface Collection {
  readonly kind: Kind;
  readonly namespace: string;
}

/** The candidates after a key. */
interface Search {
  readonly after: string;
  readonly untilMs: number;
  readonly keys: FirstKeys;
  readonly done: Promise<void>;
}

type Found = { readonly work: FailedWork; readonly cause: FailureCause };

export class FailurePages {
  private readonly host: VerbHost;
  /** By listing, the oldest first. */
  private readonly searches = new Map<string, Search>();

  constructor(host: VerbHost) {
    this.host = host;
  }

  /** Errors: `BAD_REQUEST`, `UNSUPPORTED`, `UNAVAILABLE`. */
  async page(kind: Kind, namespace: string, options: Options): Promise<FailureList> {
    const { world, subjects } = this.host;
    const isLetters = kind.plural === deadLetterKind.plural;
    if (!isLetters && !kind.isSelectableByState)
      throw new TroupeError('UNSUPPORTED', `${kind.singular} is not a kind from defineKind`);
    const { listing = world.random.token(8), after = '' } = parseToken(options.continue, kind);
    const id = `${kind.plural} ${namespace} ${listing}`;
    const search = this.search(id, { kind, namespace }, after);
    const page = new Page(pageBytes(world.bus), options);
    const continued = (key: string) => Buffer.from(`${listing} ${kind.plural} ${key}`).toString('base64url');
    const isReady = search.done.catch(() => {});
    if (!(await succeedsWithin(world.clock, PAGE_MS, isReady))) return page.reply(continued(after));
    try {
      await search.done;
      const isUnserved = !isLetters && !(await hasHost(world.bus, subjects, kind.plural));
      const keys = search.keys.after(after, FAILURE_LIMITS.pageKeys);
      const last = (await this.fill(page, kind, keys, isUnserved)) ?? after;
      const hasMore = search.keys.after(last, 1).length > 0;
      if (!hasMore) this.searches.delete(id);
      return page.reply(hasMore || search.keys.isPartial ? continued(last) : undefined);
    } catch (error) {
      this.searches.delete(id);
      return throwNoLeader(error);
    }
  }

  /** Resolves to the last key that the page covers. */
  private async fill(
    page: Page,
    kind: Kind,
    keys: readonly string[],
    isUnserved: boolean,
  ): Promise<string | undefined> {
    const { bucket, world } = this.host;
    const untilMs = world.clock.monotonic() + PAGE_MS;
    let last: string | undefined;
    // Confirms the leader for the reads below.
    if (keys.length > 0) await bucket.lastRevision();
    const hasActors = keys.length > 0 && kind.isSelectableByState;
    const refusals = hasActors ? (await readRefusals(bucket, kind.plural)).items : [];
    const read = async (key: string) => {
      const entry = await bucket.get(key);
      const record = entry && recordIn(entry);
      // Any client can write a record.
      const found =
        record && orElse(undefined, () => failureIn(kind, key, record, world.clock.now(), isUnserved));
      if (!found?.work.deadLetter) return found;
      const letter = record!.object as DeadLetter;
      const { type } = await receiverOf(bucket, letter);
      if (type === 'ended') return undefined;
      return type === 'unknown' ? letterFailure(key, letter, true) : found;
    };
    for (let start = 0; start < keys.length; start += PARALLEL_READS) {
      const batch = keys.slice(start, start + PARALLEL_READS);
      for (const [at, found] of (await Promise.all(batch.map(read))).entries()) {
        const refused = refusals.filter(({ key }) => key === batch[at]).map(refusalFailure);
        if (!page.add(found ? [found, ...refused] : refused)) return last;
        last = batch[at];
      }
      if (world.clock.monotonic() > untilMs) break;
    }
    return last;
  }

  private search(id: string, collection: Collection, after: string): Search {
    const { searches } = this;
    const nowMs = this.host.world.clock.monotonic();
    const kept = searches.get(id);
    if (kept && kept.after <= after && kept.untilMs > nowMs) return kept;
    searches.delete(id);
    let bytes = [...searches.values()].reduce((sum, { keys }) => sum + keys.bytes, 0);
    for (const [oldest, { keys, untilMs }] of searches) {
      if (bytes <= FAILURE_LIMITS.keptBytes && searches.size < MAX_KEPT && untilMs > nowMs) break;
      searches.delete(oldest);
      bytes -= keys.bytes;
    }
    const keys = new FirstKeys();
    const done = this.findCandidates(collection, (key) => key > after && keys.add(key));
    const search = { after, keys, untilMs: nowMs + SNAPSHOT_MS, done: done.then(() => keys.sort()) };
    searches.set(id, search);
    return search;
  }

  private async findCandidates({ kind, namespace }: Collection, add: (key: string) => void): Promise<void> {
    const { bucket, index, view, world } = this.host;
    const { plural } = kind;
    const signal = view.stopped;
    if (plural === deadLetterKind.plural) {
      const filter = `${plural}.${namespace ? toToken(namespace) : '*'}.*`;
      const headers = () => readEntries(bucket, { filter, headersOnly: true, signal });
      await index.inTurn(() => untilCurrent(headers(), (one) => one.operation === 'put' && add(one.key)));
      return;
    }
    // It accepts no key, so the look-up itself holds none.
    const accepts = (key: string) => {
      if (inNamespace(key, namespace)) add(key);
      return false;
    };
    for (const { key } of (await readRefusals(bucket, plural)).items) accepts(key);
    await index.lookUp(STUCK_TERM, { plural, signal, accepts });
    await index.lookUp(WAKE_TERM, { plural, signal, accepts, dueBy: world.clock.now() - OVERDUE_MS });
  }
}

/** An actor has at most one failure of its own. Its condition comes first, since it also explains a late timer. */
function failureIn(
  kind: Kind,
  key: string,
  record: ActorRecord,
  nowMs: number,
  isUnserved: boolean,
): Found | undefined {
  const { namespace, name } = idOfKey(key);
  if (kind.plural === deadLetterKind.plural) return letterFailure(key, record.object as DeadLetter);
  const failure = failureOfActor(record.object) ?? overdueIn(record, nowMs);
  const isWaiting = isUnserved && !record.actor.isPaused && hasUnfinishedWork(record);
  const cause = failure ?? (isWaiting ? unservedFailure(kind.kind) : undefined);
  if (!cause) return undefined;
  const actor = { namespace, name };
  return { cause, work: { kind: fromToken(kind.plural), cause: cause.cause, since: failure?.since, actor } };
}

function letterFailure(key: string, letter: DeadLetter, isSkipped?: true): Found | undefined {
  if (!isFailedWork(letter)) return undefined;
  const { namespace, name } = idOfKey(key);
  const { since, ...cause } = failureOfDeadLetter(letter, isSkipped);
  const receiver = letter.spec?.receiver;
  const actor = receiver && { namespace: receiver.namespace ?? '', name: receiver.name };
  const deadLetter = { namespace, name };
  return { cause, work: { kind: kindOfDeadLetter(letter), cause: cause.cause, since, actor, deadLetter } };
}

function refusalFailure(refusal: RefusedChange): Found {
  const { plural, namespace, name } = idOfKey(refusal.key);
  const { since, ...cause } = failureOfRefusal(refusal);
  return { cause, work: { kind: fromToken(plural), cause: cause.cause, since, actor: { namespace, name } } };
}

function overdueIn({ actor }: ActorRecord, nowMs: number) {
  const timers = Object.entries(actor.deadlines).filter(([name]) => name !== EDITED);
  const [first] = timers.sort(([, left], [, right]) => left - right);
  if (!first || actor.isPaused || first[1] > nowMs - OVERDUE_MS) return undefined;
  return overdueFailure(workName(timerEventType(actor.machine, first[0])), timestamp(first[1]));
}

function hasUnfinishedWork(record: ActorRecord): boolean {
  return wakeTerms(record, needsActivation(record))[WAKE_TERM] === 0;
}

function parseToken(token: unknown, { plural }: Kind): { listing?: string; after?: string } {
  if (!token) return {};
  const [listing, of, after] = Buffer.from(String(token), 'base64url').toString().split(' ');
  if (of === plural && after !== undefined) return { listing, after };
  throw new TroupeError('BAD_REQUEST', `continue: Invalid value: it is not from the failures of ${plural}`);
}

/** The lowest of the keys that were added, as many as fit in `keyBytes`. */
class FirstKeys {
  bytes = 0;
  private keys: string[] = [];
  /** The lowest key that was dropped. */
  private limit: string | undefined;

  get isPartial(): boolean {
    return this.limit !== undefined;
  }

  add(key: string): void {
    if (this.limit !== undefined && key >= this.limit) return;
    this.keys.push(key);
    this.bytes += key.length;
    if (this.bytes > 2 * FAILURE_LIMITS.keyBytes) this.sort();
  }

  sort(): void {
    const sorted = [...new Set(this.keys)].sort();
    let count = 0;
    for (this.bytes = 0; count < sorted.length && this.bytes < FAILURE_LIMITS.keyBytes; count += 1)
      this.bytes += sorted[count]!.length;
    this.limit = sorted[count] ?? this.limit;
    this.keys = sorted.slice(0, count);
  }

  /** The keys must be sorted. */
  after(key: string, count: number): string[] {
    const start = this.keys.findIndex((one) => one > key);
    return start < 0 ? [] : this.keys.slice(start, start + count);
  }
}

class Page {
  private readonly items: FailedWork[] = [];
  private readonly causes = new Map<string, FailureList['causes'][number]>();
  private readonly cause: unknown;
  private readonly limit: number;
  private freeBytes: number;

  constructor(maxBytes: number, { cause, limit }: Options) {
    this.freeBytes = maxBytes;
    this.cause = cause;
    this.limit = Number(limit) || Number.POSITIVE_INFINITY;
  }

  /** Adds all failures of one key, since the next page starts after it. False if they do not fit. */
  add(found: readonly Found[]): boolean {
    const wanted = found.filter(({ work }) => !this.cause || work.cause === this.cause);
    if (wanted.length === 0) return true;
    const causes = new Map<string, FailureList['causes'][number]>();
    let bytes = 0;
    for (const { work, cause } of wanted) {
      const id = `${work.kind} ${work.cause}`;
      const known = causes.get(id) ?? this.causes.get(id);
      bytes += bytesOf(work);
      if (known && (work.since ?? '') <= (known.since ?? '')) continue;
      const latest = { ...cause, kind: work.kind, since: work.since };
      bytes += bytesOf(latest) - (known ? bytesOf(known) : 0);
      causes.set(id, latest);
    }
    const fits = this.items.length + wanted.length <= this.limit && bytes <= this.freeBytes;
    if (!fits && this.items.length > 0) return false;
    this.freeBytes -= bytes;
    this.items.push(...wanted.map(({ work }) => work));
    for (const [id, latest] of causes) this.causes.set(id, latest);
    return true;
  }

  reply(token: string | undefined): FailureList {
    const { items } = this;
    const causes = [...this.causes.values()];
    return { apiVersion: 'troupe.dev/v1', kind: 'FailureList', metadata: { continue: token }, items, causes };
  }
}

function bytesOf(value: unknown): number {
  return Buffer.byteLength(JSON.stringify(value)) + 1;
}
