// Each way to read, as the first request after each sort of deploy. It gets the upgraded state.
import { assign, createMachine } from 'xstate';
import { clientOf } from '../../../client/index.ts';
import { defineKind, renameStates } from '../../../library/actors/index.ts';
import { createHandler } from '../../../library/http/handler.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import { render } from '../../../messaging/telemetry/exposition.ts';
import { range } from '../../support/growth/application.ts';
import { meteredService } from '../../support/growth/service.ts';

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
const IN_CENTS = [{ up: scale(100), down: scale(0.01) }];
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
  const fields = { owner: 'ann', price: 3 };
  await run(Promise.all(range(COUNT).map((at) => order(`o${at}`).send({ type: 'set', fields }))));

  /** The orders cannot be written for this long, so a read that does not wait gets their former state. */
  async function deploy(next: any, delayMs = 1_500) {
    await run(service.stop());
    network.faults.onWrite = (_client: string, _bucket: string, key: string) =>
      key.startsWith('orders') && key.includes('.default.') ? 'loseRequest' : 'ok';
    clock.after(delayMs, () => delete network.faults.onWrite);
    await clock.until(start([next]));
    const parts = {
      client,
      clock,
      kinds: [next],
      trace: silentTrace,
      terminating: new AbortController().signal,
      source: () => replicas.at(-1)!.replica.source,
      inTime: <T>(work: Promise<T>) => work,
    };
    const handler = createHandler(parts, { authorize: () => true });
    const http = (path: string) => handler(new Request(`http://localhost/actors/orders/${path}`));
    return { orders: client.resource(next, { namespace: 'default' }) as any, http };
  }

  async function condition() {
    const { items } = await clock.until(client.list('customresourcedefinitions'));
    return (items[0] as any).status.conditions.find(({ type }: any) => type === 'Upgraded');
  }
  const orders: any = client.resource(first, { namespace: 'default' });
  const count = async (fieldSelector: string) =>
    (await clock.until<any>(orders.list({ fieldSelector }))).items.length;
  return { ...service, order, orders, deploy, warnings, condition, count };
}

describe.each([
  ['small', 1_000_000],
  ['large', 4_000],
])('a %s kind', (_size, idleRecordBytes) => {
  const cells = Object.keys(CHANGES).flatMap((change) => Object.keys(READS).map((read) => [read, change]));

  test.each(cells)('%s after a deploy of %s', async (read, change) => {
    const { options, status, selector } = CHANGES[change]!;
    const { clock, deploy, warnings } = await startOrders(idleRecordBytes);
    const found = await clock.until(READS[read]!(await deploy(release(options)), selector));
    expect(found).toEqual(Array.isArray(found) ? range(COUNT).map(() => status) : status);
    expect(warnings).toEqual([]);
  });
});

test.each([
  ['changes', { upgrades: IN_CENTS }],
  ['keeps', { upgrades: [{ up: scale(1), down: scale(1) }] }],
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

test('a list that waits does not hold up the list of stuck actors', async () => {
  const { clock, deploy, count } = await startOrders();
  const { orders } = await deploy(release({ upgrades: IN_CENTS }), 4_000);
  const startedAt = clock.monotonic();
  const listed = orders.list();
  expect([await count('stuck=true'), await count('recordVersion=1')]).toEqual([0, COUNT]);
  expect(clock.monotonic() - startedAt).toBeLessThan(500);
  expect((await clock.until<any>(listed)).items[0].status.price).toBe(300);
});

test('a paused actor is named in a warning until it is resumed', async () => {
  const { clock, run, order, orders, deploy, condition, count, warnings } = await startOrders();
  await run(order('o1').pause());
  await deploy(release({ upgrades: IN_CENTS }));
  expect(await count('status.price=300')).toBe(COUNT - 1);
  expect((await clock.until<any>(order('o1').get())).status.price).toBe(3);
  expect(warnings).toEqual([expect.stringContaining('default/o1'), expect.stringContaining('"o1"')]);
  await clock.until(orders.untilUpgraded());
  expect(await condition()).toMatchObject({ status: 'True', reason: 'ActorsSkipped' });
  await run(order('o1').resume());
  await clock.advance(30_000);
  expect(await count('status.price=300')).toBe(COUNT);
  expect(await count('recordVersion=1')).toBe(0);
  expect(await condition()).toMatchObject({ reason: 'Complete' });
  expect(warnings).toHaveLength(2);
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
  const { orders } = await deploy(release({ upgrades: [{ up, down: scale(0.01) }] }));
  expect(await count('status.price=300')).toBe(COUNT - 1);
  expect(warnings).toEqual([expect.stringContaining('default/o1')]);
  await clock.until(orders.untilUpgraded());
  expect(await count('stuck=true')).toBe(1);
  expect(await condition()).toMatchObject({ reason: 'ActorsSkipped' });
});

test('mixed releases answer with a warning, and the upgrade follows the last former replica', async () => {
  const { clock, run, start, stop, count, warnings, condition } = await startOrders();
  await run(start([release({ upgrades: IN_CENTS })]));
  expect(await count('state=open')).toBe(COUNT);
  expect(warnings).toEqual([expect.stringContaining('several releases')]);
  expect(await condition()).toMatchObject({ status: 'False', reason: 'MixedReleases' });
  await clock.until(stop());
  expect(await count('status.price=300')).toBe(COUNT);
  expect(warnings).toHaveLength(1);
});

test('after a withdrawn release, the remaining one restores its status', async () => {
  const { clock, run, start, replicas, orders, count, warnings } = await startOrders();
  await run(start([release(CHANGES['a status function']!.options)]));
  expect(await count('status.price=4')).toBeGreaterThan(0);
  await run(replicas.pop()!.replica.stop());
  await clock.until(orders.untilUpgraded());
  warnings.length = 0;
  expect(await count('status.price=3')).toBe(COUNT);
  expect(warnings).toEqual([]);
});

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
