// An in-memory actor. It uses the same machines and the same order (decide, then perform) as a stored actor, but stores
// nothing. Agents use cells for state that the container runtime already keeps: the node's pods and containers. Never
// use one for state that must survive the process.
import type { AnyEventObject } from 'xstate';
import type { Clock, Timer, Trace } from '../../../messaging/ports.ts';
import type { Effect, State, Stepper } from '../../machines/index.ts';

export interface CellOptions<Context extends object> {
  readonly stepper: Stepper<Context>;
  readonly context: Partial<Context>;
  readonly clock: Pick<Clock, 'after'>;
  readonly trace: Trace;
  /** Performs an effect. Its result is sent to the machine, and a rejection is sent as `effect.failed`. */
  readonly perform: (effect: Effect) => Promise<AnyEventObject | undefined>;
  /** Called after each step that changed something, before its effects are performed. */
  readonly onChange?: (state: State<Context>, done: boolean) => void;
}

export class Cell<Context extends object> {
  private readonly options: CellOptions<Context>;
  private readonly timers = new Map<string, Timer>();
  private readonly queue: AnyEventObject[] = [];
  private current: State<Context>;
  private busy = false;
  private stopped = false;

  constructor(options: CellOptions<Context>) {
    this.options = options;
    const first = options.stepper.start(options.context);
    this.current = first;
    this.busy = true;
    this.applyStep(first);
    this.busy = false;
    this.drain();
  }

  get state(): State<Context> {
    return this.current;
  }

  send(event: AnyEventObject): void {
    if (this.stopped) return;
    this.queue.push(event);
    this.drain();
  }

  /** Cancels timers and drops queued events. Effects in flight finish, but their results are ignored. */
  stop(): void {
    this.stopped = true;
    for (const timer of this.timers.values()) timer.cancel();
    this.timers.clear();
    this.queue.length = 0;
  }

  private drain(): void {
    if (this.busy) return;
    this.busy = true;
    try {
      for (let event = this.queue.shift(); event && !this.stopped; event = this.queue.shift()) {
        this.applyStep(this.options.stepper.step(this.current, event));
      }
    } finally {
      this.busy = false;
    }
  }

  private applyStep(step: ReturnType<Stepper<Context>['step']>): void {
    this.current = { value: step.value, context: step.context };
    for (const id of step.disarm) {
      this.timers.get(id)?.cancel();
      this.timers.delete(id);
    }
    for (const [id, delayMs] of step.arm) this.arm(id, delayMs);
    if (step.changed) this.options.onChange?.(this.current, step.done);
    for (const effect of step.effects) this.perform(effect);
  }

  private arm(id: string, delayMs: number): void {
    this.timers.get(id)?.cancel();
    const timer = this.options.clock.after(delayMs, () => {
      this.timers.delete(id);
      this.send({ type: id });
    });
    this.timers.set(id, timer);
  }

  private perform(effect: Effect): void {
    this.options.perform(effect).then(
      (event) => event && this.send(event),
      (error: unknown) => {
        const message = error instanceof Error ? error.message : String(error);
        this.options.trace.log('warn', 'effect failed', { effect: effect.type, message });
        this.send({ type: 'effect.failed', effect: effect.type, message, error });
      },
    );
  }
}
