// Dead letters: what is stored, its bounds, and redelivery through the client and the command.
import { assign, createMachine, fromCallback, sendTo } from 'xstate';
import { encodeRecord } from '../../../actors/runtime/index.ts';
import { excessOf, PER_KIND } from '../../../actors/user-kinds/dead-letters/retention.ts';
import { ownDeadLetter, ownStreamLetter } from '../../../actors/user-kinds/hosting/relayed-dead-letters.ts';
import { actorOf, defineKind, publish } from '../../../index.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import { injectLimits } from '../../support/limits.ts';
import { MachineHost } from '../../support/machine-host.ts';

const INBOXES = 'inboxes.actors.troupe.dev';

async function started() {
  const bug = { isFixed: false };
  const add: any = assign(({ context, event }: any) => {
    if (!bug.isFixed) throw new Error('broken');
    return { items: [...context.items, event.item] };
  });
  const listening = {
    invoke: { src: fromCallback(({ sendBack }) => sendBack({ type: 'add', item: 'heard' })) },
  };
  const machine = createMachine({
    context: { items: [] },
    initial: 'idle',
    states: { idle: { on: { listen: 'listening' } }, listening },
    on: { add: { actions: add } },
  });
  const Inbox: any = defineKind({ kind: 'Inbox', machine });
  const target = ({ event }: any) => actorOf(event.kind ?? Inbox, 'main');
  const on = {
    relay: { actions: sendTo(target, ({ event }: any) => ({ type: 'add', item: event.item })) },
    publish: { actions: publish(({ event }: any) => event.message) },
    'outbox.failed': { actions: assign({ failure: ({ event }: any) => `${event.code}: ${event.message}` }) },
  };
  const Sender: any = defineKind({ kind: 'Sender', machine: createMachine({ context: {}, on } as any) });
  const host = await MachineHost.start(Inbox, Sender);
  const [inbox, sender]: any[] = [host.api.actor(Inbox, 'main'), host.api.actor(Sender, 'a')];
  await host.run(inbox.apply({}));
  const status = async (actor: any) => (await host.run<any>(actor.get())).status;
  const letters = async (fieldSelector?: string): Promise<any[]> =>
    (await host.run(host.api.list('deadletters', { fieldSelector }))).items;
  return { host, bug, inbox, sender, letters, status, Sender, Inbox };
}

test('the events of an actor, a client and a callback are stored, and each is redelivered once', async () => {
  const { host, bug, inbox, sender, letters, status } = await started();
  await host.run(sender.send({ type: 'relay', item: 12n }));
  await expect(host.run(inbox.send({ type: 'add', item: 'sent' }))).rejects.toThrow('broken');
  await host.run(inbox.send({ type: 'listen' }));
  const [[relayed], [sent], [heard]] = [
    await letters('spec.origin=actor'),
    await letters('spec.origin=client'),
    await letters('spec.origin=invocation'),
  ];
  expect(relayed.spec).toEqual({
    kind: 'senders.actors.troupe.dev',
    origin: 'actor',
    code: 'STEP_FAILED',
    message: 'add: broken',
    stack: expect.stringContaining('dead-letters.spec.ts'),
    release: expect.stringMatching(/^[0-9a-f]{12}$/),
    final: 'Reported',
    sender: 'senders_actors_troupe_dev.default.a',
    receiver: { kind: INBOXES, namespace: 'default', name: 'main' },
    type: 'add',
    event: '{"type":"add","item":{"$troupe":"bigint","value":"12"}}',
  });
  const redeliver = ({ metadata }: any, options = {}) => host.api.redeliver(metadata.name, options);
  await expect(host.run(redeliver(relayed))).rejects.toMatchObject({ code: 'STEP_FAILED' });
  expect((await letters()).map(({ spec }) => spec.redeliveries).sort()).toEqual([1, undefined, undefined]);
  bug.isFixed = true;
  await host.run(Promise.all([redeliver(relayed), redeliver(relayed)]));
  for (const letter of [sent, sent, heard]) await host.run(redeliver(letter, { requestId: 'one' }));
  expect([(await status(inbox)).context.items, await letters()]).toEqual([['12', 'sent', 'heard'], []]);
  await expect(host.run(redeliver(sent))).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('a publication fails if its stream cannot take it, and is redelivered when the stream can [long]', async () => {
  const { host, sender, letters, status } = await started();
  const nats = host.world.network.bus('nats');
  let config = {};
  nats.subscribe('$JS.API.STREAM.INFO.ORDERS', (message) => message.respond(encode({ config })));
  const cases: [object, string][] = [
    [{ subjects: ['other.>'] }, 'NOT_FOUND: stream "ORDERS" does not capture the subject "orders.a"'],
    [
      { subjects: ['orders.*'], no_ack: true },
      'BAD_REQUEST: stream "ORDERS" has "no_ack", so it confirms no message',
    ],
    [
      { subjects: ['orders.*'], max_bytes: 3 },
      'TOO_LARGE: the message exceeds "max_bytes" of stream "ORDERS"',
    ],
  ];
  for (const [given, failure] of cases) {
    config = given;
    await host.run(
      sender.send({ type: 'publish', message: { stream: 'ORDERS', subject: 'orders.a', data: { n: 1 } } }),
    );
    await host.clock.advance(60_000);
    expect((await status(sender)).context).toEqual({ failure });
  }
  const stored: unknown[] = [];
  nats.subscribe('orders.*', (message) => {
    stored.push(decode(message.data));
    message.respond(encode({ stream: 'ORDERS' }));
  });
  await host.run(host.api.redeliver((await letters())[0].metadata.name));
  expect([stored, (await letters()).length]).toEqual([[{ n: 1 }], 2]);
});

test('a message to a kind that no service can host fails, and one whose service is down blocks visibly [long]', async () => {
  const { host, sender, status, Sender, Inbox } = await started();
  const versions = [
    { name: 'v1', served: true, storage: true, schema: { openAPIV3Schema: { type: 'object' } } },
  ];
  const spec = {
    group: 'example.dev',
    names: { kind: 'Note', plural: 'notes' },
    scope: 'Namespaced',
    versions,
  };
  const metadata = { name: 'notes.example.dev' };
  await host.run(
    host.api.create({
      apiVersion: 'apiextensions.k8s.io/v1',
      kind: 'CustomResourceDefinition',
      metadata,
      spec,
    } as any),
  );
  await host.run(sender.send({ type: 'relay', kind: metadata.name }));
  await host.clock.advance(60_000);
  expect((await status(sender)).context.failure).toMatch(/^NOT_FOUND: notes.example.dev accept no events/);
  await host.crash([Sender]);
  await host.run(sender.send({ type: 'relay' }));
  await host.clock.advance(240_000);
  expect((await status(sender)).conditions).toBeUndefined();
  await host.clock.advance(150_000);
  expect((await status(sender)).conditions).toMatchObject([{ type: 'Stuck', reason: 'OutboxBlocked' }]);
  await host.serve([Inbox]);
  await host.clock.advance(30_000);
  expect((await status(sender)).conditions).toBeUndefined();
});

test("the limits drop the oldest copies of clients' errors", () => {
  const letters = [
    { key: 'old', kind: 'a', bytes: 1 },
    { key: 'large', kind: 'b', bytes: 8 },
    { key: 'newer', kind: 'b', bytes: 3 },
    { key: 'new', kind: 'a', bytes: 1 },
  ].map((letter, revision) => ({ ...letter, revision }));
  const perKind = { count: 2, bytes: 10 };
  expect(excessOf(letters, perKind)).toEqual(['large']);
  expect(excessOf(letters, perKind, { count: 2, bytes: 99 })).toEqual(['large', 'old']);
});

test.each([
  ['64 KiB of dead letters', { bytes: 65_536 }, 20_000, 3],
  ['16 MiB of dead letters [long]', {}, 250_000, 66],
])('a kind keeps at most %s', async (_size, limits, bytes, fitting) => {
  injectLimits(PER_KIND, limits);
  const { host, inbox, letters } = await started();
  for (let n = 0; n < fitting + 4; n += 1)
    await host.run(inbox.send({ type: 'add', n, item: 'x'.repeat(bytes) }).catch(() => {}));
  await host.clock.advance(3_000);
  const kept = (await letters())
    .map(({ spec }) => JSON.parse(spec.event).n)
    .sort((left, right) => left - right);
  expect(kept).toEqual(Array.from({ length: fitting }, (_, at) => at + 4));
});

test('a forged dead letter reaches neither a reserved subject nor a verb', async () => {
  const { host } = await started();
  const receiver = { kind: INBOXES, namespace: 'default', name: 'main' };
  const cases: [object, string][] = [
    [{ publication: '{"subject":"troupe.spec.api.list.pods._._"}' }, 'is reserved'],
    [{ receiver, event: '{"type":"object.delete"}' }, 'a reserved one'],
    [{ receiver: { ...receiver, kind: 'pods' }, event: '{"type":"a"}' }, 'a Pod accepts no events'],
    [{ receiver: { ...receiver, namespace: '*' }, event: '{"type":"a"}' }, 'not a valid name'],
    [{ receiver, event: '{' }, 'not JSON'],
    [{ receiver, truncated: true }, 'too large to keep'],
  ];
  for (const [index, [fields, text]] of cases.entries()) {
    const spec = { kind: INBOXES, origin: 'actor', code: 'CONFLICT', ...fields };
    await host.run(
      host.api.create({
        apiVersion: 'messaging.troupe.dev/v1',
        kind: 'DeadLetter',
        metadata: { name: `l${index}` },
        spec,
      } as any),
    );
    await expect(host.run(host.api.redeliver(`l${index}`))).rejects.toThrow(text);
  }
});

test('a limited service reads only the dead letters of its own subscriptions', async () => {
  const grant = {
    kinds: [INBOXES],
    owns: [],
    watches: [],
    sends: [],
    publish: [],
    streams: ['A'],
    namespace: 'shop',
  };
  const read = async (kind: string, stream?: string) => {
    const object = { metadata: { name: 'l' }, spec: { kind, streamMessage: stream && { stream } } };
    const value = encodeRecord({ object, actor: { value: 'stored', context: {}, deadlines: {} } } as any);
    const bucket: any = { get: async (key: string) => ({ key, operation: 'put', value }) };
    return (await ownStreamLetter(grant, bucket, { plural: 'deadletters', namespace: 'default', name: 'l' }))
      ?.key;
  };
  const found = [read(INBOXES, 'A'), read(INBOXES, 'B'), read(INBOXES), read('b.c', 'A')];
  expect(await Promise.all(found)).toEqual(['deadletters.shop.l', undefined, undefined, undefined]);
});

test('a limited service stores only its own dead letters, and one beyond its grant is FORBIDDEN', () => {
  const grant = {
    kinds: [INBOXES],
    owns: [],
    watches: [],
    sends: [],
    publish: ['a.*'],
    streams: [],
    namespace: 'shop',
  };
  const id = { plural: 'deadletters', namespace: 'default', name: 'l' };
  const relayed = (spec: object, type = 'object.create'): any =>
    ownDeadLetter(grant, id, {
      type,
      body: { metadata: { finalizers: ['a/b'] }, spec: { kind: INBOXES, code: 'X', ...spec } },
    });
  expect(relayed({}).event.body.metadata).toEqual({ name: 'l', namespace: 'shop' });
  const body = { metadata: { annotations: { 'troupe.dev/copy': 'true', a: 'b' } }, spec: { kind: INBOXES } };
  const { event }: any = ownDeadLetter(grant, id, { type: 'object.create', body });
  expect(event.body.metadata.annotations).toEqual({ 'troupe.dev/copy': 'true' });
  const to = (kind: string, namespace: string) => ({ event: '{}', receiver: { kind, namespace, name: 'a' } });
  const specs = [
    to(INBOXES, 'shop'),
    { publication: '{"subject":"a.b"}' },
    to(INBOXES, 'other'),
    to('b.c', 'shop'),
    { publication: '{"subject":"b"}' },
  ];
  expect(specs.map((spec) => relayed(spec).event.body.spec.code)).toEqual([
    'X',
    'X',
    'FORBIDDEN',
    'FORBIDDEN',
    'FORBIDDEN',
  ]);
  expect(() => relayed({ kind: 'b.c' })).toThrow('may not host');
  expect(() => relayed({}, 'object.delete')).toThrow('may only create');
});
