// The calls that hosts record for an open page: what they have, who gets it, and their limits.
import { startCluster } from 'troupe';
import { CALL_LOG_LIMITS, CallLog } from '../../../actors/resources/inspect/call-log.ts';
import { clientOf } from '../../../client/index.ts';
import { healthOf } from '../../../dashboard/model/actor-health.ts';
import { idOfKey } from '../../../messaging/identity.ts';
import { CALL_RECORDING_MS } from '../../../messaging/recorded-call.ts';
import { Mailer, Order, SHOP, Wallet } from '../../support/handler-shop.ts';
import { injectLimits } from '../../support/limits.ts';
import { grantOf } from '../../support/rbac.ts';

const ORDER = 'orders_actors_troupe_dev.default.o1';
const WALLET = 'wallets_actors_troupe_dev.default.ann';
const MAILER = 'mailers_actors_troupe_dev.default.ann';

const start = (options = {}) =>
  startCluster({ time: 'virtual', nodes: 0, definitions: SHOP.kinds, logger: SHOP.logger, ...options });
const inspect = async (client: any, key: string, calls = true) =>
  (await client.raw.ask('inspect', idOfKey(key), { options: { calls } })).value;
const callsOf = async (client: any, key: string) => (await inspect(client, key)).owner.calls.items;
const range = (length: number) => Array.from({ length }, (_, at) => at);

test('[long] each sort of call has its caller, outcome, changes and caused work', async () => {
  await using cluster = await start();
  for (const key of [ORDER, WALLET, MAILER]) await inspect(cluster, key);
  const order = Order.of(cluster, 'o1');
  await order.open({ customer: 'ann', remindIn: '1s' }, { caller: 'ann' });
  await order.add({ sku: 'tea', cents: 5 });
  await expect(order.add({ sku: 1 })).rejects.toThrow();
  await cluster.advance('2s');
  await order.place({ card: '4242' });
  await expect(order.add({ sku: 'tea', cents: 5 })).rejects.toThrow();
  await expect(order.ship()).rejects.toThrow();
  await order.total();
  const { owner, actor } = await inspect(cluster, ORDER);
  const mail = { type: 'send', to: MAILER, method: 'mail' };
  const reminder = { type: 'timer', name: 'reminder', method: 'remind' };
  expect(owner.calls.items).toMatchObject([
    {
      method: 'open',
      sort: 'mutation',
      from: 'api',
      caller: 'ann',
      changes: [{ path: '/customer', before: '""', after: '"ann"' }],
      caused: [reminder],
    },
    { method: 'add', outcome: 'returned', input: '{"sku":"tea","cents":5}', result: '5', caused: [] },
    { method: 'add', outcome: 'rejected', changes: [] },
    { method: 'remind', timer: 'timer reminder', caused: [mail, reminder] },
    {
      method: 'place',
      sort: 'handler',
      user: 'admin',
      input: '{"card":"4242"}',
      result: '{"balance":9995}',
      changes: [{ path: '/stage', after: '"placed"' }],
      caused: [
        { type: 'call', to: WALLET, outcome: 'returned' },
        mail,
        { ...mail, dueMs: expect.any(Number) },
        { name: 'dispatch' },
        { type: 'cancel', name: 'reminder' },
      ],
    },
    { method: 'add', outcome: 'refused', error: 'the order is already placed' },
    { method: 'ship', outcome: 'failed', error: 'RangeError: no carrier serves this address', caused: [] },
    { method: 'total', sort: 'query', result: '5' },
  ]);
  expect(actor.timers).toMatchObject([
    { label: 'delayed send', to: MAILER },
    { label: 'dispatch', method: 'ship' },
  ]);
  expect(owner.methods).toContainEqual({ name: 'remind', sort: 'mutation' });
  expect(await callsOf(cluster, WALLET)).toMatchObject([{ from: ORDER, input: '5', result: '9995' }]);
});

test('[long] attempts, waiting sends and schedules are one call each', async () => {
  await using cluster = await start();
  await inspect(cluster, MAILER);
  for (const input of ['flaky', 'bounce']) await cluster.actor(Mailer, 'ann').send({ type: 'mail', input });
  const retrying = await inspect(cluster, MAILER);
  expect(retrying.owner.calls.items).toMatchObject([{ outcome: 'running', failedAttempts: 1 }]);
  expect(healthOf(retrying, {}, cluster.clock.now()).title).toBe('Retrying');
  expect(retrying.actor.timers).toContainEqual(expect.objectContaining({ label: 'next attempt' }));
  await cluster.advance('10s');
  const { owner, actor } = await inspect(cluster, MAILER);
  expect(owner.calls.items).toMatchObject([
    { input: '"flaky"', outcome: 'returned', failedAttempts: 1, caused: [] },
    { input: '"bounce"', outcome: 'failed', from: 'api', error: 'Error: the server is busy', caused: [] },
  ]);
  await cluster.advance(actor.timers[0].dueMs - cluster.clock.now() - 1_000);
  await inspect(cluster, MAILER);
  await cluster.advance('2s');
  expect((await callsOf(cluster, MAILER)).at(-1)).toMatchObject({
    method: 'reset',
    timer: expect.stringMatching(/^schedule nightly/),
    changes: [{ after: '0' }],
  });
});

test('[long] calls are recorded only while a page asks, add no commit, and are erased with their actor', async () => {
  await using cluster = await start();
  const commitsOf = async (id: string) => {
    await Promise.all(range(20).map(() => Wallet.of(cluster, id).charge(1)));
    return (await cluster.history('wallets', id)).changes.length;
  };
  await commitsOf('first');
  expect((await inspect(cluster, WALLET, false)).owner.calls).toBeUndefined();
  const unrecorded = await commitsOf('bob');
  expect(await callsOf(cluster, WALLET.replace('ann', 'bob'))).toEqual([]);
  expect(await commitsOf('ann')).toBe(unrecorded);
  expect(unrecorded).toBeLessThan(20);
  expect((await callsOf(cluster, WALLET)).map(({ changes }: any) => Number(changes[0].after))).toEqual(
    range(20).map((at) => 9_999 - at),
  );
  await cluster.actor(Wallet, 'ann').erase();
  expect(await callsOf(cluster, WALLET)).toEqual([]);
  await Wallet.of(cluster, 'ann').charge(1);
  await cluster.advance(CALL_RECORDING_MS + 1);
  expect(await callsOf(cluster, WALLET)).toEqual([]);
});

test('[long] values need the subresource calls, and other actors are named only to those who may get them', async () => {
  await using cluster = await start();
  const userWith = async (username: string, ...resources: string[]) => {
    await cluster.apply(
      grantOf(username, [{ apiGroups: ['actors.troupe.dev'], resources, verbs: ['get'] }], 'default'),
    );
    return clientOf({ ...cluster.raw.requester, cluster: 'dev', onBehalfOf: { username, groups: [] } });
  };
  await inspect(cluster, ORDER);
  await Order.of(cluster, 'o1').open({ customer: 'ann' });
  await Order.of(cluster, 'o1').place({ card: 'hunter2' }, { caller: 'eve@example.com' });
  const viewer = await userWith('viewer', 'orders');
  const history = JSON.stringify(await viewer.history('orders', 'o1'));
  expect(history).toContain('wallets_actors_troupe_dev._._');
  expect(history).not.toMatch(/hunter2|default\.ann/);
  const seen = await inspect(viewer, ORDER);
  expect(seen.owner.calls).toMatchObject({ areValuesHidden: true, items: [{}, { outcome: 'returned' }] });
  expect(JSON.stringify(seen)).not.toMatch(/hunter2|balance|eve@|default\.ann/);
  const granted = JSON.stringify(await inspect(await userWith('developer', 'orders', 'orders/calls'), ORDER));
  expect(granted).toMatch(/hunter2.*balance.*eve@/);
  expect(granted).not.toContain('default.ann');
});

test('[long] the audit log has an inspection without its calls', async () => {
  const events: any[] = [];
  const policy = {
    apiVersion: 'audit.k8s.io/v1',
    kind: 'Policy',
    rules: [{ level: 'RequestResponse', verbs: ['get'] }],
  };
  await using cluster = await start({
    audit: { policy, onEvent: (event: object) => void events.push(event) },
  });
  await inspect(cluster, MAILER);
  await Mailer.of(cluster, 'ann').mail('hunter2');
  expect(await callsOf(cluster, MAILER)).toMatchObject([{ input: '"hunter2"' }]);
  await cluster.advance('5s');
  expect(JSON.stringify(events).match(/"Inspection"|hunter2/g)).toEqual(['"Inspection"', '"Inspection"']);
});

describe('the limits', () => {
  const open = () => {
    const log = new CallLog({ now: () => 0, monotonic: () => 0 } as never);
    log.watch('watched', false);
    const call = (key: string, input: unknown, sort: any = 'mutation', states?: any) =>
      log.ended(key, { event: { type: 'a', input }, sort }, { outcome: 'returned', output: input, states });
    return { call, of: (key: string) => log.watch(key, false) };
  };

  test('an actor keeps its latest calls, and queries displace only half of them', () => {
    const { call, of } = open();
    for (const at of range(300)) call('watched', at, at < 150 ? 'mutation' : 'query');
    expect(of('watched').map(({ input }) => Number(input))).toEqual(
      [100, 250].flatMap((first) => range(50).map((at) => first + at)),
    );
  });

  test('actors without an open page share a rate', () => {
    const { call, of } = open();
    for (const at of range(300)) call(`a${at}`, at);
    call('watched', 1);
    expect(range(300).flatMap((at) => of(`a${at}`))).toHaveLength(CALL_LOG_LIMITS.unwatchedPerSecond);
    expect(of('watched')).toHaveLength(1);
  });

  test('values, actors and the whole log are bounded in bytes', () => {
    injectLimits(CALL_LOG_LIMITS, { bytes: 100_000, bytesPerActor: 30_000 });
    const { call, of } = open();
    for (const at of range(40))
      call(at < 10 ? 'watched' : `a${at}`, '€'.repeat(9_000), 'mutation', [[], range(50)]);
    expect(of('watched')).toMatchObject([{}, { input: `"${'€'.repeat(1_999)}…`, moreChanges: 30 }]);
    expect(range(40).filter((at) => of(`a${at}`).length > 0)).toEqual([35, 36, 37, 38, 39]);
  });
});

test.each([
  ['Healthy', {}, {}],
  ['Stuck', { actor: { stuck: {} } }, {}],
  ['Unknown', {}, undefined],
  ['Failed work', {}, { cause: {} }],
  ['Failed work', { refusedBy: [{}] }, {}],
  ['Not served', { isUnserved: true }, {}],
  ['Retrying', { actor: { isRetrying: true } }, {}],
  ['Cancelled', { actor: { isCancelled: true } }, {}],
  ['Overdue', { actor: { timers: [{ name: 'expire', dueMs: 0 }] } }, {}],
  ['Healthy', { actor: { timers: [{ name: 'troupe.edited', dueMs: 0 }] } }, {}],
])('the health is %s for %j with the dead letters %j', (title, inspection: any, letters: any) => {
  expect(healthOf(inspection, letters, 3_600_000).title).toBe(title);
});
