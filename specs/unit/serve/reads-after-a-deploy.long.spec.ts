// Each way to read, as the first request after each sort of deploy. It gets the upgraded state.
import { assign, createMachine } from 'xstate';
import { requestRollback } from '../../../client/actor-rollback.ts';
import { clientOf } from '../../../client/index.ts';
import { defineKind, renameStates } from '../../../library/actors/index.ts';
import { createHandler } from '../../../library/http/handler.ts';
import { HEADER } from '../../../messaging/envelope.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import { render } from '../../../messaging/telemetry/exposition.ts';
import { range } from '../../support/growth/application.ts';
import { meteredService } from '../../support/growth/service.ts';
import { MachineHost } from '../../support/machine-host.ts';

const COUNT = 30;

const shown = ({ value, context }: any) => ({ phase: value, price: context.price });

function release({ state = 'open', status = shown, ...options }: any = {}): any {
  return defineKind({
    kind: 'Order',
    machine: createMachine({
      context: { owner: '', price: 0 },
      initial: state,
      on: { set: { actions: assign(({ event }: any) => event.fields) } },
      states: { [state]: {} },
    } as any),
    status,
    replies: { show: status },
    publicContext: ({ object }: any) => object.status ?? {},
    selectableFields: ['status.price'],
    ...options,
  });
}

const scale = (factor: number) => (record: any) => {
  const { context } = record.actor;
  return { ...record, actor: { ...record.actor, context: { ...context, price: context.price * factor } } };
};
const IN_CENTS = [{ name: 'scale', up: scale(100), down: scale(0.01) }];
const withOwner = (state: any) => ({ ...shown(state), owner: state.context.owner });

/** `status` is that of each order after the deploy, and `selector` matches all of them. */
const CHANGES: Record<string, { options: object; status: object; selector: string }> = {
  upgrades: {
    options: { upgrades: IN_CENTS },
    status: { phase: 'open', price: 300 },
    selector: 'status.price=300',
  },
  'a status function': {
    options: { status: ({ value, context }: any) => ({ phase: value, price: context.price + 1 }) },
    status: { phase: 'open', price: 4 },
    selector: 'status.price=4',
  },
  'a selectable field': {
    options: { status: withOwner, selectableFields: ['status.owner'] },
    status: { phase: 'open', price: 3, owner: 'ann' },
    selector: 'status.owner=ann',
  },
  'only a selectable field': {
    options: { selectableFields: ['status.phase'] },
    status: { phase: 'open', price: 3 },
    selector: 'status.phase=open',
  },
  'a renamed state': {
    options: { state: 'new', upgrades: [renameStates({ up: { open: 'new' }, down: { new: 'open' } })] },
    status: { phase: 'new', price: 3 },
    selector: 'state=new',
  },
};

async function take(events: AsyncIterable<any>, count: number) {
  const objects = [];
  for await (const { object } of events) if (objects.push(object) === count) break;
  return objects;
}

const statuses = (objects: any[]) => objects.map(({ status }) => status);
const last = `o${COUNT - 1}`;

/** Each resolves to the statuses that it has read: of the last order, or of all. */
const READS: Record<string, (app: any, selector: string) => Promise<object | object[]>> = {
  get: async ({ orders }) => (await orders.get(last)).status,
  'get from a cache': async ({ orders }) => (await orders.get(last, { resourceVersion: '0' })).status,
  query: ({ orders }) => orders.ref(last).ask({ type: 'show' }),
  until: async ({ orders }) => (await orders.ref(last).until(() => true)).status,
  'list by name': async ({ orders }) =>
    (await orders.list({ fieldSelector: `metadata.name=${last}` })).items[0].status,
  list: async ({ orders }) => statuses((await orders.list()).items),
  'list by field': async ({ orders }, fieldSelector) =>
    statuses((await orders.list({ fieldSelector })).items),
  async 'list in pages'({ orders }) {
    const pages = [await orders.list({ limit: 7 })];
    while (pages.at(-1).metadata.continue)
      pages.push(await orders.list({ limit: 7, continue: pages.at(-1).metadata.continue }));
    return statuses(pages.flatMap(({ items }) => items));
  },
  watch: async ({ orders }) => statuses(await take(orders.watch(), COUNT)),
  'watch by field': async ({ orders }, fieldSelector) =>
    statuses(await take(orders.watch({ fieldSelector }), COUNT)),
  snapshot: async ({ http }) => (await (await http(last)).json()).context,
  async 'event stream'({ http }) {
    for await (const chunk of (await http(`${last}/watch`)).body) {
      const data = /^data: ?(.*)/m.exec(Buffer.from(chunk).toString());
      if (data) return JSON.parse(data[1]!).context;
    }
  },
};

function readersOf(next: any, client: any, clock: any, source: () => any) {
  const parts = {
    client,
    clock,
    source,
    kinds: [next],
    trace: silentTrace,
    terminating: new AbortController().signal,
    inTime: <T>(work: Promise<T>) => work,
  };
  const handler = createHandler(parts, { authorize: () => true });
  const http = (path: string) => handler(new Request(`http://localhost/actors/orders/${path}`));
  return { orders: client.resource(next, { namespace: 'default' }), http };
}

/** The orders cannot be written for this long, so a read that does not wait gets their former state. */
function delayWrites({ faults }: any, clock: any, delayMs: number) {
  faults.onWrite = (_client: string, _bucket: string, key: string) =>
    key.startsWith('orders') && key.includes('.default.') ? 'loseRequest' : 'ok';
  clock.after(delayMs, () => delete faults.onWrite);
}

const fill = (client: any, first: any) =>
  Promise.all(
    range(COUNT).map((at) =>
      client.actor(first, `o${at}`).send({ type: 'set', fields: { owner: 'ann', price: 3 } }),
    ),
  );

/** A cluster's host has no code of the kind. */
async function deployInCluster(next: any) {
  const host = await MachineHost.start(release());
  const { clock, api, world } = host;
  await host.run(fill(api, release()));
  await host.run(host.service.stop());
  delayWrites(world.network, clock, 1_500);
  await host.serve([next]);
  return { clock, readers: readersOf(next, api, clock, () => host.service.hosts[0]), warnings: [] };
}

async function startOrders(idleRecordBytes?: number) {
  const service = meteredService(idleRecordBytes);
  const { clock, network, run, start, replicas } = service;
  const warnings: string[] = [];
  const client = clientOf({
    ...service.world('reader'),
    cluster: 'dev',
    onWarning: (one) => warnings.push(one),
  });
  const first = release();
  const order = (name: string): any => client.actor(first, name);
  await run(start([first]));
  await run(fill(client, first));

  async function deploy(next: any, delayMs = 1_500) {
    await run(service.stop());
    delayWrites(network, clock, delayMs);
    return startBeside(next);
  }

  /** Its readers reach only the new replica, as those in its own process do. */
  async function startBeside(next: any) {
    const former = replicas[0]?.name;
    await clock.until(start([next]));
    const { onMessage } = network.faults;
    network.faults.onMessage = (from: string, to: string, subject: string, ...rest: any[]) =>
      from === 'reader' && to === former && /\.api\.(get|list|watch)\./.test(subject)
        ? 'drop'
        : (onMessage as any)(from, to, subject, ...rest);
    return readersOf(next, client, clock, () => replicas.at(-1)!.replica.source);
  }

  async function condition() {
    const { items } = await clock.until(client.list('customresourcedefinitions'));
    return (items[0] as any).status.conditions.find(({ type }: any) => type === 'Upgraded');
  }
  const orders: any = client.resource(first, { namespace: 'default' });
  const count = async (fieldSelector: string) =>
    (await clock.until<any>(orders.list({ fieldSelector }))).items.length;
  return { ...service, order, orders, deploy, startBeside, warnings, condition, count };
}

const alone = (idleRecordBytes: number) => async (next: any) => {
  const app = await startOrders(idleRecordBytes);
  return { ...app, readers: await app.deploy(next) };
};

const mixed = (idleRecordBytes: number) => async (next: any) => {
  const app = await startOrders(idleRecordBytes);
  const readers = await app.startBeside(next);
  await app.clock.advance(3_000);
  return { ...app, readers };
};

const SETTINGS: Record<string, (next: any) => Promise<{ clock: any; readers: any; warnings: string[] }>> = {
  'a small kind': alone(1e6),
  'a large kind': alone(4_000),
  'a small kind with mixed releases': mixed(1e6),
  'a large kind with mixed releases': mixed(4_000),
  'a cluster': deployInCluster,
};

describe.each(Object.keys(SETTINGS))('in %s', (setting) => {
  // A query runs in the release of the actor's owner.
  const reads = Object.keys(READS).filter((read) => read !== 'query' || !setting.includes('mixed'));
  const cells = Object.keys(CHANGES).flatMap((change) => reads.map((read) => [read, change]));

  test.each(cells)('%s after a deploy of %s', async (read, change) => {
    const { options, status, selector } = CHANGES[change]!;
    const { clock, readers, warnings } = await SETTINGS[setting]!(release(options));
    const found = await clock.until(READS[read]!(readers, selector));
    // The index has the fields that the former release's replica stores.
    const usesIndex =
      setting === 'a large kind with mixed releases' && read === 'list by field' && warnings.length > 0;
    expect(warnings).toEqual(usesIndex ? [expect.stringContaining('several releases')] : []);
    const length = usesIndex ? found.length : COUNT;
    expect(found).toEqual(Array.isArray(found) ? range(length).map(() => status) : status);
  });
});

test.each([
  ['changes', { upgrades: IN_CENTS }],
  ['keeps', { upgrades: [{ name: 'scale', up: scale(1), down: scale(1) }] }],
])('an upgrade that %s the status ends with every record in its version', async (_how, options) => {
  const { clock, run, start, stop, order, deploy, condition, count, replicas } = await startOrders();
  const { orders } = await deploy(release(options));
  expect(await condition()).toMatchObject({ status: 'False' });
  const gauge = async () =>
    Number(
      /^troupe_upgrade_in_progress\S* (\d)/m.exec(
        render(await clock.until(replicas[0]!.replica.families())),
      )![1],
    );
  expect(await gauge()).toBe(1);
  await clock.until(orders.untilUpgraded());
  expect([await count('recordVersion=1'), await count('recordVersion=2')]).toEqual([0, COUNT]);
  expect(await condition()).toMatchObject({ status: 'True', reason: 'Complete' });
  expect(await gauge()).toBe(0);
  await run(stop());
  await clock.until(start([release(options)]));
  await clock.until(order('later').send({ type: 'set', fields: {} }));
  expect(await count('recordVersion=1')).toBe(0);
});

test.each([1e6, 4_000])('a rollback undoes the rewrite, with %i bytes of idle records', async (bytes) => {
  const { clock, run, client, order, orders, deploy, count, warnings } = await startOrders(bytes);
  const next = release({ upgrades: IN_CENTS });
  await deploy(next, 0);
  await clock.until(orders.untilUpgraded());
  await run(order('o1').pause());
  await run(requestRollback(client, await clock.until(client.kinds.named('orders')), {}));
  expect(await count('recordVersion=1')).toBe(COUNT);
  await deploy(release(), 0);
  await clock.until(orders.untilUpgraded());
  await run(order('o1').resume());
  expect(await count('status.price=3')).toBe(COUNT);
  expect(warnings).toEqual([]);
});

test('neither the rewrite nor a read postpones the expiry of an idle actor', async () => {
  const { clock, orders, deploy, count } = await startOrders();
  await deploy(release({ expireAfter: { idle: '2m' } }), 0);
  await clock.advance(60_000);
  await deploy(release({ expireAfter: { idle: '2m' }, upgrades: IN_CENTS }), 0);
  await clock.until(orders.get('o1'));
  await clock.until(orders.untilUpgraded());
  expect(await count('recordVersion=2')).toBe(COUNT);
  await clock.advance(70_000);
  expect(await count('recordVersion=2')).toBe(0);
});

test.each(['list', 'watch'])('a %s outwaits its timeout while the upgrade advances', async (read) => {
  const { clock, network, run, start, stop, world, client } = await startOrders();
  const names = range(400).map((at) => `more${at}`);
  await run(
    Promise.all(
      names.map((name) => (client.actor(release(), name) as any).send({ type: 'set', fields: {} })),
    ),
  );
  await run(stop());
  network.faults.onWrite = (_client: string, _bucket: string, key: string) =>
    key.startsWith('orders') && key.includes('.default.') ? { delayMs: 1_500 } : 'ok';
  await clock.until(start([release(CHANGES['a status function']!.options)]));
  const startedAt = clock.monotonic();
  const impatient = clientOf({ ...world('impatient'), cluster: 'dev', requestTimeoutMs: 7_000 });
  const found = await clock.until(
    READS[`${read} by field`]!({ orders: impatient.resource(release()) }, 'status.price=4'),
  );
  expect(found).toHaveLength(COUNT);
  expect(clock.monotonic() - startedAt).toBeGreaterThan(9_000);
});

test('a list that waits does not hold up the list of stuck actors', async () => {
  const { clock, deploy, count } = await startOrders();
  const { orders } = await deploy(release({ upgrades: IN_CENTS }), 4_000);
  const startedAt = clock.monotonic();
  const listed = orders.list();
  expect([await count('stuck=true'), await count('recordVersion=1')]).toEqual([0, COUNT]);
  expect(clock.monotonic() - startedAt).toBeLessThan(500);
  expect((await clock.until<any>(listed)).items[0].status.price).toBe(300);
});

test('a list that has a seat does not wait in it', async () => {
  const { clock, world, deploy } = await startOrders();
  const next = release({ upgrades: IN_CENTS });
  await deploy(next, 4_000);
  const startedAt = clock.monotonic();
  const headers = { [HEADER.flow]: encodeURIComponent(JSON.stringify({ id: 'shop' })) };
  const subject = `troupe.dev.api.list.${next.kind.plural}.default._`;
  const reply = world('shop').bus.request(subject, new Uint8Array(), { headers, timeoutMs: 5_000 });
  expect(Buffer.from((await clock.until(reply)).data).toString()).toContain('is being upgraded');
  expect(clock.monotonic() - startedAt).toBeLessThan(100);
});

test('a paused actor is shown as upgraded, and is skipped until it is resumed', async () => {
  const { clock, run, order, orders, deploy, condition, count, warnings } = await startOrders(1e6);
  await run(order('o1').pause());
  await deploy(release({ upgrades: IN_CENTS }));
  expect(await count('status.price=300')).toBe(COUNT);
  const { status } = await clock.until<any>(order('o1').get());
  expect(status).toMatchObject({ price: 300, conditions: [{ type: 'Paused' }] });
  await clock.until(orders.untilUpgraded());
  expect(await condition()).toMatchObject({ status: 'True', reason: 'ActorsSkipped' });
  await run(order('o1').resume());
  await clock.advance(30_000);
  expect(await count('status.price=300')).toBe(COUNT);
  expect(await count('recordVersion=1')).toBe(0);
  expect(await condition()).toMatchObject({ reason: 'Complete' });
  expect(warnings).toEqual([]);
});

test("a cluster's host names a paused actor in a warning, and warns while releases are mixed", async () => {
  const host = await MachineHost.start(release());
  const warnings: string[] = [];
  const client = clientOf({
    ...host.world.of('reader'),
    cluster: host.world.cluster,
    onWarning: (one) => warnings.push(one),
  });
  const orders: any = client.resource(release(), { namespace: 'default' });
  await host.run(fill(client, release()));
  await host.run(orders.ref('o1').pause());
  const former = host.service;
  await host.serve([release({ upgrades: IN_CENTS })]);
  await host.run(orders.list());
  await host.run(former.stop());
  expect((await host.run<any>(orders.list({ fieldSelector: 'status.price=300' }))).items).toHaveLength(
    COUNT - 1,
  );
  await host.run(orders.get('o1'));
  expect(warnings).toEqual(['several releases', 'default/o1', 'it is paused'].map(expect.stringContaining));
});

test.each([false, true])('reads answer without a replica (another subscriber: %s)', async (isObserved) => {
  const host = await MachineHost.start(release());
  const { clock, world } = host;
  const warnings: string[] = [];
  const onWarning = (one: string) => warnings.push(one);
  const client = clientOf({ ...world.of('reader'), cluster: world.cluster, onWarning });
  const orders: any = client.resource(release(), { namespace: 'default' });
  await host.run(fill(client, release()));
  await host.run(host.service.stop());
  delayWrites(world.network, clock, 60_000);
  await host.serve([release({ upgrades: IN_CENTS })]);
  await clock.until(host.service.stop());
  // As with `nats sub '>'`, no request then fails for lack of responders.
  if (isObserved) world.of('observer').bus.subscribe('troupe.>', () => {});
  await clock.advance(20_000);
  expect((await clock.until<any>(orders.list())).items).toHaveLength(COUNT);
  expect((await clock.until<any>(orders.get('o1'))).status.price).toBe(3);
  expect(warnings).toEqual([
    expect.stringContaining('no replica'),
    expect.stringContaining('another release'),
  ]);
});

test('a snapshot lacks the status fields that a deploy has removed', async () => {
  const { clock, run, order, deploy } = await startOrders();
  await run(order('o1').pause());
  const { http } = await deploy(release({ status: ({ value }: any) => ({ phase: value }) }));
  const { context } = await clock.until<any>(http('o1').then((response) => response.json()));
  expect(context).toEqual({ phase: 'open', conditions: [expect.objectContaining({ type: 'Paused' })] });
});

test('an actor that cannot be upgraded is skipped, and listed as stuck', async () => {
  const { clock, run, order, deploy, count, warnings, condition } = await startOrders();
  await run(order('o1').send({ type: 'set', fields: { owner: null } }));
  let calls = 0;
  // The first call is the check of the release.
  const up = (record: any) => {
    if (record.actor.context.owner === null && ++calls > 1) throw new Error('no owner');
    return scale(100)(record);
  };
  const { orders } = await deploy(release({ upgrades: [{ name: 'scale', up, down: scale(0.01) }] }));
  expect(await count('status.price=300')).toBe(COUNT - 1);
  expect(warnings).toEqual([expect.stringContaining('default/o1')]);
  await clock.until(orders.untilUpgraded());
  expect(await count('stuck=true')).toBe(1);
  expect(await condition()).toMatchObject({ reason: 'ActorsSkipped' });
});

test('the upgrade follows the last replica of the former release', async () => {
  const { clock, run, start, stop, count, warnings, condition } = await startOrders();
  await run(start([release({ upgrades: IN_CENTS })]));
  expect(await condition()).toMatchObject({ status: 'False', reason: 'MixedReleases' });
  await clock.until(stop());
  expect(await count('status.price=300')).toBe(COUNT);
  expect(warnings).toEqual([]);
});

test.each(Object.keys(CHANGES))(
  'after a withdrawn release with %s, the former status returns',
  async (change) => {
    const { clock, run, start, replicas, orders, count, warnings } = await startOrders();
    await run(start([release(CHANGES[change]!.options)]));
    await run(replicas.pop()!.replica.stop());
    await clock.until(orders.untilUpgraded());
    warnings.length = 0;
    const { items } = await clock.until<any>(orders.list());
    expect(statuses(items)).toEqual(range(COUNT).map(() => ({ phase: 'open', price: 3 })));
    expect(await count('state=open')).toBe(COUNT);
    expect(warnings).toEqual([]);
  },
);

test('another replica continues the upgrade of one that has crashed', async () => {
  const { clock, start, kill, deploy, count } = await startOrders();
  const next = release({ upgrades: IN_CENTS });
  const { orders } = await deploy(next, 3_000);
  await clock.until(start([next]));
  kill();
  expect(await count('status.price=300')).toBe(COUNT);
  await clock.until(orders.untilUpgraded());
  expect(await count('recordVersion=2')).toBe(COUNT);
});
