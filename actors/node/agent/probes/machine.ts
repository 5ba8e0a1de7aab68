// One probe of one run of a container: when it asks, and when its answers add up to a verdict. Never touches the world.
// It speaks only when the verdict changes, so that a thousand good answers cost nothing but themselves.

import { assign, enqueueActions, setup } from 'xstate';
import { eventOf, ownEffect } from '../../../kernel/registry/machine-types.ts';

export type ProbeName = 'startup' | 'liveness' | 'readiness';

export interface ProbeSettings {
  readonly name: ProbeName;
  /** Until the first question. */
  readonly delayMs: number;
  readonly periodMs: number;
  /** Answers in a row that make a verdict. */
  readonly successes: number;
  readonly failures: number;
}

export interface ProbeContext {
  readonly settings: ProbeSettings;
  /** The last answer, and how often it came in a row. */
  readonly last?: boolean;
  readonly row: number;
  /** Nothing is known of a startup probe; a container lives until its liveness probe says otherwise. */
  readonly verdict?: boolean;
  /** A question is under way. */
  readonly isAsking: boolean;
  /** The period was over before the answer came. */
  readonly isLate: boolean;
}

export type ProbeEvent =
  | { type: 'probe.answered'; ok: boolean; output: string }
  /** Nobody knows: it was not the container that failed. */
  | { type: 'probe.failed'; output: string }
  | { type: 'effect.failed'; message: string };

interface Judgement {
  readonly row: number;
  readonly verdict: boolean | undefined;
}

/** Pure: what one more answer makes of those before it. */
export function judge({ settings, last, row, verdict }: ProbeContext, ok: boolean): Judgement {
  const next = ok === last ? row + 1 : 1;
  const enough = next >= (ok ? settings.successes : settings.failures);
  return { row: next, verdict: enough ? ok : verdict };
}

/** A startup probe is over with its verdict, a liveness probe with a bad one. */
function endsWith({ settings }: ProbeContext, verdict: boolean | undefined): boolean {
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
    noteFailure: effect() as (arg: unknown, params: { output: string; isUnknown: boolean }) => void,
    turn: effect() as (arg: unknown, params: { ok: boolean }) => void,
    asks: assign({ isAsking: true, isLate: false }),
    isHeard: assign({ isAsking: false }),
    runLate: assign({ isLate: true }),
    take: enqueueActions(({ context, event, enqueue }) => {
      const { ok, output } = eventOf(event, 'probe.answered');
      const { row, verdict } = judge(context, ok);
      enqueue.assign({ last: ok, row, verdict, isAsking: false });
      if (!ok) enqueue(ownEffect({ type: 'noteFailure', params: { output, isUnknown: false } }));
      if (verdict !== undefined && verdict !== context.verdict) {
        enqueue(ownEffect({ type: 'turn', params: { ok: verdict } }));
      }
    }),
    noteUnknown: enqueueActions(({ event, enqueue }) => {
      const output = 'output' in event ? event.output : event.message;
      enqueue(ownEffect({ type: 'noteFailure', params: { output, isUnknown: true } }));
    }),
  },
  guards: {
    isAsking: ({ context }) => context.isAsking,
    isLate: ({ context }) => context.isLate,
    isLast: ({ context, event }) =>
      endsWith(context, judge(context, eventOf(event, 'probe.answered').ok).verdict),
  },
  delays: {
    delay: ({ context }) => context.settings.delayMs,
    period: ({ context }) => context.settings.periodMs,
  },
}).createMachine({
  id: 'probe',
  context: { settings: KUBERNETES_DEFAULTS, row: 0, isAsking: false, isLate: false },
  initial: 'waiting',
  states: {
    waiting: { tags: 'settled', after: { delay: 'probing' } },
    probing: {
      tags: 'settled',
      entry: ['asks', 'ask'],
      after: {
        period: [
          { guard: 'isAsking', actions: 'runLate' },
          { target: 'probing', reenter: true },
        ],
      },
      on: {
        'probe.answered': [
          { guard: 'isLast', target: 'over', actions: 'take' },
          { guard: 'isLate', target: 'probing', reenter: true, actions: 'take' },
          { actions: 'take' },
        ],
        'probe.failed': [
          { guard: 'isLate', target: 'probing', reenter: true, actions: 'noteUnknown' },
          { actions: ['isHeard', 'noteUnknown'] },
        ],
        'effect.failed': [{ guard: 'isLate', target: 'probing', reenter: true }, { actions: 'isHeard' }],
      },
    },
    over: { type: 'final' },
  },
});
