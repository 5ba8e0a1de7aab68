// What passes between the pure step of a user's machine and the code that runs after the commit.

import type { AnyActorLogic, AnyActorRef, AnyEventObject } from 'xstate';
import type { Ref, Restarts, StoredOutbox } from '../../runtime/index.ts';
import type { LogChange } from '../record/stored-log.ts';
import type { State } from '../record/stored-machine.ts';
import type { Charts } from './charts.ts';
import type { Effect, Steps } from './step.ts';

/** The effect of a `sendTo` whose target is an actor of another object. Its parameters are `{ to, event, cause }`. */
export const SEND = 'troupe.send';

/** The type of the event by which `publish` passes its message to `sendTo`. */
export const PUBLISH = 'troupe.publish';

/** The type of the event by which the actions of a log pass their changes to `sendTo`, and of its effect. */
export const LOG = 'troupe.log';

export interface LogEvent {
  readonly type: typeof LOG;
  /** The result of `defineLog`. A handler has only that of its kind. */
  readonly log?: object;
  readonly changes: readonly LogChange[];
}

/** The target of that `sendTo`. An event from outside that a machine forwards cannot have it. */
export const LOG_TARGET = {} as AnyActorRef;

/** An effect whose parameter is a function of the {@link StepRuntime}. */
export const LOCAL = 'troupe.local';

/** An effect with {@link RestoredRuns}, which the same commit adds to the outbox. */
export const RESTORE_RUNS = 'troupe.restoreRuns';
export type RestoredRuns = Pick<StoredOutbox, 'slots' | 'calls'>;

/** The operations that a step can request from its activation. */
export interface StepRuntime {
  start(ref: Ref): void;
  stop(ref: Ref): void;
  /** Reports an error with which the step has ended an invocation. */
  failed(ref: Ref, error: unknown): void;
  /** Sends an event to a running callback. */
  forward(ref: Ref, event: AnyEventObject): void;
  /** Aborts the entry effects of a state. */
  exit(state: string): void;
  /** Runs an action with a body. */
  run(name: string, action: () => unknown, traceparent?: string): void;
  log(values: readonly unknown[]): void;
  report(report: Report): void;
}

/** `traceparent` is that of the step, if it was committed. */
export type LocalWork = (runtime: StepRuntime, traceparent?: string) => void;

export function localEffect(perform: LocalWork): Effect {
  return { type: LOCAL, params: perform };
}

/** A message from code that runs after the commit. It is ignored if the invocation `from` is no longer running. */
export type Report =
  | { readonly type: 'event'; readonly from?: Ref; readonly to: Ref; readonly event: AnyEventObject }
  | { readonly type: 'address'; readonly from?: Ref; readonly to: unknown; readonly event: AnyEventObject }
  | { readonly type: 'snapshot' | 'done' | 'error'; readonly from: Ref; readonly value: unknown }
  | { readonly type: 'restarts'; readonly from: Ref; readonly key: Ref; readonly value: Restarts };

/** The property of an event that holds a report. It is a symbol, so no message from the bus can have it. */
export const REPORT = Symbol('report');

export interface ReportEvent extends AnyEventObject {
  readonly [REPORT]?: Report & { readonly id: string };
}

/** The ID of the report with this number in its queue. */
export function reportId(queue: string, number: number): string {
  return `${queue}#${number}`;
}

/** A queue's reports are applied in order, so the last one that was stored covers all earlier ones. */
export function isReportApplied(id: string, lastReport = ''): boolean {
  const at = id.lastIndexOf('#') + 1;
  if (at === 0) return id === lastReport;
  return lastReport.startsWith(id.slice(0, at)) && Number(id.slice(at)) <= Number(lastReport.slice(at));
}

/** Read access to the actors in a stored state. */
export interface ActorReader {
  /** The logic of a running child. */
  logicOf(ref: Ref): AnyActorLogic;
  /** Restores the machine, and throws if that fails. */
  snapshotOf(ref: Ref): ReturnType<AnyActorRef['getSnapshot']>;
}

/** The steps of a user's machine. */
export interface MachineSteps extends Steps {
  readonly charts: Charts;
  read(state: State): ActorReader;
}
