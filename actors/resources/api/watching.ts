// Serves one watch: streams the view's changes to the client's inbox as Kubernetes watch events, or else their facts.
// The keep-alive detects a disconnected client. A slow client is not waited for; the NATS server disconnects it. Every
// message has a sequence number, so that the client can detect a lost one. A watch cannot start while the view reloads.

import { ACCESS_VERB, untilRevoked } from '../../../messaging/access.ts';
import { backgroundOf } from '../../../messaging/background-clock.ts';
import { asTroupeError, decodeReply, encode, HEADER } from '../../../messaging/envelope.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import type { Bus, Clock, Headers, Message } from '../../../messaging/ports.ts';
import { ABORTED } from '../../../messaging/shared-abort.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kinds.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Change, PastChange, View, ViewEntry } from '../../runtime/index.ts';
import { withResourceVersion } from '../definition/stored-objects.ts';
import { changesSince } from '../history/view-history.ts';
import { shownEntry } from '../upgrades/shown-records.ts';
import { truncateWarnings } from '../verbs/result-headers.ts';
import { ConversionQueue } from './conversion-queue.ts';
import type { FactFeed } from './fact-feed.ts';
import { inNamespace, type ListCriteria, matchesConverted, selectedKey } from './listing.ts';
import { filterOf, selectEntries } from './selection.ts';
import type { CurrentRead } from './upgraded-reads.ts';
import {
  type ChangeType,
  changeType,
  type EncodedEvent,
  EventBatch,
  encodeChange,
  encodeEvent,
  watchEventObject,
  watchEventType,
} from './watch-events.ts';
import type { WatchOutput } from './watch-output.ts';

/** The interval between keep-alives. They check that the client still listens, and show it that the host is up. */
const KEEP_ALIVE_MS = 5_000;
const STOPPING = 'the host is stopping';
/** The timeout of one keep-alive request. */
const KEEP_ALIVE_TIMEOUT_MS = 2_000;
/** While a watch catches up, it waits for the conversion webhook after this many bytes. */
const CONVERSION_BYTES = 4 * 1024 * 1024;

export interface WatchRequest {
  readonly kind: Kind;
  readonly view: View;
  readonly criteria: ListCriteria;
  readonly message: Message;
  readonly output: WatchOutput;
  /** Distinguishes this stream from another one that answers a duplicate of the request. */
  readonly id: string;
  /** Start after a revision, with the existing objects, or with the next change. */
  readonly from: number | 'objects' | 'now';
  /** Sent instead of the changes. */
  readonly facts?: FactFeed;
  readonly timeoutMs: number;
  readonly bus: Bus;
  readonly subjects: Subjects;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  /** Its warning is sent once. */
  readonly read?: CurrentRead | undefined;
}

/** Streams until the client disconnects or the timeout. Errors: `GONE`; `UNAVAILABLE` if the client should resume. */
export async function streamWatch(request: WatchRequest): Promise<void> {
  if (request.message.reply !== undefined) await new WatchSender(request).run();
}

class WatchSender {
  private readonly request: WatchRequest;
  private readonly ended = new AbortController();
  private readonly cleanups: (() => void)[] = [];
  private failure: TroupeError | undefined;
  private readonly conversionQueue: ConversionQueue | undefined;
  /** Set if the client accepts batches. */
  private readonly batch: EventBatch | undefined;
  private readonly isSelected: (entry: ViewEntry) => boolean;
  /** The key of the only object that can match, if the criteria name one. */
  private readonly only: string | undefined;
  private sent = 0;
  private hasWarned = false;
  /** The messages of this watch that wait in the output. */
  private unsent = 0;

  constructor(request: WatchRequest) {
    this.request = request;
    this.isSelected = filterOf(request.criteria);
    this.only = selectedKey(request.kind, request.criteria);
    const { convertAll } = request.kind;
    this.conversionQueue =
      convertAll && new ConversionQueue(convertAll, ({ code, message }) => this.fail(code, message));
    const { message, clock, bus } = request;
    if (message.headers[HEADER.batch] === undefined) return;
    this.batch = new EventBatch(clock, bus.maxPayloadBytes, (data, resourceVersion) =>
      this.respond(data, { [HEADER.batch]: resourceVersion }),
    );
  }

  async run(): Promise<void> {
    const { message, timeoutMs, facts } = this.request;
    const clock = backgroundOf(this.request.clock);
    const { signal } = this.ended;
    const endsAt = clock.monotonic() + timeoutMs;
    try {
      this.listenForEnd();
      this.reauthorize();
      await (facts ? this.startFacts(facts) : this.start());
      while (!signal.aborted && clock.monotonic() < endsAt) {
        await clock.sleep(Math.min(KEEP_ALIVE_MS, endsAt - clock.monotonic()), signal);
        this.checkView();
        // A bookmark must not overtake earlier events.
        this.batch?.flush();
        if (this.conversionQueue?.draining || this.unsent > 0) continue;
        if (
          this.isOpen &&
          clock.monotonic() < endsAt &&
          (await isClientGone(this.request, this.sequenceHeaders()))
        )
          return;
      }
      this.batch?.flush();
      while (this.isOpen && this.unsent > 0) await this.request.output.resumed();
      if (this.failure) throw this.failure;
      if (!signal.aborted) message.respond(new Uint8Array(), { [HEADER.end]: 'ok' });
    } finally {
      this.batch?.clear();
      this.ended.abort(ABORTED);
      for (const cleanup of this.cleanups) cleanup();
    }
  }

  private get isOpen(): boolean {
    return !this.ended.signal.aborted && !this.failure;
  }

  /** A host that cannot reach the store would send only bookmarks. Fail the watch, so the client resumes elsewhere. */
  private checkView(): void {
    if (!this.isOpen) return;
    this.request.view.freshness.ensureRecent().catch((error: unknown) => {
      if (this.isOpen) this.fail('UNAVAILABLE', asTroupeError(error).message);
    });
  }

  /** Closes the watch of a limited NATS credential when it loses its permission. */
  private reauthorize(): void {
    const { message, bus, clock, subjects } = this.request;
    const header = message.headers[HEADER.recheck];
    if (header === undefined) return;
    const subject = subjects.api(ACCESS_VERB, { plural: 'check', namespace: '', name: '' });
    const data = Buffer.from(decodeURIComponent(header));
    const check = async () => decodeReply(await bus.request(subject, data, { timeoutMs: KEEP_ALIVE_MS }));
    void untilRevoked(clock, check, this.ended.signal).then(
      (error) => error && this.fail(error.code, error.message),
    );
  }

  private listenForEnd(): void {
    const { view, message, bus, signal } = this.request;
    const cancel = bus.subscribe(`${message.reply}.cancel`, () => this.ended.abort(ABORTED));
    const onStop = () => this.fail('UNAVAILABLE', STOPPING);
    signal.addEventListener('abort', onStop);
    if (signal.aborted) onStop();
    if (!view.isSynced) this.fail('UNAVAILABLE', 'the host is reloading the store');
    this.cleanups.push(
      () => cancel.unsubscribe(),
      () => signal.removeEventListener('abort', onStop),
      // Events sent on a broken connection may be lost. The client gets an error after the reconnect.
      bus.onStatus((status) => {
        this.failure ??= new TroupeError('UNAVAILABLE', 'the connection of the host was lost');
        if (status === 'connected') this.ended.abort();
      }),
    );
  }

  private startFacts(facts: FactFeed): Promise<void> {
    return facts.start({
      clock: backgroundOf(this.request.clock),
      signal: this.ended.signal,
      send: (data) => this.respond(data),
      ready: () => this.request.output.resumed(),
      fail: (error) => {
        this.failure ??= error;
        this.ended.abort();
      },
    });
  }

  /** Sends the initial objects or the backlog, then subscribes to changes in the same turn in which it catches up. */
  private async start(): Promise<void> {
    const { kind, view, criteria, from, clock } = this.request;
    this.cleanups.push(
      view.onGap(() => this.fail('GONE', 'too old resource version: the host has missed changes')),
    );
    let revision = typeof from === 'number' ? from : view.revision;
    for (const entry of from === 'objects' ? selectEntries(view, kind, criteria) : []) {
      while (this.isFull) await this.waitForRoom();
      if (!this.isOpen) return;
      const now = shownEntry(entry, criteria.show);
      this.sendEvent('ADDED', { key: now.key, revision: now.revision, now, before: undefined });
      entry.compact();
    }
    if (typeof from !== 'number') this.send('BOOKMARK', bookmark(kind, revision, from === 'objects'));
    while (this.isOpen && revision < view.revision) {
      const changes = changesSince(
        view,
        kind,
        revision,
        clock.monotonic(),
        ({ key }) => key === (this.only ?? key),
      );
      revision = view.revision;
      for (const change of changes) {
        while (this.isFull) await this.waitForRoom();
        if (change.isErased) this.sendErasure(change);
        else this.sendChange(change);
        change.before?.compact();
        change.now?.compact();
      }
    }
    this.cleanups.push(view.onChange((change) => this.sendChange(change), [kind.plural]));
  }

  /** Nothing tells whether the object has matched the selectors, so every watch of its namespace gets the event. */
  private sendErasure({ key, revision, erasedUid: uid }: PastChange): void {
    const { kind, criteria } = this.request;
    if (!inNamespace(key, criteria.namespace)) return;
    const { namespace, name } = idOfKey(key);
    const metadata = { name, namespace: namespace || undefined, uid, resourceVersion: String(revision) };
    this.send('DELETED', { apiVersion: kind.apiVersion, kind: kind.kind, metadata });
  }

  private sendChange(stored: Change): void {
    const { namespace, show } = this.request.criteria;
    if (!(this.only ? stored.key === this.only : inNamespace(stored.key, namespace)) || !this.isOpen) return;
    try {
      const change = show
        ? { ...stored, now: shownEntry(stored.now, show), before: shownEntry(stored.before, show) }
        : stored;
      const type = watchEventType(change, this.isSelected);
      if (type) this.sendEvent(type, change);
    } catch (error) {
      this.fail('UNAVAILABLE', `an event could not be sent: ${String(error)}`);
    }
  }

  private sendEvent(type: ChangeType, change: Change): void {
    if (this.conversionQueue) this.send(type, watchEventObject(change, type), change.before?.record.object);
    else this.publish(type, (forGateway) => encodeChange(change, type, this.request.kind, forGateway));
  }

  private send(type: ChangeType | 'BOOKMARK', object: KubeObject, before?: KubeObject): void {
    if (!this.isOpen) return;
    const { kind, criteria } = this.request;
    const filtersConverted = type !== 'BOOKMARK' && criteria.convertedFields !== undefined;
    let previous: KubeObject | undefined;
    if (filtersConverted && before && type !== 'ADDED')
      this.conversionQueue?.push(before, (result) => {
        if (matchesConverted(result, criteria)) previous = result;
      });
    const publish = (result: KubeObject) => {
      const sent = filtersConverted
        ? changeType(previous !== undefined, type !== 'DELETED' && matchesConverted(result, criteria))
        : type;
      const shown =
        sent === 'DELETED' && previous
          ? withResourceVersion(previous, Number(result.metadata.resourceVersion))
          : result;
      if (sent) this.publish(sent, (forGateway) => encodeEvent(sent, shown, kind, forGateway));
    };
    if (this.conversionQueue) this.conversionQueue.push(object, publish);
    else publish(object);
  }

  private get isFull(): boolean {
    return (
      this.isOpen && (this.request.output.isPaused || (this.conversionQueue?.bytes ?? 0) > CONVERSION_BYTES)
    );
  }

  /** Bookmarks are not batched, because a gateway drops those that its client did not ask for. */
  private publish(type: ChangeType | 'BOOKMARK', encoded: (forGateway: boolean) => EncodedEvent): void {
    if (type !== 'BOOKMARK' && this.batch?.add(encoded(true))) return;
    this.batch?.flush();
    this.respond(encoded(false).data);
  }

  private respond(data: Uint8Array, headers?: Headers): void {
    if (!this.isOpen) return;
    this.unsent += 1;
    if (!this.request.output.write(data, () => this.transmit(data, headers)))
      this.fail('UNAVAILABLE', "the events of this user's watches arrive faster than they can be sent");
  }

  /** Returns the number of bytes sent. */
  private transmit(data: Uint8Array, headers: Headers | undefined): number {
    this.unsent -= 1;
    if (!this.isOpen) return 0;
    try {
      this.request.message.respond(data, Object.assign(this.sequenceHeaders(), headers));
    } catch (error) {
      const { code, message } = asTroupeError(error);
      this.fail(code === 'TOO_LARGE' ? code : 'UNAVAILABLE', `an event could not be sent: ${message}`);
    }
    return data.length;
  }

  private async waitForRoom(): Promise<void> {
    await this.conversionQueue?.draining;
    await this.request.output.resumed();
  }

  private sequenceHeaders(): Headers {
    this.sent += 1;
    const { id, read } = this.request;
    const warning = read?.warning;
    const headers = { [HEADER.id]: id, [HEADER.sequence]: String(this.sent) };
    if (!warning || this.hasWarned) return headers;
    this.hasWarned = true;
    return { ...headers, [HEADER.warning]: JSON.stringify(truncateWarnings([warning])) };
  }

  private fail(code: TroupeError['code'], text: string): void {
    this.failure = new TroupeError(code, text);
    this.ended.abort();
  }
}

/** Sends a bookmark as a request. The client never replies, but "no responders" shows that it has disconnected. */
async function isClientGone(request: WatchRequest, headers: Headers): Promise<boolean> {
  const { kind, view, message, bus, facts } = request;
  const data = facts?.bookmark ?? encode({ type: 'BOOKMARK', object: bookmark(kind, view.revision, false) });
  try {
    await bus.request(message.reply!, data, {
      timeoutMs: KEEP_ALIVE_TIMEOUT_MS,
      headers,
      isBackground: true,
    });
    return false;
  } catch (error) {
    return hasCode(error, 'UNAVAILABLE') && bus.status === 'connected';
  }
}

function bookmark(kind: Kind, revision: number, initial: boolean): KubeObject {
  const annotations = initial ? { 'k8s.io/initial-events-end': 'true' } : undefined;
  const metadata = { resourceVersion: String(revision), ...(annotations && { annotations }) };
  return { kind: kind.kind, apiVersion: kind.apiVersion, metadata } as KubeObject;
}
