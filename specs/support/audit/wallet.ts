// The audit's kind of handlers.
import { defineHandlers } from '../../../library/actors/index.ts';
import { isImmediate, kindOf, type Work } from './plan.ts';
import { eventOf, type Program, WORK_SCHEMA } from './program.ts';

const onState = (change: (state: any) => object) => (record: any) => {
  const { actor } = record;
  return {
    ...record,
    actor: { ...actor, context: { ...actor.context, state: change(actor.context.state) } },
  };
};

export function walletOf(program: Program) {
  const { coverage } = program.outside;
  const ring = program.hasChanged('renamed method') ? 'chime' : 'ring';

  function pass(way: any, work: Work, options?: object) {
    const methods = way(program.kinds[kindOf(work.to)], work.to, options);
    return methods[eventOf(work).type](kindOf(work.to) === 'Job' ? { input: work } : work);
  }

  function apply(scope: any, work: Work, answer?: any) {
    const { state, id, log, send, refuse } = scope;
    const timers = coverage.watch('timers', scope.timers);
    const { next } = work;
    program.apply(state, work, id, answer);
    log.append(work.token);
    if (work.extra === 'cancel timer' || next?.via === 'timer') {
      if (state.timer && !state.applied[state.timer]) state.answers[state.timer] = 'cancelled';
      state.timer = next?.via === 'timer' ? next.token : '';
      if (state.timer) timers.set('next', next!.delayMs)[isImmediate(next!) ? ring : 'run'](next);
      else timers.cancel('next');
    }
    if (next?.via === 'actor sends') pass(send, next);
    if (next?.via === 'delayed send') pass(send, next, coverage.given('send', { delay: next.delayMs }));
    if (work.conduct === 'refuse') refuse('refused on purpose');
    return work.token;
  }

  const note = (scope: any, work: Work) => apply(coverage.watch('scope', scope), work);

  async function run(given: any, work: Work) {
    const scope = coverage.watch('scope', given);
    const { next } = work;
    const options = next?.via === 'call with a key' ? coverage.given('call', { key: 'next' }) : undefined;
    const call = next?.via.startsWith('call') ? async () => await pass(scope.call, next, options) : undefined;
    return apply(scope, work, await program.perform(work, scope, call));
  }

  const isNoteAsync = program.hasChanged('mutation becomes handler');
  const options = {
    ...program.optionsOf('Wallet', onState),
    state: program.initial,
    retry: program.retryPolicy,
    inputs: program.has('schemas') ? { note: WORK_SCHEMA, run: WORK_SCHEMA } : undefined,
    publicState: ({ applied }: any) => ({ applied }),
    queries: { tokens: (scope: any) => Object.keys(coverage.watch('scope', scope).state.applied) },
    mutations: {
      ...(!isNoteAsync && { note }),
      [ring]: note,
      tick: ({ state, id }: any) => program.tick(state, id),
      joined: (scope: any) => void scope.state.online.push(coverage.watch('scope', scope).caller),
      left: ({ state, caller }: any) => void state.online.splice(state.online.indexOf(caller), 1),
    },
    handlers: { run, ...(isNoteAsync && { note: async (scope: any, work: Work) => note(scope, work) }) },
  };
  return defineHandlers(coverage.given('defineHandlers', options) as any);
}
