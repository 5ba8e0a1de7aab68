// The kinds of the call contract. Each takes payments, refuses a negative one, and throws for `THROWS` cents.

import { assign, fromPromise, setup } from 'xstate';
import { z } from 'zod';
import { askActor, defineHandlers, defineKind, refuse, stepCaller } from '../../../library/actors/index.ts';
import { unchecked } from '../unchecked-inputs.ts';
import type { Call } from './library-call.ts';

export const THROWS = 13;
export const SECRET = 'hunter2';
export const REASON = 'no refunds';
export const INVALID = 'whole cents only';

export interface Payment {
  /** The ID of the actor. */
  readonly id: string;
  readonly cents: number;
  /** The caller that the actor must get. */
  readonly user?: string;
}

export interface Site {
  readonly replica: string;
  readonly release: number;
  /** Reports that a payment has reached its actor. Resolves when its work may end. */
  checkpoint(id: string): Promise<unknown>;
}

// Each caller must get the stored exception. rerun-failed.long.spec.ts and the audit cover the reruns.
const requestIds = { rerunFailed: false };
const subscribes = (kind: string) => [
  { stream: 'PAYMENTS', subject: `payments.${kind}.*`, actor: ({ tokens }: any) => tokens[2] },
];

function charged({ id, cents }: Payment): number {
  if (cents === THROWS) throw Object.assign(new Error(`${SECRET} of ${id}`), { card: SECRET });
  return cents;
}

function checkCaller({ user }: Payment, caller: string | undefined): void {
  if (caller !== user) throw new Error(`the caller is ${caller}, and not ${user}`);
}

/** `pay` ends in one step. `charge` ends in `paid` or `failed`, after an invocation. */
function billOf({ replica, release, checkpoint }: Site) {
  const refusal = {
    guard: ({ event }: any) => {
      void checkpoint(event.input.id);
      checkCaller(event.input, stepCaller());
      return event.input.cents < 0;
    },
    actions: refuse(REASON),
  };
  const add = (cents: (event: any) => number) =>
    assign({ total: ({ context, event }: any) => context.total + cents(event) });
  const charge = fromPromise(({ input }: any) => checkpoint(input.id).then(() => charged(input)));
  const receipt = ({ event }: any) => ({ paid: event.input.cents, by: event.input.id });
  const machine = setup({ actors: { charge } }).createMachine({
    context: { total: 0, ...(release > 1 && { currency: 'EUR' }) },
    initial: 'idle',
    on: { open: { actions: add(() => 0) }, like: '.paid' },
    states: {
      idle: {
        on: {
          pay: [refusal, { actions: add(({ input }) => charged(input)) }],
          charge: [refusal, { target: 'running' }],
        },
      },
      running: {
        invoke: {
          src: 'charge',
          input: ({ event }: any) => event.input,
          onDone: { target: 'paid', actions: add(({ output }) => output) },
          onError: 'failed',
        },
      },
      paid: { always: 'idle' },
      failed: { type: 'final' },
      ...(release > 1 && { disputed: {} }),
    },
  } as any);
  return defineKind({
    kind: 'Bill',
    machine,
    requestIds,
    subscribes: subscribes('Bill'),
    status: ({ value, context }: any) => ({ phase: value, state: context }),
    replies: {
      pay: receipt,
      charge: receipt,
      like: () => 'liked',
      open: () => replica,
      where: () => replica,
    },
  } as any);
}

function walletOf({ replica, release, checkpoint }: Site) {
  return defineHandlers({
    kind: 'Wallet',
    requestIds,
    state: { total: 0, ...(release > 1 && { currency: 'EUR' }) },
    subscribes: subscribes('Wallet'),
    inputs: {
      ...unchecked('open', 'like', 'statement'),
      pay: z.object({ id: z.string(), cents: z.number().int(INVALID), user: z.string().optional() }),
    },
    handlers: {
      open: async () => replica,
      like: async () => 'liked',
      statement: async () => 'x'.repeat(9_000),
      async pay({ state, caller, refuse }, payment: Payment) {
        state.total += payment.cents;
        await checkpoint(payment.id);
        checkCaller(payment, caller);
        if (payment.cents < 0) refuse(REASON);
        return { paid: charged(payment), by: payment.id };
      },
      ...(release > 1 && { dispute: async () => {} }),
    },
  });
}

function tillOf({ replica, release, checkpoint }: Site) {
  return defineHandlers({
    kind: 'Till',
    requestIds,
    state: { total: 0, ...(release > 1 && { currency: 'EUR' }) },
    subscribes: subscribes('Till'),
    inputs: {
      ...unchecked('open', 'like', 'statement'),
      pay: z.object({ id: z.string(), cents: z.number().int(INVALID), user: z.string().optional() }),
    },
    queries: { where: () => replica },
    mutations: {
      open: () => replica,
      like: () => 'liked',
      statement: () => 'x'.repeat(9_000),
      pay({ state, caller, refuse }, payment) {
        state.total += payment.cents;
        void checkpoint(payment.id);
        checkCaller(payment, caller);
        if (payment.cents < 0) refuse(REASON);
        return { paid: charged(payment), by: payment.id };
      },
    },
  });
}

export function kindsOf(site: Site): Record<Call['kind'], any> {
  return { Bill: billOf(site), Wallet: walletOf(site), Till: tillOf(site) };
}

/** Its event is named after the kind to ask. Its reply is what `onDone` or `onError` got. */
export function askerOf({ Bill, Wallet, Till }: ReturnType<typeof kindsOf>): any {
  const end = (seen: (event: any) => object) => ({
    target: 'done',
    actions: assign(({ event }) => seen(event)),
  });
  const asking = (src: string) => ({
    invoke: {
      src,
      input: ({ event }: any) => event.input,
      onDone: end(({ output }) => ({ result: output })),
      onError: end(({ error }) => ({ code: error.code, text: error.message })),
    },
  });
  const machine = setup({
    actors: { Bill: askActor(Bill), Wallet: askActor(Wallet), Till: askActor(Till) },
  }).createMachine({
    initial: 'idle',
    states: {
      idle: { on: { Bill: 'bill', Wallet: 'wallet', Till: 'till' } },
      bill: asking('Bill'),
      wallet: asking('Wallet'),
      till: asking('Till'),
      done: {},
    },
  } as any);
  const seen = ({ context }: any) => context;
  return defineKind({ kind: 'Asker', machine, replies: { Bill: seen, Wallet: seen, Till: seen } } as any);
}

/** Its handlers pass a payment on, and return what they saw. */
export function relayOf(kinds: ReturnType<typeof kindsOf>): any {
  const relay =
    (way: 'call' | 'send') =>
    async (context: any, { kind, id, event }: Call) => {
      try {
        return { result: await context[way](kinds[kind], id).pay(kind === 'Bill' ? event : event.input) };
      } catch (error: any) {
        return { code: error.code, text: error.message };
      }
    };
  return defineHandlers({ kind: 'Relay', state: {}, handlers: { call: relay('call'), send: relay('send') } });
}
