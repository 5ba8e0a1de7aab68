// Wallets, and sagas whose handlers a spec writes and replaces.
import { createHash } from 'node:crypto';
import { defineHandlers } from '../../library/actors/index.ts';
import { resultOf } from './bulk-result.ts';
import { meteredService } from './growth/service.ts';

export const Wallet: any = defineHandlers({
  kind: 'Wallet',
  state: { entries: [] as unknown[] },
  queries: { entries: ({ state }) => state.entries },
  mutations: {
    debit: ({ state }, input: any) => void state.entries.push(-(input.cents ?? input)),
    credit: ({ state }, cents: number) => void state.entries.push(cents),
    deny: ({ refuse }) => refuse('no funds'),
    statement: ({ state }) =>
      createHash('shake256', { outputLength: 7_500 })
        .update(`${state.entries.push(0)}`)
        .digest('base64'),
  },
});

export const named = (method: string, outcome = 'applied') => ({ id: 'ada', method, outcome });

export function fail(): never {
  throw new Error('the bank is down');
}

type Body = (scope: any, input: any) => unknown;

export async function sagaBank(options: object = {}, others: any[] = []) {
  const code = {} as Record<'pay' | 'order' | 'note', Body>;
  const pay = (scope: any, input: any) => code.pay(scope, input);
  // As in a deploy, another body changes the source of the handler.
  pay.toString = () => String(code.pay);
  const Saga: any = defineHandlers({
    kind: 'Saga',
    state: {},
    mutations: { note: (scope: any, input: any): any => code.note(scope, input) },
    handlers: {
      pay,
      order: (scope: any, input: any) => code.order(scope, input),
    },
    ...options,
  });
  const service = meteredService();
  const { client, run } = service;
  const kinds = [Wallet, Saga, ...others];
  await run(service.start(kinds));
  const actor = (id = 'a'): any => client.actor(Saga, id);
  return {
    ...service,
    code,
    Saga,
    kinds,
    actor,
    send: (type = 'pay', id = 'a') => run(actor(id).send({ type })),
    /** Resolves to the result or to the error. */
    ask: (type = 'pay', how?: object) =>
      run<any>(
        Saga.of(client, 'a')
          [type](undefined, how)
          .catch((error: unknown) => error),
      ),
    retry: () => run(resultOf(client.actors(Saga, { all: true }).retry())),
    entries: () => run(Wallet.of(client, 'ada').entries()),
    failures: () => run(client.failures()),
    letters: async (): Promise<any[]> => (await run(client.list('deadletters'))).items,
  };
}
