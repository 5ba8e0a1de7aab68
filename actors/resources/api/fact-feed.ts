// The source of a watch with the option `facts`: the live or stored facts of the objects that its subject addresses.
// A limited user is authorized for that subject, so the filter is built from nothing else.

import { asTroupeError, encode } from '../../../messaging/envelope.ts';
import { decodeFact, type Fact } from '../../../messaging/fact.ts';
import { FactLog } from '../../../messaging/fact-log.ts';
import { FactReader, type FactStart } from '../../../messaging/fact-reader.ts';
import { parsePoint } from '../../../messaging/history.ts';
import { toToken } from '../../../messaging/identity.ts';
import type { Clock } from '../../../messaging/ports.ts';
import type { ApiAddress } from '../../../messaging/subjects.ts';
import { checkedOptions, type Options } from '../../../messaging/verb-options.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { preciseTimestamp } from '../../../schemas/time.ts';
import type { VerbHost } from '../definition/definition.ts';
import { epochStamp, type NamespaceStart } from '../history/namespace-start.ts';
import { epochStart, type Stamp } from '../history/window.ts';

/** A fact has no labels or fields to select by. */
const OPTIONS = ['facts', 'since', 'cursor', 'allowWatchBookmarks', 'timeoutSeconds'];
/** The stream is read soon after a live fact, and then less and less often. */
const MIN_POLL_MS = 50;
const MAX_POLL_MS = 5_000;

/** The watch that sends the facts. */
export interface FactSink {
  readonly clock: Clock;
  readonly signal: AbortSignal;
  send(data: Uint8Array): void;
  /** Resolves when the next message can be sent without being queued. */
  ready(): Promise<void>;
  fail(error: TroupeError): void;
}

/** Undefined for a watch of objects. Errors: `BAD_REQUEST`, `FORBIDDEN`. */
export function factFeedOf(
  host: VerbHost,
  address: ApiAddress,
  options: Options,
  start?: NamespaceStart,
): FactFeed | undefined {
  const { facts, since, cursor } = options;
  if (!facts) {
    if (since === undefined && cursor === undefined) return undefined;
    throw new TroupeError(
      'BAD_REQUEST',
      'since and cursor need facts: a watch of objects takes resourceVersion',
    );
  }
  if (address.node !== undefined)
    throw new TroupeError('FORBIDDEN', `node "${address.node}" can only watch objects`);
  checkedOptions('a watch of facts', options, OPTIONS);
  if (since !== undefined && cursor !== undefined)
    throw new TroupeError('BAD_REQUEST', 'since and cursor cannot both be set');
  const tokens = [address.namespace, address.name].map((part) => (part === '' ? '*' : toToken(part)));
  const from = cursor === undefined ? parsePoint(since) : Number(cursor);
  return new FactFeed(host, [address.plural, ...tokens].join('.'), from, start);
}

export class FactFeed {
  private readonly host: VerbHost;
  private readonly filter: string;
  /** Undefined for live facts. */
  private readonly from: FactStart | undefined;
  private readonly readStart: NamespaceStart | undefined;
  /** Every stored fact up to this position has been sent. */
  private cursor: string | undefined;
  private pollMs = MIN_POLL_MS;
  private wake: (() => void) | undefined;

  constructor(
    host: VerbHost,
    filter: string,
    from: FactStart | undefined,
    readStart: NamespaceStart | undefined,
  ) {
    this.readStart = readStart;
    this.host = host;
    this.filter = filter;
    this.from = from;
  }

  get bookmark(): Uint8Array {
    return encode({ type: 'BOOKMARK', cursor: this.cursor });
  }

  /** Sends a bookmark, and then facts until the sink's signal is aborted. Errors: `UNSUPPORTED`, `GONE`. */
  async start(sink: FactSink): Promise<void> {
    const { world, subjects, cluster } = this.host;
    const log = new FactLog(world.bus, cluster);
    const reader =
      this.from === undefined
        ? undefined
        : await FactReader.open(log, this.filter, this.from, world.clock.now());
    const hiddenUpTo = reader && this.readStart ? await this.formerEnd(log, this.readStart) : 0;
    if (sink.signal.aborted) return;
    const live = world.bus.subscribe(subjects.facts(this.filter), ({ data }) => {
      if (reader) this.pollSoon();
      else if (decodeFact(data)) sink.send(data);
    });
    sink.signal.addEventListener('abort', () => {
      live.unsubscribe();
      this.wake?.();
    });
    this.cursor = reader && String(reader.position);
    sink.send(this.bookmark);
    if (reader)
      this.follow(reader, sink, hiddenUpTo).catch((error: unknown) => sink.fail(asTroupeError(error)));
  }

  /**
   * The revision up to which facts are those of a former namespace. Facts outlast the history, and keep their revisions
   * in a restore, so the stream has the answer unless the removal is not stored yet.
   */
  private async formerEnd(log: FactLog, { key, revision, isExact }: NamespaceStart): Promise<number> {
    if (isExact && revision > (await epochStart(this.host)).revision) return revision - 1;
    return (await log.last(key, 'deleted'))?.fact.data.revision ?? 0;
  }

  private pollSoon(): void {
    this.pollMs = MIN_POLL_MS;
    this.wake?.();
  }

  private async follow(reader: FactReader, sink: FactSink, hiddenUpTo: number): Promise<void> {
    while (!sink.signal.aborted) {
      const fact = await reader.next();
      if (fact && this.readStart) checkOwnerIsKnown(fact, hiddenUpTo, epochStamp(this.host));
      this.cursor = String(reader.position);
      if (fact && fact.data.revision > hiddenUpTo) sink.send(encode({ ...fact, cursor: this.cursor }));
      await (fact ? sink.ready() : this.pause(sink));
    }
  }

  private async pause({ clock, signal }: FactSink): Promise<void> {
    if (signal.aborted) return;
    const delayMs = this.pollMs;
    this.pollMs = Math.min(2 * delayMs, MAX_POLL_MS);
    await new Promise<void>((resolve) => {
      const timer = clock.after(delayMs, resolve);
      this.wake = () => {
        timer.cancel();
        resolve();
      };
    });
    this.wake = undefined;
  }
}

/** A fact from before the epoch may be the reader's own, so it is not skipped. Errors: `GONE`. */
function checkOwnerIsKnown({ data }: Fact, hiddenUpTo: number, epoch: Stamp): void {
  if (data.revision > epoch.revision || hiddenUpTo > epoch.revision) return;
  const details = { oldestRevision: String(epoch.revision), oldestTime: preciseTimestamp(epoch.createdAt) };
  const text =
    'a grant in a namespace reads no facts from before the last restore of the store: ' +
    `the oldest revision available is ${details.oldestRevision} (${details.oldestTime})`;
  throw new TroupeError('GONE', text, { details });
}
