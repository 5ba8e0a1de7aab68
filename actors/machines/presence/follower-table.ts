// Who follows the actors of one kind, from the reports of all web processes. Every replica has the whole table in
// memory, so an actor that moves keeps its members.
import type { Clock, Timer } from '../../../messaging/ports.ts';
import {
  type Follower,
  PRESENCE_LIMITS as LIMITS,
  type PresenceReport,
} from '../../../messaging/presence.ts';

const FOLLOWER = /^(\S+) (\S*) (.+)$/s;

interface Reporter {
  readonly followers: Set<Follower>;
  sequence: number;
  silentTicks: number;
  /** While its whole list arrives: the followers that the list has not named yet. */
  unconfirmed?: Set<Follower> | undefined;
  /** A report is missing, or has not fitted. */
  isIncomplete?: boolean;
}

export interface TableOptions {
  readonly clock: Clock;
  /** It changes when this replica may have missed reports, and is undefined while it misses them. */
  listeningSince(): number | undefined;
  /** The members that this actor should have may have changed. */
  onChange(key: string): void;
  requestList(reporter: string): void;
  onFull(): void;
}

export class FollowerTable {
  readonly #options: TableOptions;
  readonly #reporters = new Map<string, Reporter>();
  /** By actor, each follower with the number of its reporters. */
  readonly #byKey = new Map<string, Map<Follower, { uid: string; caller: string; count: number }>>();
  /** By `<key> <caller>`. */
  readonly #lingering = new Map<string, Timer>();
  /** Until every running web process has had the time to report: those who were seen to leave. */
  #departed: Set<string> | undefined = new Set();
  #listeningSince: number | undefined;
  #ticks = 0;
  #bytes = 0;

  constructor(options: TableOptions) {
    this.#options = options;
    this.#listeningSince = options.listeningSince();
  }

  get keys(): Iterable<string> {
    return this.#byKey.keys();
  }

  /** Those who follow a deleted actor are not members of the next one with its key. */
  callersOf(key: string, uid: string | undefined): Set<string> {
    const callers = new Set<string>();
    for (const one of this.#byKey.get(key)?.values() ?? [])
      if (one.uid === '' || one.uid === uid) callers.add(one.caller);
    return callers;
  }

  /** For a member that is not among the actor's callers: false while it may be about to appear. */
  hasLeft(key: string, caller: string): boolean {
    const member = `${key} ${caller}`;
    this.#restartIfInterrupted();
    return !this.#lingering.has(member) && this.#departed?.has(member) !== false;
  }

  receive(id: string, { sequence, added = [], removed = [], isFirst, isLast }: PresenceReport): void {
    const reporter: Reporter = this.#reporters.get(id) ?? {
      followers: new Set(),
      sequence: 0,
      silentTicks: 0,
    };
    if (sequence <= reporter.sequence) return;
    this.#reporters.set(id, reporter);
    if (isFirst) {
      reporter.unconfirmed = new Set(reporter.followers);
      reporter.isIncomplete = false;
    } else if (sequence > reporter.sequence + 1) {
      if (!reporter.isIncomplete) this.#options.requestList(id);
      reporter.unconfirmed = undefined;
      reporter.isIncomplete = true;
    }
    reporter.sequence = sequence;
    reporter.silentTicks = 0;
    for (const follower of removed) this.#remove(reporter, follower);
    for (const follower of added) this.#add(reporter, follower);
    if (!isLast) return;
    for (const follower of reporter.unconfirmed ?? []) this.#remove(reporter, follower);
    reporter.unconfirmed = undefined;
  }

  /** Call it once for each heartbeat. */
  tick(): void {
    this.#ticks += 1;
    for (const reporter of this.#reporters.values()) reporter.silentTicks += 1;
    this.#restartIfInterrupted();
    if (this.#ticks > LIMITS.missedHeartbeats) this.#departed = undefined;
    for (const [id, reporter] of this.#reporters) {
      if (reporter.silentTicks > LIMITS.missedHeartbeats) {
        for (const follower of reporter.followers) this.#remove(reporter, follower);
        this.#reporters.delete(id);
      } else if (reporter.isIncomplete) this.#options.requestList(id);
    }
  }

  close(): void {
    for (const timer of this.#lingering.values()) timer.cancel();
  }

  /** After this replica was stalled or cut off, neither silence nor a missing follower proves anything. */
  #restartIfInterrupted(): void {
    const since = this.#options.listeningSince();
    if (since !== undefined && since === this.#listeningSince) return;
    this.#listeningSince = since;
    this.#ticks = 0;
    this.#departed = new Set();
    for (const reporter of this.#reporters.values()) reporter.silentTicks = 0;
  }

  #add(reporter: Reporter, follower: Follower): void {
    reporter.unconfirmed?.delete(follower);
    const [, key, uid = '', caller = ''] = FOLLOWER.exec(follower) ?? [];
    if (!key || reporter.followers.has(follower)) return;
    if (this.#bytes + follower.length > LIMITS.tableBytes) {
      if (!reporter.isIncomplete) this.#options.onFull();
      reporter.isIncomplete = true;
      return;
    }
    this.#bytes += follower.length;
    reporter.followers.add(follower);
    const followers = this.#byKey.get(key) ?? new Map();
    const count = (followers.get(follower)?.count ?? 0) + 1;
    this.#byKey.set(key, followers.set(follower, { uid, caller, count }));
    this.#options.onChange(key);
  }

  #remove(reporter: Reporter, follower: Follower): void {
    if (!reporter.followers.delete(follower)) return;
    this.#bytes -= follower.length;
    const key = follower.slice(0, follower.indexOf(' '));
    const followers = this.#byKey.get(key)!;
    const entry = followers.get(follower)!;
    if (--entry.count > 0) return;
    followers.delete(follower);
    if (followers.size === 0) this.#byKey.delete(key);
    const member = `${key} ${entry.caller}`;
    const leave = () => {
      this.#lingering.delete(member);
      this.#restartIfInterrupted();
      this.#departed?.add(member);
      this.#options.onChange(key);
    };
    this.#lingering.get(member)?.cancel();
    this.#lingering.set(member, this.#options.clock.after(LIMITS.lingerMs, leave));
  }
}
