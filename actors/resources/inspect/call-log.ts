// The latest calls of one host's actors from `defineHandlers`. It is only in memory, and exists only while a page asks
// for it. An actor is *watched* while its own page is open, and all its calls are recorded. The others share a rate, so
// that a link from one call usually finds the next, and an open page does not slow a busy service down.

import type { WorkFailure } from '../../../messaging/history.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { CALL_RECORDING_MS, type CausedWork, type RecordedCall } from '../../../messaging/recorded-call.ts';
import { hasCode, orElse } from '../../../schemas/errors.ts';
import { type CallObserver, type ObservedEnd, type ObservedStart, showStored } from '../../machines/index.ts';
import { diffOf } from '../history/diff.ts';

/** Bytes are those of the calls as JSON. */
export const CALL_LOG_LIMITS = {
  bytes: 4 * 2 ** 20,
  bytesPerActor: 256 * 1024,
  callsPerActor: 100,
  watchedActors: 64,
  unwatchedPerSecond: 100,
};
const MAX_VALUE_LENGTH = 2_000;
const MAX_TEXT_LENGTH = 200;
/** Of the changes of one call, and of the work that it has caused. */
const MAX_ITEMS = 20;

interface Entry {
  readonly id: string | undefined;
  call: RecordedCall;
  bytes: number;
}

interface ActorCalls {
  readonly entries: Entry[];
  bytes: number;
  running?: Entry;
}

export class CallLog implements CallObserver {
  private readonly clock: Clock;
  /** The least recently called comes first. */
  private readonly actors = new Map<string, ActorCalls>();
  /** By key: until when the actor is watched. The earliest comes first. */
  private readonly watched = new Map<string, number>();
  private bytes = 0;
  private count = 0;
  private rate = { untilMs: 0, calls: 0 };

  constructor(clock: Clock) {
    this.clock = clock;
  }

  /** Watches the actor, and returns its calls. */
  watch(key: string, isRunning: boolean): RecordedCall[] {
    const { watched } = this;
    watched.delete(key);
    watched.set(key, this.clock.monotonic() + CALL_RECORDING_MS);
    if (watched.size > CALL_LOG_LIMITS.watchedActors) watched.delete(watched.keys().next().value!);
    const calls = this.actors.get(key)?.entries.map(({ call }) => call) ?? [];
    const running = isRunning && this.actors.get(key)?.running?.call;
    return calls.map((call) =>
      call.outcome === 'running' && call !== running ? { ...call, outcome: 'unknown' } : call,
    );
  }

  forget(key: string): void {
    this.bytes -= this.actors.get(key)?.bytes ?? 0;
    this.actors.delete(key);
  }

  wants(key: string): boolean {
    if (this.isWatched(key) || this.actors.get(key)?.running) return true;
    const nowMs = this.clock.monotonic();
    if (nowMs >= this.rate.untilMs) this.rate = { untilMs: nowMs + 1_000, calls: 0 };
    return this.rate.calls < CALL_LOG_LIMITS.unwatchedPerSecond;
  }

  started(key: string, start: ObservedStart): void {
    if (!this.wants(key)) return;
    const entry = this.add(key, start);
    this.actors.get(key)!.running = entry;
    this.update(key, entry, {});
  }

  attemptFailed(key: string, { attempt, message }: WorkFailure): void {
    const entry = this.actors.get(key)?.running;
    if (entry) this.update(key, entry, { failedAttempts: attempt, error: cut(message, MAX_VALUE_LENGTH) });
  }

  called(key: string, work: CausedWork, reply: Promise<unknown>): void {
    const entry = this.actors.get(key)?.running;
    if (!entry) return;
    const at = entry.call.caused.length;
    this.update(key, entry, withCaused(entry.call, [{ ...work, outcome: 'running' }]));
    if (at >= MAX_ITEMS) return;
    const end = (outcome: CausedWork['outcome']): void => {
      const { caused } = entry.call;
      this.update(key, entry, { caused: caused.with(at, { ...caused[at]!, outcome }) });
    };
    reply.then(
      () => end('returned'),
      (error) => end(hasCode(error, 'CONFLICT') && error.details.refused ? 'refused' : 'failed'),
    );
  }

  ended(key: string, start: ObservedStart, end: ObservedEnd): void {
    if (!this.wants(key)) return;
    const actor = this.actors.get(key);
    const running = actor?.running;
    if (actor) actor.running = undefined;
    // Another host may have ended the recorded call, and started this one.
    const isSame = running?.call.method === start.event.type && (start.id ?? running.id) === running.id;
    if (isSame) this.finish(key, running, end, this.clock.now() - running.call.atMs);
    else this.finish(key, this.add(key, start), end);
  }

  answered(key: string, start: ObservedStart, end: ObservedEnd): void {
    // A query ignores its request ID, so a repeat runs again.
    const isRepeat =
      start.sort !== 'query' && this.actors.get(key)?.entries.some(({ id }) => id === start.id);
    if (!isRepeat && this.wants(key)) this.finish(key, this.add(key, start), end);
  }

  private isWatched(key: string): boolean {
    return (this.watched.get(key) ?? -Infinity) > this.clock.monotonic();
  }

  /** Call `update` next, which enforces the limits. */
  private add(key: string, { id, event, sort, from, user, caller, timer }: ObservedStart): Entry {
    const actor = this.actors.get(key) ?? { entries: [], bytes: 0 };
    this.actors.delete(key);
    this.actors.set(key, actor);
    if (!this.isWatched(key)) this.rate.calls += 1;
    this.count += 1;
    const call: RecordedCall = {
      number: this.count,
      method: event.type,
      sort,
      atMs: this.clock.now(),
      outcome: 'running',
      from,
      user: user && cut(user),
      caller: caller && cut(caller),
      timer,
      input: textOf(event.input, MAX_VALUE_LENGTH),
      changes: [],
      caused: [],
    };
    const entry = { id, call, bytes: 0 };
    actor.entries.push(entry);
    return entry;
  }

  private finish(key: string, entry: Entry, end: ObservedEnd, tookMs?: number): void {
    const { outcome, output, error, states, caused = [], revision } = end;
    const diff = states ? diffOf(showStored(states[0]), showStored(states[1])) : [];
    this.update(key, entry, {
      outcome,
      tookMs,
      revision,
      result: textOf(output, MAX_VALUE_LENGTH),
      error: error && cut(error, MAX_VALUE_LENGTH),
      changes: diff.slice(0, MAX_ITEMS).map(({ path, oldValue, value }) => ({
        path: cut(path),
        before: textOf(oldValue),
        after: textOf(value),
      })),
      moreChanges: Math.max(0, diff.length - MAX_ITEMS) || undefined,
      ...withCaused(entry.call, caused),
    });
  }

  private update(key: string, entry: Entry, fields: Partial<RecordedCall>): void {
    const actor = this.actors.get(key);
    if (!actor?.entries.includes(entry)) return;
    const { entries } = actor;
    const { bytes, bytesPerActor, callsPerActor } = CALL_LOG_LIMITS;
    entry.call = { ...entry.call, ...fields };
    this.resize(actor, entry, Buffer.byteLength(JSON.stringify([key, entry.id, entry.call])));
    while (entries.length > callsPerActor || (actor.bytes > bytesPerActor && entries.length > 1)) {
      // Queries that a page repeats must not displace all other calls.
      const queries = entries.filter(({ call }) => call.sort === 'query');
      const oldest =
        queries.length > entries.length / 2 ? queries[0] : entries.find((one) => one !== actor.running);
      this.resize(actor, oldest!, 0);
      entries.splice(entries.indexOf(oldest!), 1);
    }
    for (const dropsWatched of [false, true]) {
      for (const other of this.actors.keys()) {
        if (this.bytes <= bytes) return;
        if (dropsWatched || !this.isWatched(other)) this.forget(other);
      }
    }
  }

  private resize(actor: ActorCalls, entry: Entry, bytes: number): void {
    actor.bytes += bytes - entry.bytes;
    this.bytes += bytes - entry.bytes;
    entry.bytes = bytes;
  }
}

function withCaused(
  { caused, moreCaused = 0 }: RecordedCall,
  added: readonly CausedWork[],
): Partial<RecordedCall> {
  const kept = added
    .slice(0, MAX_ITEMS - caused.length)
    .map((work) => ({ ...work, method: work.method && cut(work.method) }));
  return { caused: [...caused, ...kept], moreCaused: moreCaused + added.length - kept.length || undefined };
}

function textOf(stored: unknown, maxLength?: number): string | undefined {
  const text = orElse(undefined, () => JSON.stringify(showStored(stored)));
  return text && cut(text, maxLength);
}

/** It copies, because a slice would keep the whole string in memory. */
function cut(text: string, maxLength = MAX_TEXT_LENGTH): string {
  return text.length <= maxLength ? text : `${Buffer.from(text.slice(0, maxLength))}…`;
}
