// `retry` of the dead letters that have no event for an actor: unrouted stream messages, and publications.
import { createMachine } from 'xstate';
import { defineKind, publish } from '../../../index.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { resultOf } from '../../support/bulk-result.ts';
import { meteredService } from '../../support/growth/service.ts';
import { add, journalKind } from '../../support/journal.ts';

const broken = () => {
  throw new TypeError('no tariff');
};
const BUGS = {
  actor: { actor: ({ tokens }: any) => (tokens[1] === 'slow' ? 'slow' : broken()) },
  event: { event: ({ tokens, json }: any) => (tokens[1] === 'slow' ? json() : broken()) },
};

async function started(Kind: any) {
  const { client, clock, run, start, stop, world } = meteredService();
  const { bus, store } = world('publisher');
  const jetStream = jetStreamOf(store);
  await jetStream.createStream('ITEMS', ['items.>']);
  await run(start([Kind]));
  const deploy = async (subscription: object = {}) => {
    await run(stop());
    await run(start([journalKind(subscription)]));
  };
  const send = async (id: string, ...events: object[]) => {
    for (const event of events) bus.publish(`items.${id}`, encode(event));
    await clock.advance(2_000);
  };
  const items = async (id: string) => (await run<any>(client.actor(Kind, id).get())).status.context.items;
  const letters = async (): Promise<any[]> => (await run(client.list('deadletters'))).items;
  const retry = async () => {
    const [{ cause }] = (await run(client.failures())) as any;
    return run(client.actors(Kind, { cause }).retry());
  };
  return { client, clock, run, bus, jetStream, deploy, send, items, letters, retry, Kind };
}

test.each(['actor', 'event'] as const)(
  'a message on which %s threw is applied once, although the fixed release reads it again',
  async (place) => {
    const { client, clock, run, deploy, send, items, letters, retry, Kind } = await started(
      journalKind(BUGS[place]),
    );
    await send('slow', add(1));
    await run(client.actor(Kind, 'slow').pause());
    await send('slow', add(2));
    await send('a', add(1), add(2));
    await deploy();
    const [{ metadata }] = await letters();
    await expect(run(client.redeliver(metadata.name))).rejects.toThrow('unacknowledged messages');
    await run(client.actor(Kind, 'slow').resume());
    await clock.advance(30_000);
    expect(await retry()).toMatchObject({ failed: 0, messages: 2 });
    expect([await items('a'), await items('slow'), await letters()]).toEqual([[1, 2], [1, 2], []]);
  },
);

test('retry keeps a message that still has no event, and deletes one that is skipped now', async () => {
  const { client, run, deploy, send, items, letters, Kind } = await started(journalKind(BUGS.event));
  await send('a', add(1), {}, add(0), add(2));
  expect(await run(client.failures())).toMatchObject([
    { actors: 1, messages: 4, release: expect.any(String), stack: expect.stringContaining('rerouting.long') },
  ]);
  await deploy({ event: ({ json }: any) => (json().item === 0 ? null : json()) });
  expect(await run(client.actor(Kind, 'a').retry())).toMatchObject({ messages: 3, skipped: 1 });
  expect([await items('a'), await letters()]).toMatchObject([
    [1, 2],
    [{ spec: { streamMessage: { sequence: 2 } } }],
  ]);
});

test('a message comes from its dead letter, or from the stream if 0.5.0 has stored that', async () => {
  const { client, run, jetStream, deploy, send, items, letters, retry } = await started(
    journalKind(BUGS.actor),
  );
  await send('a', add(1), add(2), add(3));
  const sequenceOf = ({ spec }: any) => spec.streamMessage.sequence;
  const [first, , third] = (await letters()).sort((left, right) => sequenceOf(left) - sequenceOf(right));
  const streamMessage = { timeMicros: null, headers: null };
  for (const { metadata } of [first, third])
    await run(client.resource('deadletters').patch(metadata.name, { spec: { streamMessage } } as any));
  await deploy();
  await run(client.redeliver(first.metadata.name));
  await jetStream.deleteStream('ITEMS');
  await jetStream.createStream('ITEMS', ['items.>']);
  await send('b', add(7), add(8), add(9));
  expect(await resultOf(retry())).toMatchObject({
    succeeded: 1,
    failures: [{ message: expect.stringContaining('no longer has message 3') }],
  });
  expect(await items('a')).toEqual([1, 2]);
});

test('a wider subscription leaves a dead letter to its redelivery', async () => {
  const { deploy, send, items, retry } = await started(journalKind(BUGS.actor));
  await send('a', add(1));
  await deploy({ subject: 'items.>' });
  expect(await retry()).toMatchObject({ messages: 1, failed: 0 });
  expect(await items('a')).toEqual([1]);
});

test('retry by cause publishes the failed publications again, in their order', async () => {
  const actions = publish(({ event }: any) => ({ stream: 'ORDERS', subject: 'orders.a', data: event.n }));
  const machine = createMachine({ on: { order: { actions } } } as any);
  const { client, clock, run, bus, letters, retry, Kind } = await started(
    defineKind({ kind: 'Shop', machine }),
  );
  const stored: unknown[] = [];
  let isFixed = false;
  bus.subscribe('orders.*', (message) => {
    if (isFixed) stored.push(decode(message.data));
    message.respond(
      encode(
        isFixed ? { stream: 'ORDERS' } : { error: { code: 400, err_code: 10_109, description: 'sealed' } },
      ),
    );
  });
  for (const n of [1, 2, 3]) await run((client.actor(Kind, 'a') as any).send({ type: 'order', n }));
  await clock.advance(10_000);
  expect(await resultOf(retry())).toMatchObject({ failed: 3 });
  isFixed = true;
  expect(await retry()).toMatchObject({ failed: 0, messages: 3 });
  expect([stored, await letters()]).toEqual([[1, 2, 3], []]);
});
