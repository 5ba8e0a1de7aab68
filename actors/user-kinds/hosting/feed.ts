// The source of a service's view: the records of the kinds that it follows, in the order of their revisions. The
// cluster's hosts filter them, so no other record reaches the service.
import type { Entry, WatchEvent, WatchOptions } from '../../../messaging/ports.ts';
import type { LogEvent } from '../../runtime/index.ts';
import { ATTEMPT_MS, type ClusterLink } from './cluster-link.ts';
import { entryOfPart, type FeedPosition, type FeedRequest, POLL_MS } from './protocol.ts';

/** A host confirms its view with the store before the first page, and sorts the objects for each. */
const PAGE_MS = 5_000;

export class Feed {
  private readonly link: ClusterLink;
  private readonly plurals: readonly string[];
  private readonly keptKinds: readonly string[];
  private last: FeedRequest['last'];

  /** The hosts leave out the idle records of large kinds. Those of `keptKinds` are then read from the store. */
  constructor(link: ClusterLink, plurals: readonly string[], keptKinds: readonly string[]) {
    this.keptKinds = keptKinds;
    this.link = link;
    this.plurals = plurals;
  }

  /** Like `Bucket.watch`. `current` is repeated, so that the view's revision advances while other kinds change. */
  async *watch({ fromRevision, signal }: WatchOptions): AsyncGenerator<LogEvent> {
    let { after, consistentAt } =
      fromRevision === undefined ? yield* this.load(signal) : { after: fromRevision - 1, consistentAt: 0 };
    // The store can go back unseen only while no host runs, and the watch then fails.
    for (let { last } = this; !signal?.aborted; last = undefined) {
      if (after >= consistentAt) yield { type: 'current', revision: after };
      after = (yield* this.fetch('changes', { after, last }, signal)).next;
    }
  }

  /** The current entries of one kind. Keys that are written meanwhile may be skipped. */
  async *scan(plural: string, signal: AbortSignal): AsyncGenerator<Entry> {
    for await (const { entry } of this.scanPages(plural, undefined, signal)) yield entry;
    signal.throwIfAborted();
  }

  /** Pages omit the objects that changed during the load, so the state is consistent only after their changes. */
  private async *load(signal: AbortSignal | undefined) {
    let page = yield* this.fetch('objects', { after: 0 }, signal);
    const upTo = page.revision;
    const omitted = { ...page.omitted };
    let consistentAt = upTo;
    while (page.next < upTo && !signal?.aborted) {
      page = yield* this.fetch('objects', { after: page.next, upTo }, signal);
      consistentAt = Math.max(consistentAt, page.revision);
      Object.assign(omitted, page.omitted);
    }
    for (const [plural, summary] of Object.entries(omitted)) {
      if (!this.keptKinds.includes(plural)) yield { type: 'omitted', plural, summary } as const;
      else consistentAt = Math.max(consistentAt, yield* this.scanPages(plural, upTo, signal));
    }
    return { after: upTo, consistentAt };
  }

  /** Returns the newest revision that a host had seen. */
  private async *scanPages(plural: string, given: number | undefined, signal: AbortSignal | undefined) {
    let [after, upTo, newest] = [0, given, 0];
    while (after < (upTo ?? 1) && !signal?.aborted) {
      const [first, ...entries] = await this.link.read(
        'scan',
        { plurals: [plural], after, upTo },
        2 * PAGE_MS,
      );
      const { next, revision } = first!.head as FeedPosition;
      for (const part of entries) yield { type: 'entry', entry: entryOfPart(part) } as const;
      [after, upTo, newest] = [next, upTo ?? revision, Math.max(newest, revision)];
    }
    return newest;
  }

  private async *fetch(
    operation: 'objects' | 'changes',
    position: Omit<FeedRequest, 'plurals'>,
    signal: AbortSignal | undefined,
  ): AsyncGenerator<WatchEvent, FeedPosition> {
    const request = [{ head: { plurals: this.plurals, ...position } }];
    const timeoutMs = operation === 'objects' ? PAGE_MS : POLL_MS + ATTEMPT_MS / 2;
    const [first, ...entries] = await this.link.call(operation, request, timeoutMs).catch((error) => {
      if (!signal?.aborted) throw error;
      return [{ head: { next: 0, revision: 0 } }];
    });
    if (!signal?.aborted) for (const part of entries) yield { type: 'entry', entry: entryOfPart(part) };
    const newest = entries.length > 0 ? entryOfPart(entries.at(-1)!) : undefined;
    if (newest)
      this.last = newest.operation === 'put' ? { key: newest.key, revision: newest.revision } : undefined;
    return first!.head as FeedPosition;
  }
}
