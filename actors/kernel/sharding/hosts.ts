// Which hosts live, by their heartbeats on the bus: each says every second who it is, that it hears itself, and which
// records it can read. Nothing of it is stored, so that no election of a store's leader can make a living host look
// dead. Time is measured where a heartbeat arrives, never by comparing clocks, and silence counts only while this
// process was listening: one that was paused has heard nobody, and buries nobody for it.
//
// One that is late is asked on a subject of its own. Where nobody listens there any more, its connection and most
// likely its process are gone, and its lease need not be waited for; one that comes back then begins with nothing.
//
// A host that does not hear itself for `selfFenceMs` is not to act: it was paused or cut off, and others may have taken
// its place. It says so, should they hear it, and when it hears itself again it begins with nothing.
import { decode, encode } from '../../../messaging/envelope.ts';
import type { Bus, Clock, Message, Subscription, Trace } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { KernelLimits } from '../limits.ts';
import { isLater, type Life } from './namesake.ts';

/** The newest version of each kind's records that a host can read; 1 where nothing is said. */
export type Readable = Readonly<Record<string, number>>;

interface Beat extends Life {
  readonly host: string;
  /** Grows with each heartbeat of an incarnation, so that a late one says nothing. */
  readonly number: number;
  /** The sender's own monotonic time. */
  readonly sentAt: number;
  /** `serving`: takes shards; `leaving`: keeps what it holds until that is handed over; `gone`; `deaf`: may not act. */
  readonly state: 'serving' | 'leaving' | 'gone' | 'deaf';
  readonly reads: Readable;
  // COMPAT(0.1.0): optional in a mixed-version cluster.
  /** The shards that it holds; older hosts do not say. */
  readonly holds?: readonly number[];
}

interface Heard {
  readonly beat: Beat;
  /** Monotonic time of arrival here. */
  readonly at: number;
}

export interface HostsOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly subjects: Subjects;
  readonly host: string;
  readonly incarnation: string;
  readonly limits: KernelLimits;
  readonly reads: Readable;
  readonly holds: () => readonly number[];
  /** As {@link Life.since}. */
  readonly since: () => number | undefined;
  /** Somebody came, went or was heard. */
  readonly onChange: () => void;
  /** This host hears itself again after it did not for too long: whatever it held may be another's. */
  readonly onLapsed: () => void;
  /** A later process has this host's name: this one is to end. */
  readonly onReplaced: () => void;
}

const EMPTY = new Uint8Array(0);
/** In heartbeats: later than this is late. */
const LATE = 1.5;
/** Asked so often before nobody is taken to be there: a connection may just be moving to another server. */
const ASKED = 2;
/** Dead incarnations that are remembered. */
const REMEMBERED = 64;

export class Hosts {
  private readonly options: HostsOptions;
  private readonly heard = new Map<string, Heard>();
  private readonly stopping = new AbortController();
  private readonly asking = new Set<string>();
  /** Incarnations whose connection was found gone. */
  private readonly gone = new Set<string>();
  private subscriptions: Subscription[] = [];
  private lostAt: number | undefined;
  private stopStatus: () => void = () => {};
  /** Since when silence of others says something. */
  private listeningSince: number;
  /** When the newest heartbeat that came back to us was sent. */
  private renewedAt: number;
  /** The last heartbeat of this host, which needs no decoding when it comes back. */
  private sent: { readonly beat: Beat; readonly data: Uint8Array } | undefined;
  private number = 0;
  private leaving = false;
  private namesake = false;

  constructor(options: HostsOptions) {
    this.options = options;
    this.renewedAt = options.clock.monotonic();
    this.listeningSince = this.renewedAt;
  }

  start(): void {
    const { bus, subjects, clock } = this.options;
    this.subscriptions = [
      bus.subscribe(subjects.hostBeats, (message) => this.hearSafely(message)),
      bus.subscribe(subjects.hostHere(this.options.host), (message) => message.respond(EMPTY)),
    ];
    this.stopStatus = bus.onStatus((status) => {
      this.listeningSince = clock.monotonic();
      if (status === 'connected') this.connected();
      else this.lostAt ??= this.listeningSince;
    });
    void this.keepBeating();
  }

  /** After so long without a connection others have found nobody here. */
  private connected(): void {
    const { clock, limits, onLapsed } = this.options;
    const lostMs = this.lostAt === undefined ? 0 : clock.monotonic() - this.lostAt;
    this.lostAt = undefined;
    // From where it was, others could not be found.
    this.gone.clear();
    if (lostMs >= limits.heartbeatMs / 2) onLapsed();
    this.beat(this.state());
  }

  /** False when this host has not heard itself for too long and must not act. */
  get fresh(): boolean {
    return this.options.clock.monotonic() - this.renewedAt < this.options.limits.selfFenceMs;
  }

  /** Hosts that take shards, sorted; this one among them unless it leaves. */
  serving(): string[] {
    this.sweep();
    const names = new Set(this.leaving ? [] : [this.options.host]);
    for (const [name, { beat }] of this.heard) if (beat.state === 'serving') names.add(name);
    if (this.leaving) names.delete(this.options.host);
    return [...names].sort();
  }

  /** True when that host may still act on what it has claimed. */
  isAlive(host: string, incarnation: string): boolean {
    if (host === this.options.host) return incarnation === this.options.incarnation;
    if (this.gone.has(incarnation)) return false;
    this.sweep();
    const last = this.heard.get(host);
    // One never heard of gets the time that one heard of has.
    if (!last) return this.options.clock.monotonic() - this.listeningSince < this.options.limits.leaseMs;
    return last.beat.incarnation === incarnation && ['serving', 'leaving'].includes(last.beat.state);
  }

  /** True when that host lives and says that it does not hold the shard, whatever it has claimed. */
  denies(host: string, incarnation: string, shard: number): boolean {
    const beat = this.heard.get(host)?.beat;
    return beat?.incarnation === incarnation && beat.holds !== undefined && !beat.holds.includes(shard);
  }

  /** The newest version of a kind's records that every living host can read; 1 before all have been heard. */
  readableByAll(plural: string): number {
    const { clock, limits } = this.options;
    if (clock.monotonic() - this.listeningSince < limits.leaseMs) return 1;
    this.sweep();
    const all = [this.options.reads, ...[...this.heard.values()].map(({ beat }) => beat.reads)];
    return Math.min(...all.map((reads) => reads[plural] ?? 1));
  }

  /** What a host said it can read; undefined for one that is not heard. */
  readsOf(host: string): Readable | undefined {
    return host === this.options.host ? this.options.reads : this.heard.get(host)?.beat.reads;
  }

  /** From now on this host takes nothing; the others are told before it gives anything back. */
  leave(): void {
    this.leaving = true;
    this.beat('leaving');
  }

  /** Says that it is gone, so that others need not wait for the lease to end. */
  stop(): void {
    this.beat('gone');
    this.abandon();
  }

  /** Ends without a word, as a crash does. */
  abandon(): void {
    this.stopping.abort();
    for (const subscription of this.subscriptions) subscription.unsubscribe();
    this.stopStatus();
  }

  private async keepBeating(): Promise<void> {
    const { clock, limits, onChange } = this.options;
    const { signal } = this.stopping;
    while (!signal.aborted) {
      this.beat(this.state());
      await clock.sleep(limits.heartbeatMs, signal);
      if (signal.aborted) return;
      for (const [name, heard] of this.heard) void this.askLate(name, heard);
      onChange();
    }
  }

  /** Whether a host that is late is still there; whatever else the answer is, its lease decides. */
  private async askLate(name: string, heard: Heard): Promise<void> {
    const { bus, clock, subjects, limits, onChange } = this.options;
    if (clock.monotonic() - heard.at < LATE * limits.heartbeatMs || this.asking.has(name)) return;
    this.asking.add(name);
    try {
      for (let asked = 0; asked < ASKED; asked += 1) {
        if (asked > 0) await clock.sleep(limits.heartbeatMs / 2, this.stopping.signal);
        if (await this.isThere(bus, subjects.hostHere(name))) return;
      }
    } finally {
      this.asking.delete(name);
    }
    if (this.stopping.signal.aborted || this.heard.get(name) !== heard || !this.fresh) return;
    this.heard.delete(name);
    this.gone.add(heard.beat.incarnation);
    if (this.gone.size > REMEMBERED) this.gone.delete(this.gone.values().next().value!);
    onChange();
  }

  private async isThere(bus: Bus, subject: string): Promise<boolean> {
    try {
      await bus.request(subject, EMPTY, { timeoutMs: this.options.limits.heartbeatMs });
      return true;
    } catch (error) {
      return !hasCode(error, 'UNAVAILABLE') || bus.status !== 'connected';
    }
  }

  private state(): Beat['state'] {
    if (!this.fresh) return 'deaf';
    return this.leaving ? 'leaving' : 'serving';
  }

  private beat(state: Beat['state']): void {
    const { bus, clock, subjects, host, incarnation, reads, trace } = this.options;
    this.number += 1;
    const { number } = this;
    const [holds, since] = [this.options.holds(), this.options.since()];
    const sentAt = clock.monotonic();
    const beat: Beat = { host, incarnation, since, number, sentAt, state, reads, holds };
    try {
      this.sent = { beat, data: encode(beat) };
      bus.publish(subjects.hostBeat(host), this.sent.data);
    } catch (error) {
      trace.log('warn', 'failed to send a heartbeat', { host, message: String(error) });
    }
  }

  /** Anybody can send on the subject: what is no heartbeat says nothing. */
  private hearSafely(message: Message): void {
    try {
      const { sent } = this;
      const isOwn = sent !== undefined && Buffer.compare(sent.data, message.data) === 0;
      const beat = isOwn ? sent.beat : (decode(message.data) as Beat);
      const isBeat = typeof beat?.host === 'string' && Number.isFinite(beat.number) && beat.reads;
      // Nobody speaks for another.
      if (isBeat && message.subject === this.options.subjects.hostBeat(beat.host)) this.hear(beat);
    } catch (error) {
      this.options.trace.log('error', 'ignoring an invalid heartbeat', { message: String(error) });
    }
  }

  private hear(beat: Beat): void {
    const { clock, host, incarnation, onChange } = this.options;
    const now = clock.monotonic();
    if (beat.host === host) {
      if (beat.incarnation === incarnation) this.renew(Math.min(beat.sentAt, now));
      else this.hearNamesake(beat);
      return;
    }
    const last = this.heard.get(beat.host)?.beat;
    if (last?.incarnation === beat.incarnation && beat.number <= last.number) return;
    this.gone.delete(beat.incarnation);
    if (beat.state === 'gone') this.heard.delete(beat.host);
    else this.heard.set(beat.host, { beat, at: now });
    if (last?.incarnation !== beat.incarnation || last.state !== beat.state) onChange();
  }

  private renew(sentAt: number): void {
    const { clock, limits, onChange, onLapsed } = this.options;
    const now = clock.monotonic();
    if (sentAt <= this.renewedAt || now - sentAt >= limits.selfFenceMs) return;
    const lapsed = !this.fresh;
    if (lapsed) {
      this.listeningSince = now;
      this.gone.clear();
      onLapsed();
    }
    this.renewedAt = sentAt;
    if (!lapsed) return;
    // The others have last heard that it may not act.
    this.beat(this.state());
    onChange();
  }

  private hearNamesake(beat: Beat): void {
    const { host, incarnation, since, trace, onReplaced } = this.options;
    if (beat.state === 'serving' && isLater(beat, { incarnation, since: since() })) onReplaced();
    else if (!this.namesake && beat.state !== 'gone') {
      this.namesake = true;
      trace.log('warn', 'another host process is using, or recently used, the same name', { host });
    }
  }

  /** Forgets those whose lease is over. */
  private sweep(): void {
    const { clock, limits } = this.options;
    const now = clock.monotonic();
    for (const [name, { at }] of this.heard) {
      if (now - Math.max(at, this.listeningSince) >= limits.leaseMs) this.heard.delete(name);
    }
  }
}
