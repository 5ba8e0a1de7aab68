// A child machine that runs a generated body with `askActor`. It continues after any error, and outputs its answers.
import { assign, createMachine, enqueueActions } from 'xstate';
import { answerOf, type Journal, replyTo } from './journal.ts';
import { callsOf, kindOf, type Statement, type Work } from './plan.ts';
import { eventOf } from './program.ts';

/** Only a timeout ends a cycle of machines. Troupe ends one that passes the call of a Wallet's handler. */
export function askInputOf(work: Work): object {
  return { id: work.to, event: eventOf(work), ...(kindOf(work.to) === 'Job' && { timeoutMs: 30_000 }) };
}

/** `actors` has the logic `askWallet` and `askJob`. */
export function askerOf(journal: Journal, actors: any) {
  const current = ({ work, at }: any): Statement => work.body[at];
  const start = enqueueActions(({ context, enqueue }: any) => {
    for (const call of current(context).calls)
      enqueue.spawnChild(`ask${kindOf(call.to)}`, {
        id: call.token,
        input: askInputOf(call),
      });
  });
  const noteAnswer = assign(({ context, event }: any) => {
    const call = callsOf(context.work).find(({ token }) => event.type.endsWith(`.${token}`))!;
    const answer = event.error ? answerOf(event.error) : replyTo(call);
    if (answer === 'declined') journal.find(call.token, call.to).wasErrorSeen = true;
    return { answers: { ...context.answers, [call.token]: answer } };
  });
  function hasEnded({ context }: any): boolean {
    const { form, calls } = current(context);
    const isAnswered = ({ token }: Work) => token in context.answers;
    return (
      form === 'no await' || calls.every(isAnswered) || (form === 'Promise.race' && calls.some(isAnswered))
    );
  }
  const advance = assign(({ context }: any) => ({ at: context.at + 1 }));
  const config = {
    context: ({ input }: any) => ({ ...input, at: 0, answers: {} }),
    output: ({ context: { answers } }: any) => ({ answers }),
    on: { 'xstate.done.actor.*': { actions: noteAnswer }, 'xstate.error.actor.*': { actions: noteAnswer } },
    initial: 'next',
    states: {
      next: { always: [{ guard: ({ context }: any) => !current(context), target: 'end' }, 'waiting'] },
      waiting: { entry: start, always: { guard: hasEnded, target: 'next', actions: advance } },
      end: { type: 'final' },
    },
  };
  return createMachine(config as any, { actors });
}
