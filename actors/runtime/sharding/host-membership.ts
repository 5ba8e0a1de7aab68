// Host membership, based on heartbeats on the bus. Every second, each host publishes its identity, its state and the
// record versions that it can read (`reads`). Heartbeats are not stored, so a leader election in the store cannot make
// a running host look dead. The receiver measures time, so clocks are never compared. A missing heartbeat counts only
// while this process was subscribed and running, so a host that was paused does not declare the others dead.
//
// A host whose heartbeat is late is pinged on its own subject (host-pings.ts). "No responders" means that its
// connection is closed and its process has most likely exited, so its lease ends early. A starting host pings the
// holders of leases at once, so that it need not wait for the heartbeats of a process that it replaces.
//
// A host that does not receive its own heartbeats for `selfFenceMs` fences itself: it was stalled or disconnected, and
// others may have taken over. Its shards are paused until it has confirmed their leases (shards.ts). If it has kept
// sending heartbeats meanwhile, it reports the state `deaf`, so that others take over although they still receive them.

import { backgroundOf } from '../../../messaging/background-clock.ts';
import { encode } from '../../../messaging/envelope.ts';
import type { Bus, Clock, Message, Subscription, Trace } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { RELEASE } from '../../../schemas/version.ts';
import type { RuntimeLimits } from '../limits.ts';
import type { ReadableVersions } from '../store/record/versions.ts';
import { type HostHeartbeat, heartbeatIn } from './heartbeat.ts';
import { isUnsubscribed } from './host-pings.ts';
import { isNewerIncarnation } from './unique-name.ts';

interface ReceivedHeartbeat {
  readonly beat: HostHeartbeat;
  /** The monotonic time of arrival on this host. */
  readonly at: number;
}

export interface HostMembershipOptions {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly subjects: Subjects;
  readonly host: string;
  readonly incarnation: string;
  readonly limits: RuntimeLimits;
  /** @internal */
  readonly address?: string;
  readonly runsUsersCode?: boolean;
  readonly reads: () => ReadableVersions;
  /** Undefined if the host does not announce them. */
  readonly stored?: () => ReadableVersions | undefined;
  readonly onPeerStored?: (stored: ReadableVersions | undefined) => void;
  /** False if the sender of the heartbeat does not count as a member. */
  readonly admits: (beat: HostHeartbeat) => boolean;
  readonly holds: () => readonly number[];
  readonly release?: () => Pick<HostHeartbeat, 'release' | 'moves'>;
  /** See {@link HostHeartbeat.since}. */
  readonly since: () => number | undefined;
  /** Called when a host joins, leaves or changes state, and once per heartbeat interval. */
  readonly onChange: () => void;
  /** Called once per heartbeat interval. */
  readonly onBeat?: () => void;
  /** Called when this host recovers from self-fencing or a disconnect. Its shards may have new owners. */
  readonly onLeasesLapsed: () => void;
  /** Called when a heartbeat is late. If this host is the one that is cut off, others are about to take its shards. */
  readonly onPeerLate: () => void;
  /** Called when a newer process has this host's name, so this one must stop. */
  readonly onReplaced: () => void;
}

const EMPTY = new Uint8Array(0);
/** A heartbeat is late after this many heartbeat intervals. */
const LATE_HEARTBEATS = 1.5;
const OVERDUE_HEARTBEATS = 1.1;
/** A late host is dead once it has had no subscription for this many heartbeat intervals. */
const GRACE_HEARTBEATS = 0.25;
/** Longer, because a wrong takeover aborts running handlers. */
const USERS_GRACE_HEARTBEATS = 0.5;
/** A self-fenced host is `deaf` once it has sent this many heartbeats in a row without receiving one. */
const DEAF_HEARTBEATS = 3;
/** The number of dead incarnations that are remembered. */
const MAX_DEAD_INCARNATIONS = 64;

export class HostMembership {
  private readonly options: HostMembershipOptions;
  private readonly peers = new Map<string, ReceivedHeartbeat>();
  private readonly stopping = new AbortController();
  private readonly pinging = new Set<string>();
  /** Incarnations whose ping had no responders. */
  private readonly deadIncarnations = new Set<string>();
  private subscriptions: Subscription[] = [];
  private lostAt: number | undefined;
  private stopStatus: () => void = () => {};
  /** The start of the period in which missing heartbeats count. */
  listeningSince: number;
  /** The send time of the newest own heartbeat that this host has received, at most one interval before it arrived. */
  renewedAt: number;
  /** The time that this heartbeat took to return, up to `leaseMs`. It includes the queues of NATS and of this host. */
  roundTripMs = 0;
  private unreturned = 0;
  /** This host's last heartbeat, kept so that it needs no decoding when it is received. */
  private sent: { readonly beat: HostHeartbeat; readonly data: Uint8Array } | undefined;
  private number = 0;
  private leaving = false;
  private hasWarnedOfDuplicate = false;

  constructor(options: HostMembershipOptions) {
    this.options = { ...options, clock: backgroundOf(options.clock) };
    this.renewedAt = this.options.clock.monotonic();
    this.listeningSince = this.renewedAt;
  }

  start(): void {
    const { bus, subjects, clock } = this.options;
    this.subscriptions = [
      bus.subscribe(subjects.hostBeats, (message) => this.onMessage(message)),
      bus.subscribe(subjects.hostPresence(this.options.host), (message) => message.respond(EMPTY)),
    ];
    this.stopStatus = bus.onStatus((status) => {
      this.listeningSince = clock.monotonic();
      if (status === 'connected') this.onReconnect();
      else this.lostAt ??= this.listeningSince;
    });
    void this.heartbeatLoop();
  }

  /** Handles a reconnect. After half a heartbeat interval offline, other hosts may have declared this one dead. */
  private onReconnect(): void {
    const { clock, limits, onLeasesLapsed } = this.options;
    const lostMs = this.lostAt === undefined ? 0 : clock.monotonic() - this.lostAt;
    this.lostAt = undefined;
    // Pings may have failed because of the old connection, so discard their results.
    this.deadIncarnations.clear();
    if (lostMs >= limits.heartbeatMs / 2) onLeasesLapsed();
    this.beat(this.state());
  }

  /** False if this host has not received its own heartbeat for `selfFenceMs` and must not act. */
  get hasRecentHeartbeat(): boolean {
    return this.options.clock.monotonic() - this.renewedAt < this.options.limits.selfFenceMs;
  }

  /** False during the first lease period, in which a running host may not have sent a heartbeat yet. */
  get hasHeardAll(): boolean {
    return this.options.clock.monotonic() - this.listeningSince >= this.options.limits.leaseMs;
  }

  /** False while one of these holders of leases may be running, and has not sent a heartbeat yet. */
  hasHeard(holders: Iterable<{ readonly host: string }>): boolean {
    if (this.hasHeardAll) return true;
    for (const { host } of holders)
      if (host !== '' && host !== this.options.host && !this.peers.has(host)) return false;
    return true;
  }

  /** The sorted names of the hosts that acquire shards, including this one unless it is leaving. */
  serving(): string[] {
    this.sweep();
    const names = new Set(this.leaving ? [] : [this.options.host]);
    for (const [name, { beat }] of this.peers) if (beat.state === 'serving') names.add(name);
    if (this.leaving) names.delete(this.options.host);
    return [...names].sort();
  }

  /** The last heartbeats of the other hosts. */
  runningPeers(): HostHeartbeat[] {
    this.sweep();
    return Array.from(this.peers.values(), ({ beat }) => beat);
  }

  /** The last heartbeats of the other hosts that acquire shards. */
  servingPeers(): HostHeartbeat[] {
    return this.runningPeers().filter(({ state }) => state === 'serving');
  }

  /** Sends a heartbeat now, because its content has changed. */
  announce(): void {
    this.beat(this.state());
    this.options.onChange();
  }

  /** True if that host may still act on its leases. */
  isAlive(host: string, incarnation: string): boolean {
    if (host === this.options.host) return incarnation === this.options.incarnation;
    if (this.deadIncarnations.has(incarnation)) return false;
    this.sweep();
    const last = this.peers.get(host);
    // A host without a heartbeat so far gets a full lease period too.
    if (!last) return !this.hasHeardAll;
    return last.beat.incarnation === incarnation && ['serving', 'leaving'].includes(last.beat.state);
  }

  /** True if that host's heartbeat does not list the shard, whatever its lease says. */
  disownsShard(host: string, incarnation: string, shard: number): boolean {
    const beat = this.peers.get(host)?.beat;
    return beat?.incarnation === incarnation && beat.holds?.includes(shard) === false;
  }

  /** The newest record version of a kind that every running host can read; 1 during the first lease period. */
  newestCommonVersion(plural: string): number {
    if (!this.hasHeardAll) return 1;
    this.sweep();
    const all = [this.options.reads(), ...[...this.peers.values()].map(({ beat }) => beat.reads)];
    return Math.min(...all.map((reads) => reads[plural] ?? 1));
  }

  /** The record versions that a host can read; undefined if it has no current heartbeat. */
  readableVersionsOf(host: string): ReadableVersions | undefined {
    return host === this.options.host ? this.options.reads() : this.peers.get(host)?.beat.reads;
  }

  /** Stops acquiring shards, and notifies the other hosts before any shard is handed over. */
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

  private async heartbeatLoop(): Promise<void> {
    const { clock, limits, onChange } = this.options;
    const { signal } = this.stopping;
    while (!signal.aborted) {
      this.beat(this.state());
      this.unreturned += 1;
      this.options.onBeat?.();
      await clock.sleep(limits.heartbeatMs, signal);
      if (signal.aborted) return;
      for (const [name, received] of this.peers) void this.pingIfLate(name, received);
      onChange();
    }
  }

  /** Pings a host whose heartbeat is late. Only "no responders" removes it before its lease expires. */
  private async pingIfLate(name: string, received: ReceivedHeartbeat): Promise<void> {
    const { bus, clock, subjects, limits, onPeerLate } = this.options;
    const { heartbeatMs, leaseMs } = limits;
    const { signal } = this.stopping;
    const earlyMs = received.at + LATE_HEARTBEATS * heartbeatMs - clock.monotonic();
    // A heartbeat that is overdue would be late before the next check.
    if (earlyMs >= (LATE_HEARTBEATS - OVERDUE_HEARTBEATS) * heartbeatMs) return;
    if (earlyMs > 0) await clock.sleep(earlyMs, signal);
    const isLate = () => !signal.aborted && this.peers.get(name) === received;
    if (!isLate()) return;
    onPeerLate();
    if (this.pinging.has(name)) return;
    this.pinging.add(name);
    const subject = subjects.hostPresence(name);
    const graceMs = heartbeatMs * (this.options.runsUsersCode ? USERS_GRACE_HEARTBEATS : GRACE_HEARTBEATS);
    const check = { bus, clock, subject, heartbeatMs, graceMs, untilMs: received.at + leaseMs, isLate };
    const isGone = await isUnsubscribed(check).finally(() => this.pinging.delete(name));
    if (!isGone || !isLate() || !this.hasRecentHeartbeat) return;
    this.peers.delete(name);
    this.declareDead(received.beat.incarnation);
  }

  /** Call it when the leases are loaded. Only "no responders" ends a holder's first lease period early. */
  pingHolders(leases: Iterable<{ readonly host: string; readonly incarnation: string }>): void {
    const { bus, clock, subjects, limits, host: own } = this.options;
    const { heartbeatMs, leaseMs } = limits;
    // No heartbeat was missed, so every holder gets the longer grace.
    const times = {
      heartbeatMs,
      graceMs: heartbeatMs * USERS_GRACE_HEARTBEATS,
      untilMs: this.listeningSince + leaseMs,
    };
    const holders = new Map(Array.from(leases, ({ host, incarnation }) => [incarnation, host]));
    for (const [incarnation, host] of holders) {
      if (host === '' || host === own) continue;
      const isLate = () => !this.stopping.signal.aborted && !this.peers.has(host);
      const subject = subjects.hostPresence(host);
      void isUnsubscribed({ bus, clock, subject, isLate, ...times }).then((isGone) => {
        if (isGone && isLate() && this.hasRecentHeartbeat) this.declareDead(incarnation);
      });
    }
  }

  private declareDead(incarnation: string): void {
    this.deadIncarnations.add(incarnation);
    if (this.deadIncarnations.size > MAX_DEAD_INCARNATIONS)
      this.deadIncarnations.delete(this.deadIncarnations.values().next().value!);
    this.options.onChange();
  }

  private state(): HostHeartbeat['state'] {
    if (!this.hasRecentHeartbeat && this.unreturned >= DEAF_HEARTBEATS) return 'deaf';
    return this.leaving ? 'leaving' : 'serving';
  }

  private beat(state: HostHeartbeat['state']): void {
    const { bus, clock, subjects, host, incarnation, reads, trace } = this.options;
    this.number += 1;
    const { number } = this;
    const [holds, since] = [this.options.holds(), this.options.since()];
    const sentAt = clock.monotonic();
    const beat: HostHeartbeat = {
      host,
      incarnation,
      since,
      number,
      sentAt,
      state,
      reads: reads(),
      stored: this.options.stored?.(),
      holds,
      address: this.options.address,
      troupe: RELEASE,
      ...this.options.release?.(),
    };
    try {
      this.sent = { beat, data: encode(beat) };
      bus.publish(subjects.hostBeat(host), this.sent.data);
    } catch (error) {
      trace.log('warn', 'failed to send a heartbeat', { host, message: String(error) });
    }
  }

  private onMessage(message: Message): void {
    const { subjects, trace, admits } = this.options;
    const { sent } = this;
    try {
      const isOwn = sent !== undefined && Buffer.compare(sent.data, message.data) === 0;
      const beat = isOwn ? sent.beat : heartbeatIn(message, subjects);
      if (beat && (isOwn || admits(beat))) this.onHeartbeat(beat);
    } catch (error) {
      trace.log('error', 'ignoring an invalid heartbeat', { message: String(error) });
    }
  }

  private onHeartbeat(beat: HostHeartbeat): void {
    const { clock, host, incarnation, onChange } = this.options;
    const now = clock.monotonic();
    if (beat.host === host) {
      if (beat.incarnation === incarnation) this.renew(Math.min(beat.sentAt, now));
      else this.onDuplicateName(beat);
      return;
    }
    const last = this.peers.get(beat.host)?.beat;
    if (last?.incarnation === beat.incarnation && beat.number <= last.number) return;
    this.deadIncarnations.delete(beat.incarnation);
    this.options.onPeerStored?.(beat.stored);
    if (beat.state === 'gone') this.peers.delete(beat.host);
    else this.peers.set(beat.host, { beat, at: now });
    if (last?.incarnation !== beat.incarnation || last.state !== beat.state) onChange();
  }

  private renew(sentAt: number): void {
    const { clock, limits, onChange, onLeasesLapsed } = this.options;
    const now = clock.monotonic();
    const lapsed = !this.hasRecentHeartbeat;
    this.unreturned = 0;
    // A heartbeat from before a stall can be followed by messages that are just as old.
    if (lapsed && now - sentAt >= limits.selfFenceMs && sentAt - this.renewedAt < limits.selfFenceMs) return;
    this.roundTripMs = Math.min(now - sentAt, limits.leaseMs);
    if (lapsed) {
      this.listeningSince = now;
      this.deadIncarnations.clear();
      onLeasesLapsed();
    }
    // A slow connection delays the heartbeats for the other hosts too, and they count from the arrival.
    this.renewedAt = Math.max(this.renewedAt, sentAt, now - limits.heartbeatMs);
    if (!lapsed) return;
    // Announce the recovery at once, because the last heartbeat may have reported this host as deaf.
    this.beat(this.state());
    onChange();
  }

  private onDuplicateName(beat: HostHeartbeat): void {
    const { host, incarnation, since, trace, onReplaced } = this.options;
    if (beat.state === 'serving' && isNewerIncarnation(beat, { incarnation, since: since() })) onReplaced();
    else if (!this.hasWarnedOfDuplicate && beat.state !== 'gone') {
      this.hasWarnedOfDuplicate = true;
      trace.log('warn', 'another host process is using, or recently used, the same name', { host });
    }
  }

  /** Removes the hosts whose lease has expired. */
  private sweep(): void {
    const { clock, limits } = this.options;
    const now = clock.monotonic();
    for (const [name, { at }] of this.peers) {
      if (now - Math.max(at, this.listeningSince) >= limits.leaseMs) this.peers.delete(name);
    }
  }
}
