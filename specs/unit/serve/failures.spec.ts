// `app.failures`: failed work is listed and counted by kind and cause.
import { startCluster } from 'troupe';
import { defineHandlers, defineKind, serve } from 'troupe/actors';
import { assign, createMachine } from 'xstate';
import { authorizedRequest } from '../../../actors/access/user-requests.ts';
import { clientOf } from '../../../client/index.ts';
import { UserCredentials } from '../../../daemon/signing/user-credentials.ts';
import { grantOf, rule } from '../../support/rbac.ts';

const logger = { debug() {}, info() {}, warn() {}, error() {} };
const range = (length: number) => Array.from({ length }, (_, at) => at);

const Order = defineKind({
  kind: 'Order',
  machine: createMachine({
    context: { cents: 0 },
    initial: 'new',
    states: {
      new: { on: { pay: { target: 'paid', actions: assign({ cents: ({ event }) => event.cents }) } } },
      paid: { after: { 1000: { target: 'done', actions: assign(({ context }) => price(context.cents)) } } },
      done: {},
    },
  }),
});

function price(cents: number) {
  if (cents > 1_000) throw new RangeError(`${cents} cents exceed the limit`);
  if (cents < 0) throw new TypeError(`cannot refund ${-cents} cents`);
  return {};
}

const Wallet = defineHandlers({
  kind: 'Wallet',
  state: {},
  handlers: {
    async credit(_context, { cents }: { cents: number }) {
      throw new Error(`cannot add ${cents} cents`);
    },
  },
});

async function failedApp() {
  const app = await serve({ kinds: [Order, Wallet], time: 'virtual', logger });
  for (const at of range(7)) await app.actor(Order, `big ${at}`).send({ type: 'pay', cents: 2_000 + at });
  await app.actor(Order, 'fine').send({ type: 'pay', cents: 5 });
  await app.advance('5s');
  await app.actor(Order, { namespace: 'default', id: 'refund' }).send({ type: 'pay', cents: -3 });
  await app.advance('5s');
  for (const at of range(6))
    await app.actor(Wallet, `w${at % 2}`).send({ type: 'credit', input: { cents: at } } as never);
  await app.advance('5s');
  return app;
}

test('stuck actors and dead letters are grouped by kind and cause, the most recent first', async () => {
  await using app = await failedApp();
  const failures = await app.failures();
  expect(failures).toMatchObject([
    { kind: 'wallets.actors.troupe.dev', sort: 'deadLetter', name: 'credit', actors: 2, messages: 6 },
    { kind: 'orders.actors.troupe.dev', sort: 'stuck', actors: 1, messages: 0, samples: [{ id: 'refund' }] },
    { kind: 'orders.actors.troupe.dev', sort: 'stuck', reason: 'StepFailed', actors: 7, messages: 0 },
  ]);
  const [letters, , large] = failures;
  expect(large).toMatchObject({
    message: expect.stringContaining('cents exceed the limit'),
    stack: expect.stringContaining('price'),
    samples: range(5).map((at) => ({ namespace: 'default', id: `big ${at}` })),
    command: `troupe actor retry orders --cause ${large!.cause}`,
  });
  expect(Date.parse(letters!.firstSeen!)).toBeGreaterThan(Date.parse(large!.lastSeen!));
  expect(await app.failures(Wallet)).toEqual([letters]);
  expect(await app.failures(undefined, { cause: large!.cause })).toEqual([large]);
  expect(await app.failures(Order, { namespace: 'other' })).toEqual([]);
  await app.advance('10m');
  expect(await app.failures()).toEqual(failures);
});

test('an invalid kind or option is refused', async () => {
  await using app = await serve({ kinds: [Order], time: 'virtual' });
  await expect(app.failures({ cause: 'abcd1234' } as never)).rejects.toThrow('kind must be');
  await expect(app.failures(Order, { cause: '3fa1' })).rejects.toThrow('8 hexadecimal digits');
  await expect(app.failures(Order, { limit: 1 } as never)).rejects.toThrow('limit');
  await expect(app.failures('deadletters' as never)).rejects.toThrow('not a kind from defineKind');
  expect(await app.failures()).toEqual([]);
});

test("[long] a cluster's user gets the failures that its roles allow, and a warning for the others", async () => {
  await using cluster = await startCluster({
    definitions: [Order, Wallet],
    nodes: 0,
    time: 'virtual',
    logger,
  });
  await cluster.actor(Order, 'a').send({ type: 'pay', cents: -1 });
  await cluster.actor(Wallet, 'w').send({ type: 'credit', input: { cents: 1 } } as never);
  await cluster.apply(grantOf('ann', [rule('list', 'orders', 'actors.troupe.dev')], 'default'));
  await cluster.advance('5s');
  const onWarning = jest.fn();
  const { kernel } = cluster.hosts[0]!;
  const credentials = new UserCredentials({ world: kernel.world, context: { cluster: 'dev', server: '' } });
  const issued = credentials.issue({ username: 'ann', groups: [], ttlMs: 3_600_000 });
  const [{ credential }] = await Promise.all([issued, cluster.advance('2s')]);
  const { requester } = cluster.raw;
  // Does what a host does with a request on a user's subject.
  const request = async (subject: string, data: Uint8Array, { headers, ...options }: any) => {
    const own = subject.replace('.api.', `.user.${credential.id}.api.`);
    const checked = authorizedRequest(kernel, {
      subject: own,
      data,
      headers,
      reply: undefined,
      respond() {},
    });
    await Promise.allSettled([checked, cluster.advance(10)]);
    const allowed = await checked;
    return requester.bus.request(allowed.subject, allowed.data, { ...options, headers: allowed.headers });
  };
  const bus: any = { request, subscribe() {} };
  const ann = clientOf({ ...requester, bus, cluster: 'dev', onWarning });
  expect((await cluster.failures()).map(({ sort }) => sort).sort()).toEqual(['deadLetter', 'stuck']);
  expect(await ann.failures(undefined, { namespace: 'default' })).toMatchObject([
    { sort: 'stuck', actors: 1 },
  ]);
  expect(onWarning.mock.calls.flat()).toEqual([
    expect.stringContaining('wallets'),
    expect.stringContaining('deadletters'),
  ]);
  await expect(ann.failures(Order)).rejects.toMatchObject({ code: 'FORBIDDEN' });
  await expect(ann.failures(Wallet, { namespace: 'default' })).rejects.toMatchObject({ code: 'FORBIDDEN' });
});
