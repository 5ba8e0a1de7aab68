// The audit's machine. It has a state for each place of work, in which it defers further work.

import { assign, createMachine, enqueueActions, fromPromise } from 'xstate';
import { z } from 'zod';
import * as library from '../../../library/actors/index.ts';
import { isChargeRenamed, type Shape } from '../generated-releases.ts';
import { askerOf, askInputOf } from './asker.ts';
import { type Answer, answerOf, replyTo } from './journal.ts';
import { kindOf, type Work } from './plan.ts';
import { eventOf, type Outcome, type Program, STREAM, sendsOf, subjectOf, WORK_SCHEMA } from './program.ts';

const onContext = (change: (state: any) => object) => (record: any) => ({
  ...record,
  actor: { ...record.actor, context: change(record.actor.context) },
});

/** An action that changes a copy of the context in place. */
const changing = (change: (state: any, args: any) => unknown) =>
  assign((args: any) => {
    const state = JSON.parse(JSON.stringify(args.context));
    change(state, args);
    return state;
  });

export function jobOf(program: Program) {
  const { coverage, journal } = program.outside;
  const troupe: any = coverage.watch('troupe/actors', { ...library });
  const shape = journal.plan.shapes[program.hasChanged('edited machine') ? 1 : 0]!;
  const kindFor = ({ to }: Work) => program.kinds[kindOf(to)];

  const applying = (workOf: (args: any) => Work, outcomeOf?: (args: any) => Outcome | undefined) =>
    enqueueActions((args: any) => {
      const { enqueue, self } = args;
      const work = workOf(args);
      const { next } = work;
      const outcome = outcomeOf?.(args);
      enqueue(changing((state) => program.apply(state, work, self.id, outcome)));
      enqueue(program.log.append(work.token));
      const delay = next?.via === 'actor sends' ? undefined : next?.delayMs;
      for (const sent of sendsOf(work, outcome))
        enqueue.sendTo(troupe.actorOf(kindFor(sent), sent.to), eventOf(sent), { delay });
      if (next?.via === 'raise') enqueue.raise({ type: 'ring', input: next }, { delay });
      if (next?.via === 'publish')
        enqueue(troupe.publish({ stream: STREAM, subject: subjectOf(next), data: eventOf(next) }));
      if (work.extra === 'deleteSelf') enqueue(troupe.deleteSelf());
      // A timer that is refused would make its actor stuck for good.
      if (work.conduct === 'refuse' && work.via !== 'raise') enqueue(troupe.refuse('refused on purpose'));
    });
  const finishing = (outcomeOf: (args: any) => Outcome | undefined = ({ event }) => event.output) => ({
    target: 'done',
    actions: applying(({ context }) => context.work, outcomeOf),
  });
  const givingUp = {
    target: 'done',
    actions: changing((state) => Object.assign(state.answers, { [state.work.token]: 'cancelled' })),
  };

  const input = ({ context }: any) => ({ work: context.work });
  const promise = () =>
    fromPromise(({ input: { work }, self, signal }: any) =>
      program.perform(work, { id: work.to, key: troupe.invocationOf(self).key, signal }),
    );
  const invoking = (id: string | undefined, src: unknown) => ({
    invoke: { id, src, input, onDone: finishing(), onError: program.has('onError') ? givingUp : undefined },
  });
  const first =
    program.retryPolicy && shape.hasRetry ? troupe.withRetry(promise(), program.retryPolicy) : promise();
  const child = createMachine({
    context: (args: any) => args.input,
    output: ({ context }: any) => ({ answers: context.answers }),
    initial: 'working',
    states: {
      working: {
        invoke: {
          id: 'inner',
          src: promise(),
          input,
          onDone: { target: 'end', actions: assign(({ event }: any) => event.output) },
        },
      },
      end: { type: 'final' },
    },
  } as any);
  const answered = ({ work }: any, answer: Answer) => ({ answers: { [work.next.token]: answer } });
  const asking = (src: string) => ({
    invoke: {
      id: src,
      src,
      input: ({ context: { work } }: any) => askInputOf(work.next),
      onDone: finishing(({ context }) => answered(context, replyTo(context.work.next))),
      onError: finishing(({ context, event }) => answered(context, answerOf(event.error))),
    },
  });

  const invocation = shape.isRenamed ? 'billing' : 'charging';
  const busy = {
    [invocation]: invoking(shape.invokeId, shape.logic ?? first),
    secondinvocation: invoking('second', 'second'),
    childmachine: invoking('child', 'child'),
    effect: { entry: { type: 'perform', params: input }, on: { performed: finishing() } },
    after: { after: { workMs: finishing() } },
    askingMany: invoking('asker', 'asker'),
    askingWallet: asking('askWallet'),
    askingJob: asking('askJob'),
  };
  function stateFor({ place, next, body }: Work): string {
    if (place === 'asking' && body) return 'askingMany';
    if (place === 'asking') return next?.via === 'askActor' ? `asking${kindOf(next.to)}` : 'after';
    return place === 'invocation' ? invocation : place.replace(' ', '');
  }
  const run = Object.keys(busy).map((target) => ({
    guard: ({ event }: any) => stateFor(event.input) === target,
    target,
    actions: assign({ work: ({ event }: any) => event.input }),
  }));
  const reported = changing((state, { event }) => {
    state.answers[(event.event ?? event.data).input.token] = 'declined';
  });
  const config = {
    id: shape.machineId,
    context: { ...program.initial, work: null },
    initial: 'idle',
    on: {
      note: { actions: applying(({ event }) => event.input) },
      ring: { actions: applying(({ event }) => event.input) },
      run: { actions: troupe.defer() },
      tick: { actions: changing((state, { self, event }) => program.tick(state, self.id, event.dueAt)) },
      joined: { actions: changing(({ online }) => online.push(troupe.stepCaller())) },
      left: { actions: changing(({ online }, { event }) => online.splice(online.indexOf(event.caller), 1)) },
      ...(program.has('outbox.failed') && { 'outbox.failed': { actions: reported } }),
    },
    states: { idle: { on: { run } }, ...busy, done: { entry: assign({ work: null }), always: 'idle' } },
  };
  const asks = {
    askWallet: troupe.askActor('wallets.actors.troupe.dev'),
    askJob: troupe.askActor('jobs.actors.troupe.dev'),
  };
  const actors = {
    ...(shape.logic && { [shape.logic]: first }),
    ...asks,
    second: promise(),
    child,
    asker: askerOf(journal, asks),
  };

  async function perform({ work }: any, given: any) {
    const scope = coverage.watch('effect', given);
    const ask = (call: Work) =>
      scope[work.ms <= 50 && kindOf(call.to) === 'Job' ? 'send' : 'ask'](
        kindFor(call),
        call.to,
        eventOf(call),
      );
    return {
      type: 'performed',
      output: await program.perform(work, { id: scope.id, signal: scope.signal }, { ask }),
    };
  }

  const common = program.optionsOf('Job', ({ name, up, down }) => ({
    name,
    up: onContext(up),
    down: onContext(down),
  }));
  const renaming = { up: { charging: 'billing' }, down: { billing: 'charging' } };
  const chargeOf = ({ invokeId, machineId }: Shape) =>
    invokeId ?? `0.${machineId ?? '(machine)'}.${invocation}`;
  const options = {
    ...common,
    machine: createMachine(config as any, {
      actors,
      delays: { workMs: ({ context }: any) => context.work.ms },
    }),
    upgrades: [
      ...common.upgrades,
      ...(shape.isRenamed ? [troupe.renameStates(renaming)] : []),
      ...(isChargeRenamed(shape)
        ? [troupe.renameInvokes({ [chargeOf(shape.former!)]: chargeOf(shape) })]
        : []),
    ],
    events: program.has('schemas')
      ? z.looseObject({ type: z.string(), input: WORK_SCHEMA.optional() })
      : undefined,
    contextSchema: program.dataSchema('work'),
    effects: { perform },
    status: ({ value, context: { work: _, ...state } }: any) => ({ phase: value, state }),
    publicContext: ({ context: { applied } }: any) => ({ applied }),
    replies: { note: () => 'noted', tokens: ({ context }: any) => Object.keys(context.applied) },
  };
  return troupe.defineKind(coverage.given('defineKind', options));
}
