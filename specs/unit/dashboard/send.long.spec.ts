// Which dashboards can send an event or repair an actor, and the guards of those requests.
import { type Dashboard, startCluster } from 'troupe';
import { defineKind, serve } from 'troupe/actors';
import { createMachine } from 'xstate';
import { Cart } from '../http/cart.ts';

const ADD = '{"type":"add","cents":1}';

async function send({ url }: Dashboard, init: RequestInit = {}, key = 'carts_actors_troupe_dev.default.a') {
  const headers = { authorization: `Bearer ${url.split('token=')[1]}`, ...init.headers };
  return (await fetch(new URL(`/api/send?key=${key}`, url), { method: 'POST', body: ADD, ...init, headers }))
    .status;
}

test("an application's dashboard sends only valid events, with the token, from its own origin", async () => {
  const app = await serve({ kinds: [Cart], time: 'virtual' });
  try {
    const dashboard = await app.dashboard();
    expect([
      await send(dashboard),
      await send(dashboard, { headers: { authorization: '' } }),
      await send(dashboard, { headers: { origin: 'http://127.0.0.1:9' } }),
      await send(dashboard, { method: 'GET', body: undefined }),
      await send(dashboard, { body: '{"type":"object.delete"}' }),
      await send(dashboard, { body: '' }),
      await send(dashboard, { body: ' '.repeat(256 * 1024 + 1) }),
      await send(dashboard, {}, 'carts_actors_troupe_dev.default.*'),
      await send(await app.dashboard({ allowSend: false })),
    ]).toEqual([200, 401, 403, 405, 400, 400, 413, 400, 405]);
    expect(await app.actor(Cart, 'a').ask({ type: 'total' })).toBe(1);
  } finally {
    await app.close();
  }
});

test("a cluster's dashboard is read-only without allowSend", async () => {
  const cluster = await startCluster({ definitions: [Cart], nodes: 0, time: 'virtual' });
  try {
    expect([
      await send(await cluster.dashboard()),
      await send(await cluster.dashboard({ allowSend: true })),
    ]).toEqual([405, 200]);
    expect(await cluster.actor(Cart, 'a').ask({ type: 'total' })).toBe(1);
  } finally {
    await cluster.close();
  }
});

test.each([
  ['an application', {}, ['send', 'repair', 'retry', 'stop']],
  ['an application', { allowSend: true }, ['send']],
  ['an application', { allowSend: false }, []],
  ['an application', { allowRepair: false }, ['send']],
  ['an application', { allowSend: false, allowRepair: true }, ['repair', 'retry', 'stop']],
  ['a cluster', {}, []],
  ['a cluster', { allowSend: true }, ['send']],
  ['a cluster', { allowRepair: true }, ['repair', 'retry', 'stop']],
])('the dashboard of %s with the options %j accepts the writes %j', async (source, options, expected) => {
  await using client = await (source === 'a cluster'
    ? startCluster({ definitions: [Cart], nodes: 0, time: 'virtual' })
    : serve({ kinds: [Cart], time: 'virtual' }));
  const { url } = await client.dashboard(options);
  const request = {
    method: 'POST',
    body: '{}',
    headers: { authorization: `Bearer ${url.split('token=')[1]}` },
  };
  const accepted: string[] = [];
  for (const write of ['send', 'repair', 'retry', 'stop'])
    if ((await fetch(new URL(`/api/${write}`, url), request)).status !== 405) accepted.push(write);
  expect(accepted).toEqual(expected);
});

test("a repair has the same guards, and applies only to the actors of users' kinds", async () => {
  const repair = async (
    { url }: Dashboard,
    init: RequestInit = {},
    key = 'carts_actors_troupe_dev.default.a',
  ) => {
    const headers = { authorization: `Bearer ${url.split('token=')[1]}`, ...init.headers };
    const request = { method: 'POST', body: '{"verb":"delete"}', ...init, headers };
    return (await fetch(new URL(`/api/repair?key=${key}`, url), request)).status;
  };
  await using cluster = await startCluster({ definitions: [Cart], nodes: 0, time: 'virtual' });
  await cluster.actor(Cart, 'a').send({ type: 'add', cents: 1 });
  await cluster.create({ apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'kept' } });
  const dashboard = await cluster.dashboard({ allowRepair: true });
  expect(dashboard.url).toContain('#/map');
  expect([
    await repair(await cluster.dashboard()),
    await repair(dashboard, { headers: { authorization: '' } }),
    await repair(dashboard, { headers: { origin: 'http://127.0.0.1:9' } }),
    await repair(dashboard, { method: 'GET', body: undefined }),
    await repair(dashboard, { body: '{"verb":"constructor"}' }),
    await repair(dashboard, { body: '{"verb":"edit","edit":{"contxt":{}}}' }),
    await repair(dashboard, {}, 'configmaps.default.kept'),
  ]).toEqual([405, 401, 403, 405, 400, 400, 400]);
  await Promise.all([cluster.get('configmaps', 'kept'), cluster.actor(Cart, 'a').get()]);
  expect(await repair(dashboard, { body: '{"verb":"forcedelete"}' })).toBe(200);
  await expect(cluster.get('carts', 'a')).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test("the page lists Troupe's bulk operations beside a user's kind of that name", async () => {
  const Own = defineKind({ kind: 'BulkOperation', machine: createMachine({ on: { touch: {} } }) });
  await using app = await serve({ kinds: [Own], time: 'virtual' });
  await app.actor(Own, 'own').send({ type: 'touch' });
  await app.actors(Own, { all: true }).pause({ name: 'op' });
  const { url } = await app.dashboard();
  const headers = { authorization: `Bearer ${url.split('token=')[1]}` };
  const response = await fetch(new URL('/api/operations', url), { headers });
  expect(await response.json()).toMatchObject([{ name: 'op', verb: 'pause', done: 1 }]);
});
