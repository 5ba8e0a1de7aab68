// No JSON reaches a user's actor with an integer that parsing has rounded.
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import express from 'express';
import { defineHandlers, idOf, serve, toNodeListener } from 'troupe/actors';
import { sagaBank } from '../../support/saga-bank.ts';
import { unchecked } from '../../support/unchecked-inputs.ts';

/** The second is the maximum of int64, which a manifest may have. */
const ROUNDED = ['1234567890123456781', '9223372036854775807'];

const Account = defineHandlers({
  kind: 'Account',
  state: {},
  inputs: unchecked('credit'),
  mutations: { credit: (_scope, _input: unknown) => {} },
  subscribes: [
    {
      stream: 'PAYMENTS',
      actor: (message) => String(message.json<{ account: unknown }>().account),
      event: () => ({ type: 'credit', input: 1 }),
    },
  ],
});
const start = () => serve({ kinds: [Account], streams: { PAYMENTS: ['payments'] } });

test('a stream message with one is a dead letter', async () => {
  await using app = await start();
  for (const id of [...ROUNDED, '9007199254740991', `"${ROUNDED[0]}"`])
    await app.streams.publish('payments', `{"account":${id}}`);
  await app.streams.drained();
  const { items } = await app.resource(Account).list();
  expect(items.map(idOf)).toEqual([ROUNDED[0], '9007199254740991']);
  const message = expect.stringContaining('account is an integer above 2^53');
  expect(await app.failures()).toMatchObject([{ message, messages: 2 }]);
});

test.each(ROUNDED)('an event, an edit or a bulk operation with %s is refused', async (digits) => {
  const { world, client, run, entries } = await sagaBank();
  const event = `{"type":"credit","input":${digits}}`;
  for (const [verb, body] of [
    ['send', event],
    ['edit', `{"state":{"entries":[${digits}]}}`],
  ]) {
    const subject = `troupe.dev.api.${verb}.wallets.default.ada`;
    const reply = await run(world('go').bus.request(subject, Buffer.from(body!), { timeoutMs: 5_000 }));
    expect(Buffer.from(reply.data).toString()).toContain('above 2^53');
  }
  const spec = { kind: 'wallets.actors.troupe.dev', verb: 'send', all: true, body: event };
  const operation = {
    apiVersion: 'messaging.troupe.dev/v1',
    kind: 'BulkOperation',
    metadata: { name: 'b' },
    spec,
  };
  await expect(run(client.create(operation as never))).rejects.toThrow('above 2^53');
  expect(await entries()).toEqual([]);
});

test.each([
  ['a parser', express.json(), [400, 400, 200]],
  ['the raw body', express.raw({ type: '*/*' }), [400, 200, 200]],
])('behind Express with %s, a request with one is refused', async (_, parser, expected) => {
  await using app = await start();
  const listener = toNodeListener(app.handler({ authorize: () => true }));
  await using server = createServer(express().use(parser).use('/actors', listener));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/actors/accounts/a/ask`;
  const statuses = [];
  for (const digits of [ROUNDED[0], '9007199254740992', '1']) {
    const headers = { 'content-type': 'application/json', connection: 'close' };
    const body = `{"type":"credit","input":${digits}}`;
    statuses.push((await fetch(url, { method: 'POST', headers, body })).status);
  }
  expect(statuses).toEqual(expected);
});
