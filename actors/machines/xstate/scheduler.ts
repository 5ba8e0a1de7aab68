// The `scheduler` of an xstate system. Turns a step's delayed events into deadlines, and keeps their payloads.

import type { AnyEventObject } from 'xstate';
import type { Ref, StoredTimer } from '../../runtime/index.ts';
import { compact, ROOT } from '../record/stored-machine.ts';
import type { XActor } from './internals.ts';
import { fromJson, refOf } from './json.ts';

const PREFIX = 'xstate.timer.';

export interface SchedulerOptions {
  readonly stored: Readonly<Record<string, StoredTimer>> | undefined;
  nextNumber(): number;
  actorOf(ref: Ref): XActor | undefined;
}

export class Scheduler {
  readonly arm = new Map<string, number>();
  readonly disarm: string[] = [];
  private readonly options: SchedulerOptions;
  private readonly timers = new Map<string, StoredTimer>();
  /** By sender and ID, the latest deadline. Created when a step first looks one up. */
  private byId: Map<string, string> | undefined;

  constructor(options: SchedulerOptions) {
    this.options = options;
  }

  /** Decodes the stored timers, whose events may refer to actors. */
  restore(): void {
    const { stored = {}, actorOf } = this.options;
    for (const [deadline, timer] of Object.entries(stored))
      this.timers.set(deadline, { ...timer, event: fromJson(timer.event, actorOf) });
  }

  schedule(source: XActor, target: unknown, event: AnyEventObject, delayMs: number, id?: string): void {
    if (!Number.isFinite(delayMs)) throw new Error(`the delay of "${event.type}" is ${delayMs}`);
    const from = refOf(source)!;
    const to = refOf(target) ?? { address: JSON.parse(JSON.stringify(target)) };
    if (from === ROOT && to === ROOT && id === event.type && event.type.startsWith('xstate.after.')) {
      this.arm.set(id, delayMs);
      return;
    }
    // As in xstate, an earlier timer with this ID still fires, but can no longer be cancelled.
    const earlier = this.find(from, id);
    if (earlier) this.timers.set(earlier, { ...this.timers.get(earlier)!, id: undefined });
    const deadline = `${PREFIX}${this.options.nextNumber()}`;
    this.timers.set(deadline, { event, from, to, id });
    if (id !== undefined) this.byId?.set(`${from} ${id}`, deadline);
    this.arm.set(deadline, delayMs);
  }

  cancel(source: XActor, id: string): void {
    const from = refOf(source)!;
    const deadline = this.find(from, id);
    if (deadline) this.drop(deadline);
    else if (from === ROOT) this.drop(id);
  }

  cancelAll(source: XActor): void {
    this.retain((from) => from !== refOf(source));
  }

  /** Cancels the timers of all other actors. */
  retain(isKept: (from: Ref) => boolean): void {
    for (const [deadline, { from }] of this.timers) if (!isKept(from)) this.drop(deadline);
  }

  /** Removes the timer of a deadline that has fired. Undefined for any other event type. */
  take(deadline: string): StoredTimer | undefined {
    const timer = this.timers.get(deadline);
    this.timers.delete(deadline);
    return timer;
  }

  store(encode: (value: unknown, path: string) => unknown): Record<string, StoredTimer> {
    const stored = [...this.timers].map(([deadline, timer]) => {
      const path = `the delayed event ${JSON.stringify((timer.event as AnyEventObject).type)}`;
      return [deadline, compact({ ...timer, event: encode(timer.event, path) })];
    });
    return Object.fromEntries(stored);
  }

  private find(from: Ref, id: string | undefined): string | undefined {
    if (id === undefined || this.timers.size === 0) return undefined;
    if (!this.byId) {
      this.byId = new Map();
      for (const [deadline, timer] of this.timers)
        if (timer.id !== undefined) this.byId.set(`${timer.from} ${timer.id}`, deadline);
    }
    const deadline = this.byId.get(`${from} ${id}`);
    return deadline !== undefined && this.timers.has(deadline) ? deadline : undefined;
  }

  private drop(deadline: string): void {
    this.timers.delete(deadline);
    this.arm.delete(deadline);
    this.disarm.push(deadline);
  }
}
