// The state machine of one probe for one run of a container: schedules the probe and applies the success and failure
// thresholds. It performs no I/O, and only reports when the overall result changes. Effects: `ask` runs the probe,
// `turn` reports a new overall result, and `recordFailure` records an Event. The final state is `over`.
//
// A new container often misses its first probe by a moment. Extra probes then follow at growing intervals, until one
// succeeds or the first period ends. Their failures are ignored, so they cannot cause a restart.

import { assign, enqueueActions, setup } from 'xstate';
import { eventOf, ownEffect } from '../../../resources/index.ts';

export type ProbeName = 'startup' | 'liveness' | 'readiness';

export interface ProbeSettings {
  readonly name: ProbeName;
  /** Delay before the first probe. */
  readonly delayMs: number;
  readonly periodMs: number;
  /** Consecutive results that change the overall result. */
  readonly successes: number;
  readonly failures: number;
}

export interface ProbeContext {
  readonly settings: ProbeSettings;
  /** The last result, and how many times in a row it occurred. */
  readonly last?: boolean;
  readonly consecutive: number;
  /** The overall result. Initially undefined for a startup probe, and true for a liveness probe. */
  readonly verdict?: boolean;
  /** A probe is in flight. */
  readonly isInFlight: boolean;
  /** The period elapsed before the result arrived. */
  readonly isLate: boolean;
  /** The wait before the next extra probe, or undefined if no more may run. */
  readonly extraMs?: number;
  /** The latest probe is an extra one. */
  readonly isExtra?: boolean;
}

export type ProbeEvent =
  | { type: 'probe.answered'; ok: boolean; output: string }
  /** The result is unknown, because the probe itself could not run. */
  | { type: 'probe.failed'; output: string }
  | { type: 'probe.repeat' }
  | { type: 'effect.failed'; message: string };

/** These give 11 extra probes in the default period. */
export const FIRST_EXTRA_MS = 100;
const EXTRA_GROWTH = 1.4;

interface ThresholdResult {
  readonly consecutive: number;
  readonly verdict: boolean | undefined;
}

/** Applies one more result to the thresholds. Pure. */
export function applyThresholds(
  { settings, last, consecutive, verdict, isExtra }: ProbeContext,
  ok: boolean,
): ThresholdResult {
  if (isExtra && !ok) return { consecutive, verdict };
  const next = ok === last ? consecutive + 1 : 1;
  const enough = next >= (ok ? settings.successes : settings.failures);
  return { consecutive: next, verdict: enough ? ok : verdict };
}

/** A startup probe is finished once it has an overall result, and a liveness probe once it has failed. */
function isFinalResult({ settings }: ProbeContext, verdict: boolean | undefined): boolean {
  if (settings.name === 'startup') return verdict !== undefined;
  return settings.name === 'liveness' && verdict === false;
}

const KUBERNETES_DEFAULTS: ProbeSettings = {
  name: 'readiness',
  delayMs: 1,
  periodMs: 10_000,
  successes: 1,
  failures: 3,
};

const effect = () => () => {};

export const probeMachine = setup({
  types: { context: {} as ProbeContext, events: {} as ProbeEvent, tags: {} as 'settled' },
  actions: {
    ask: effect(),
    recordFailure: effect() as (arg: unknown, params: { output: string; isUnknown: boolean }) => void,
    turn: effect() as (arg: unknown, params: { ok: boolean }) => void,
    setInFlight: assign({ isInFlight: true, isLate: false, isExtra: false }),
    setExtraInFlight: assign(({ context: { extraMs = 0 } }) => ({
      isInFlight: true,
      isExtra: true,
      extraMs: Math.round(extraMs * EXTRA_GROWTH),
    })),
    endExtras: assign({ extraMs: undefined }),
    clearInFlight: assign({ isInFlight: false }),
    setLate: assign({ isLate: true }),
    applyResult: enqueueActions(({ context, event, enqueue }) => {
      const { ok, output } = eventOf(event, 'probe.answered');
      const { consecutive, verdict } = applyThresholds(context, ok);
      enqueue.assign({ last: ok, consecutive, verdict, isInFlight: false });
      if (!ok && !context.isExtra)
        enqueue(ownEffect({ type: 'recordFailure', params: { output, isUnknown: false } }));
      if (!ok && context.extraMs !== undefined && !isFinalResult(context, verdict))
        enqueue.raise({ type: 'probe.repeat' }, { id: 'probe.repeat', delay: context.extraMs });
      if (verdict !== undefined && verdict !== context.verdict) {
        enqueue(ownEffect({ type: 'turn', params: { ok: verdict } }));
      }
    }),
    recordUnknown: enqueueActions(({ event, enqueue }) => {
      const output = 'output' in event ? event.output : eventOf(event, 'effect.failed').message;
      enqueue(ownEffect({ type: 'recordFailure', params: { output, isUnknown: true } }));
    }),
  },
  guards: {
    isInFlight: ({ context }) => context.isInFlight,
    isLate: ({ context }) => context.isLate,
    allowsExtra: ({ context }) => context.extraMs !== undefined,
    isLast: ({ context, event }) =>
      isFinalResult(context, applyThresholds(context, eventOf(event, 'probe.answered').ok).verdict),
  },
  delays: {
    delay: ({ context }) => context.settings.delayMs,
    period: ({ context }) => context.settings.periodMs,
  },
}).createMachine({
  id: 'probe',
  context: { settings: KUBERNETES_DEFAULTS, consecutive: 0, isInFlight: false, isLate: false },
  initial: 'waiting',
  states: {
    waiting: { tags: 'settled', after: { delay: 'probing' } },
    probing: {
      tags: 'settled',
      entry: ['setInFlight', 'ask'],
      after: {
        period: [
          { guard: 'isInFlight', actions: ['setLate', 'endExtras'] },
          { target: 'probing', reenter: true, actions: 'endExtras' },
        ],
      },
      on: {
        'probe.repeat': { guard: 'allowsExtra', actions: ['setExtraInFlight', 'ask'] },
        'probe.answered': [
          { guard: 'isLast', target: 'over', actions: 'applyResult' },
          { guard: 'isLate', target: 'probing', reenter: true, actions: 'applyResult' },
          { actions: 'applyResult' },
        ],
        'probe.failed': [
          { guard: 'isLate', target: 'probing', reenter: true, actions: 'recordUnknown' },
          { actions: ['clearInFlight', 'recordUnknown'] },
        ],
        'effect.failed': [
          { guard: 'isLate', target: 'probing', reenter: true },
          { actions: 'clearInFlight' },
        ],
      },
    },
    over: { type: 'final' },
  },
});
