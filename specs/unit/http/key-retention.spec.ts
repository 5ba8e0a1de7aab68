// An `Idempotency-Key` that a caller has chosen lasts for a day, and one that a page has generated for two minutes.
import { defineHandlers, serve } from 'troupe/actors';
import { PAGE } from '../../../schemas/custom/page-protocol.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';

const Wallet = defineHandlers({
  kind: 'Wallet',
  state: { cents: 0 },
  inputs: unchecked('credit', 'topUp'),
  mutations: { credit: ({ state }) => (state.cents += 1) },
  handlers: { topUp: async ({ state }) => (state.cents += 1) },
});

test.each(['credit', 'topUp'])('%s', async (type) => {
  await using app = await serve({ kinds: [Wallet], time: 'virtual' });
  const handler = app.handler({ authorize: () => true });
  const post = async (id: string, accept: string) => {
    const headers = { accept, 'content-type': 'application/json', 'idempotency-key': 'k' };
    const init = { method: 'POST', headers, body: JSON.stringify({ type }) };
    const response = await handler(new Request(`http://localhost/actors/wallets/${id}/ask`, init));
    return ((await response.json()) as any).reply.output;
  };
  const postBoth = async () => [
    await post('webhook', '*/*'),
    await post('page', `application/json, ${PAGE}`),
  ];
  const outputs = [];
  for (const pause of ['100s', '30s', '23h', '1h', '1s']) {
    outputs.push(await postBoth());
    await app.advance(pause);
  }
  expect(outputs).toEqual([
    [1, 1],
    [1, 1],
    [1, 2],
    [1, 3],
    [2, 4],
  ]);
});
