// Host membership, based on heartbeats on the bus. Every second, each host publishes its identity, its state and the
// record versions that it can read. Heartbeats are not stored, so a leader election in the store cannot make a running
// host look dead. The receiver measures time, so clocks are never compared. A missing heartbeat counts only while this
// process was subscribed and running, so a host that was paused does not declare the others dead.
//
// A host whose heartbeat is late is pinged on its own subject. "No responders" means that its connection is closed and
// its process has most likely exited, so its lease ends early. If it reconnects, it starts with no shards.
//
// A host that does not receive its own heartbeats for `selfFenceMs` fences itself: it was paused or disconnected, and
// others may have taken over. It reports this in its heartbeats, and starts with no shards when it recovers.
import { decode, encode } from '../../../messaging/envelope.ts';
import type { Bus, Clock, Message, Subscription, Trace } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { KernelLimits } from '../limits.ts';
import { isLater, type Life } from './namesake.ts';

/** The newest record version of each kind that a host can read; 1 for a kind that is not listed. */
export type Readable = Readonly<Record<string, number>>;

interface Beat extends Life {
  readonly host: string;
  /** Increases with each heartbeat of an incarnation, so that a reordered one is ignored. */
  readonly number: number;
  /** The sender's own monotonic time. */
  readonly sentAt: number;
  /** `serving`: acquires shards; `leaving`: keeps its shards until handover; `gone`: stopped; `deaf`: self-fenced. */
  readonly state: 'serving' | 'leaving' | 'gone' | 'deaf';
  readonly reads: Readable;
  // COMPAT(0.1.0): optional in a mixed-version cluster.
  /** The shards that it holds. Older hosts omit it. */
  readonly holds?: readonly number[];
}

interface Heard {
  readonly beat: Beat;
  /** The monotonic time of arrival on this host. */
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
  /** See {@link Life.since}. */
  readonly since: () => number | undefined;
  /** Called when a host joins, leaves or changes state, and once per heartbeat interval. */
  readonly onChange: () => void;
  /** Called when this host recovers from self-fencing or a disconnect. Its shards may have new owners. */
  readonly onLapsed: () => void;
  /** Called when a newer process has this host's name, so this one must stop. */
  readonly onReplaced: () => void;
}

const EMPTY = new Uint8Array(0);
/** A heartbeat is late after this many heartbeat intervals. */
const LATE = 1.5;
/** Pings before a host is declared dead. More than one, since its connection may be moving to another server. */
const ASKED = 2;
/** The number of dead incarnations that are remembered. */
const REMEMBERED = 64;

export class Hosts {
  private readonly options: HostsOptions;
  private readonly heard = new Map<string, Heard>();
  private readonly stopping = new AbortController();
  private readonly asking = new Set<string>();
  /** Incarnations whose ping had no responders. */
  private readonly gone = new Set<string>();
  private subscriptions: Subscription[] = [];
  private lostAt: number | undefined;
  private stopStatus: () => void = () => {};
  /** The start of the period in which missing heartbeats count. */
  private listeningSince: number;
  /** The send time of the newest own heartbeat that this host has received. */
  private renewedAt: number;
  /** This host's last heartbeat, kept so that it needs no decoding when it is received. */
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

  /** Handles a reconnect. After half a heartbeat interval offline, other hosts may have declared this one dead. */
  private connected(): void {
    const { clock, limits, onLapsed } = this.options;
    const lostMs = this.lostAt === undefined ? 0 : clock.monotonic() - this.lostAt;
    this.lostAt = undefined;
    // Pings may have failed because of the old connection, so discard their results.
    this.gone.clear();
    if (lostMs >= limits.heartbeatMs / 2) onLapsed();
    this.beat(this.state());
  }

  /** False if this host has not received its own heartbeat for `selfFenceMs` and must not act. */
  get fresh(): boolean {
    return this.options.clock.monotonic() - this.renewedAt < this.options.limits.selfFenceMs;
  }

  /** The sorted names of the hosts that acquire shards, including this one unless it is leaving. */
  serving(): string[] {
    this.sweep();
    const names = new Set(this.leaving ? [] : [this.options.host]);
    for (const [name, { beat }] of this.heard) if (beat.state === 'serving') names.add(name);
    if (this.leaving) names.delete(this.options.host);
    return [...names].sort();
  }

  /** True if that host may still act on its leases. */
  isAlive(host: string, incarnation: string): boolean {
    if (host === this.options.host) return incarnation === this.options.incarnation;
    if (this.gone.has(incarnation)) return false;
    this.sweep();
    const last = this.heard.get(host);
    // A host without a heartbeat so far gets a full lease period too.
    if (!last) return this.options.clock.monotonic() - this.listeningSince < this.options.limits.leaseMs;
    return last.beat.incarnation === incarnation && ['serving', 'leaving'].includes(last.beat.state);
  }

  /** True if that host's heartbeat does not list the shard, whatever its lease says. */
  denies(host: string, incarnation: string, shard: number): boolean {
    const beat = this.heard.get(host)?.beat;
    return beat?.incarnation === incarnation && beat.holds !== undefined && !beat.holds.includes(shard);
  }

  /** The newest record version of a kind that every running host can read; 1 during the first lease period. */
  readableByAll(plural: string): number {
    const { clock, limits } = this.options;
    if (clock.monotonic() - this.listeningSince < limits.leaseMs) return 1;
    this.sweep();
    const all = [this.options.reads, ...[...this.heard.values()].map(({ beat }) => beat.reads)];
    return Math.min(...all.map((reads) => reads[plural] ?? 1));
  }

  /** The record versions that a host can read; undefined if it has no current heartbeat. */
  readsOf(host: string): Readable | undefined {
    return host === this.options.host ? this.options.reads : this.heard.get(host)?.beat.reads;
  }

  /** Stops acquiring shards, and notifies the other hosts before any shard is released. */
  leave(): void {
    this.leaving = true;
    this.beat('leaving');
  }

  /** Announces that this host has stopped, so that others need not wait for its leases to expire. */
  stop(): void {
    this.beat('gone');
    this.abandon();
  }

  /** Stops without an announcement, like a crash. */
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

  /** Pings a host whose heartbeat is late. Only "no responders" removes it before its lease expires. */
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

  /** Any client can publish on the subject, so invalid heartbeats are ignored. */
  private hearSafely(message: Message): void {
    try {
      const { sent } = this;
      const isOwn = sent !== undefined && Buffer.compare(sent.data, message.data) === 0;
      const beat = isOwn ? sent.beat : (decode(message.data) as Beat);
      const isBeat = typeof beat?.host === 'string' && Number.isFinite(beat.number) && beat.reads;
      // A heartbeat counts only on its own host's subject.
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
    // Announce the recovery at once, because the last heartbeat reported this host as self-fenced.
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

  /** Removes the hosts whose lease has expired. */
  private sweep(): void {
    const { clock, limits } = this.options;
    const now = clock.monotonic();
    for (const [name, { at }] of this.heard) {
      if (now - Math.max(at, this.listeningSince) >= limits.leaseMs) this.heard.delete(name);
    }
  }
}
