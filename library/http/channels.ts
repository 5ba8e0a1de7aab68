// Opens the channels of one handler, within its limits.
import type { LogQuery } from '../../messaging/actor-log.ts';
import { keyOf } from '../../messaging/identity.ts';
import { PresenceReporter } from '../../messaging/presence.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { ProgressReader } from '../progress/reader.ts';
import { type Call, outcomeOf } from './calls.ts';
import type { Channel, EventStream, Outlet } from './event-stream.ts';
import { LogChannel, LogTail } from './log-channel.ts';
import type { Services } from './parts.ts';
import { SharedSources } from './shared-sources.ts';
import { SnapshotChannel, type SnapshotOptions } from './snapshot-channel.ts';
import type { Target } from './snapshots.ts';

/** What an authorized request wants in a channel. It is JSON, since another replica may have the stream. */
export type Topic =
  | { readonly type: 'snapshots'; readonly after: number | undefined; readonly member?: string | undefined }
  | { readonly type: 'log'; readonly query: LogQuery }
  | { readonly type: 'call'; readonly call: Call };

export class Channels {
  /** The streams that have ended but are still open, oldest first. Each keeps a place until a follower needs it. */
  readonly unread = new Set<EventStream>();
  readonly #services: Services;
  readonly #progress: SharedSources<ProgressReader>;
  readonly #tails: SharedSources<LogTail>;
  /** By plural. */
  readonly #reporters = new Map<string, PresenceReporter>();
  readonly #followers = new Set<Outlet>();

  constructor(services: Services) {
    const { client, clock } = services;
    this.#services = services;
    this.#progress = new SharedSources(
      ({ id }, onChange) => new ProgressReader({ ...client.raw.requester, clock }, id, onChange),
    );
    this.#tails = new SharedSources((target, onChange) => new LogTail(services, target, onChange));
    for (const signal of [services.closed, services.terminating])
      signal.addEventListener('abort', () => {
        for (const outlet of [...this.#followers]) outlet.end();
      });
  }

  /** Errors: `TOO_MANY_REQUESTS`, `UNAVAILABLE`. */
  async open(
    target: Target,
    topic: Topic,
    outlet: Outlet,
    { isAllowed, takesPatches }: Pick<SnapshotOptions, 'isAllowed' | 'takesPatches'>,
  ): Promise<Channel> {
    if (topic.type === 'call') return this.#call(target, topic.call, outlet);
    const { clock, records, counted, inTime, logFailure: onError } = this.#services;
    return counted(() => {
      this.#admit(outlet);
      if (topic.type === 'log')
        return new LogChannel(this.#services, target, outlet, isAllowed).open(this.#tails, topic.query);
      const progress = target.definition.publicProgress
        ? this.#progress.use(target, outlet.signal, outlet.wake)
        : undefined;
      const { member } = topic;
      const join = member
        ? (uid?: string) => this.#reporterOf(target).add(keyOf(target.id), uid, member)
        : undefined;
      const channel = new SnapshotChannel({
        target,
        outlet,
        clock,
        progress,
        isAllowed,
        onError,
        join,
        takesPatches,
      });
      return inTime(channel.open(records(), topic.after, this.#services.firstRead));
    });
  }

  #reporterOf({ id: { plural } }: Target): PresenceReporter {
    const { client, clock } = this.#services;
    if (!this.#reporters.has(plural))
      this.#reporters.set(plural, new PresenceReporter({ ...client.raw.requester, clock }, plural));
    return this.#reporters.get(plural)!;
  }

  #admit(outlet: Outlet): void {
    const { streams, streamMs } = this.#services.settings.limits;
    if (outlet.signal.aborted || this.#services.terminating.aborted)
      throw new TroupeError('UNAVAILABLE', 'the stream has ended');
    if (this.#followers.size >= streams)
      throw new TroupeError('TOO_MANY_REQUESTS', `${streams} streams are open`);
    this.#followers.add(outlet);
    for (const stream of this.unread) {
      if (this.#followers.size + this.unread.size <= streams) break;
      stream.dropReader();
    }
    const timer = this.#services.clock.after(streamMs, outlet.end);
    outlet.signal.addEventListener('abort', () => {
      timer.cancel();
      this.#followers.delete(outlet);
    });
  }

  #call(target: Target, call: Call, outlet: Outlet): Channel {
    const messages: string[] = [];
    void outcomeOf(this.#services, target, call, outlet.signal).then(({ status, text }) => {
      // An aborted wait has no outcome: the page continues it in another stream.
      if (!outlet.signal.aborted) messages.push(`data: {"status":${status},"body":${text}}\n\n`);
      outlet.end();
    });
    return { take: () => messages.splice(0) };
  }
}
