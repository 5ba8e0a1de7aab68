// The audit's kind of handlers.
import * as library from '../../../library/actors/index.ts';
import { unchecked } from '../unchecked-inputs.ts';
import { callsOf, childrenOf, isImmediate, kindOf, type Work } from './plan.ts';
import { eventOf, type Outcome, type Program, sendsOf, WORK_SCHEMA } from './program.ts';

/** The attempts get the stored exception of a call, so only an operator's `retry` gets the handler past it. */
const ENDLESS = {
  attempts: Infinity,
  backOffMs: 20_000,
  retryIf: ({ code, details }: any) => code === 'STEP_FAILED' && !details?.lost,
};

/** True if a handler changes the key of a call, and has another call with the same receiver and method. */
function mixesKeys(work: Work): boolean {
  const calls = callsOf(work).filter(({ via }) => via.startsWith('call'));
  const hasPeer = (call: Work) =>
    calls.some((one) => one !== call && one.to === call.to && isImmediate(one) === isImmediate(call));
  return (
    calls.some((call) => call.variant?.startsWith('keyed') && hasPeer(call)) ||
    childrenOf(work).some(mixesKeys)
  );
}

export function walletOf(program: Program) {
  const { coverage, journal } = program.outside;
  const troupe: any = coverage.watch('troupe/actors', { ...library });
  const ring = program.hasChanged('renamed method') ? 'chime' : 'ring';

  function pass(way: any, work: Work, options?: object) {
    const methods = way(program.kinds[kindOf(work.to)], work.to, options);
    return methods[eventOf(work).type](kindOf(work.to) === 'Job' ? { input: work } : work);
  }

  function apply(scope: any, work: Work, outcome?: Outcome) {
    const { state, id, log, send, refuse } = scope;
    const timers = coverage.watch('timers', scope.timers);
    const { next } = work;
    program.apply(state, work, id, outcome);
    if (work.via === 'timer') state.due[work.token] = scope.dueAt;
    log.append(work.token);
    if (work.extra === 'cancel timer' || next?.via === 'timer') {
      if (state.timer && !state.applied[state.timer]) state.answers[state.timer] = 'cancelled';
      state.timer = next?.via === 'timer' ? next.token : '';
      if (state.timer) timers.set('next', next!.delayMs)[isImmediate(next!) ? ring : 'run'](next);
      else timers.cancel('next');
    }
    for (const sent of sendsOf(work, outcome)) {
      const delay = sent.via === 'delayed send' ? sent.delayMs : undefined;
      pass(
        send,
        sent,
        coverage.given('send', { delay, onRefused: program.has('onRefused') ? 'refused' : undefined }),
      );
    }
    if (work.conduct === 'refuse') refuse('refused on purpose');
    return work.token;
  }

  const note = (scope: any, work: Work) => apply(coverage.watch('scope', scope), work);

  // The fixed program takes Troupe's advice, and has the key in both releases.
  const hasKeys = () => program.release === 1 || program.outside.isEnding;

  async function run(given: any, work: Work) {
    const scope = coverage.watch('scope', given);
    function ask(call: Work) {
      const { token, via, variant = '' } = call;
      const isKeyed = variant.startsWith('keyed') && hasKeys();
      const options =
        via === 'call with a key' || isKeyed ? coverage.given('call', { key: token }) : undefined;
      const input = variant.endsWith('now') ? { ...call, at: scope.now } : call;
      // The amount can be set between two runs, and only a call with a key may change its input.
      const paid = via === 'call with a key' && { amount: scope.state.amount };
      return pass(scope.call, { ...input, ...paid }, options);
    }
    const means = { ask, send: (sent: Work) => pass(scope.send, sent), refuse: scope.refuse };
    return apply(scope, work, await program.perform(work, scope, means));
  }

  // Such a key must change in the handler's own source (docs/reference/handlers.md). Any other changes as in a helper.
  if (journal.plan.steps.some(({ work }) => mixesKeys(work)))
    run.toString = () => `run with keys: ${hasKeys()}`;

  const isEndless = program.has('endless policy');
  const isNoteAsync = program.hasChanged('mutation becomes handler');
  const options = {
    ...program.optionsOf('Wallet', troupe.upgradeState),
    state: program.initial,
    stateSchema: program.dataSchema(),
    retry: isEndless ? { ...program.retryPolicy, ...ENDLESS } : program.retryPolicy,
    inputs: program.has('schemas') ? { note: WORK_SCHEMA, run: WORK_SCHEMA } : unchecked('note', 'run'),
    publicState: ({ applied }: any) => ({ applied }),
    queries: { tokens: (scope: any) => Object.keys(coverage.watch('scope', scope).state.applied) },
    mutations: {
      ...(!isNoteAsync && { note }),
      [ring]: note,
      // The fixed release has both names.
      ...(program.outside.isEnding && { ring: note, chime: note }),
      refused({ state }: any, { input }: any) {
        state.answers[(input.input ?? input).token] = 'declined';
      },
      tick: ({ state, id, dueAt }: any) => program.tick(state, id, dueAt),
      joined: (scope: any) => void scope.state.online.push(coverage.watch('scope', scope).caller),
      left: ({ state, caller }: any) => void state.online.splice(state.online.indexOf(caller), 1),
    },
    handlers: { run, ...(isNoteAsync && { note: async (scope: any, work: Work) => note(scope, work) }) },
  };
  return troupe.defineHandlers(coverage.given('defineHandlers', options));
}
