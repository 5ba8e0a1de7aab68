// Custom kinds on a real `troupe up`: a CustomResourceDefinition with kubectl, and a service that hosts its own kinds.
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { Order } from '../../examples/kinds/order.ts';
import { kubectlFor, rowsOf } from '../support/kubectl-run.ts';
import { waitLimit } from '../support/load.ts';
import { type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

let cluster: RealCluster;
const services: ChildProcess[] = [];
const { run, output } = kubectlFor(() => cluster);

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'simulated' });
}, 120_000);
afterAll(async () => {
  for (const service of services) service.kill('SIGKILL');
  expect(await cluster?.remove()).toEqual([]);
}, 120_000);

async function startService() {
  const args = ['dist/examples/kinds/service.js', path.join(cluster.directory, 'context.json')];
  const service = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
  services.push(service);
  expect(String(await Promise.race([once(service.stdout, 'data'), once(service, 'exit')]))).toContain(
    'hosting',
  );
  return service;
}

const manifest = (kind: string, spec: object) =>
  JSON.stringify({ apiVersion: 'example.dev/v1', kind, metadata: { name: 'a' }, spec });

test('kubectl and troupe work with a CustomResourceDefinition', async () => {
  await output('apply -f examples/widget-crd.yaml');
  await output('wait crd/widgets.example.dev --for=condition=Established');
  expect(await output('apply -f -', manifest('Widget', { colour: 'red' }))).toBe(
    'widget.example.dev/a created\n',
  );
  expect(await output('apply -f -', manifest('Widget', { colour: 'red', limit: 5 }))).toContain('configured');
  expect((await run('apply -f -', manifest('Widget', { colour: 'red', size: 1 }))).stderr).toContain(
    'unknown field "spec.size"',
  );
  for (const name of ['x', 'y'])
    await output(
      `apply --server-side --field-manager=${name} -f -`,
      manifest('Widget', { parts: [{ name }] }),
    );
  expect(await output('get wd a -o jsonpath={.spec.parts[*].name}')).toBe('x y');
  await output('scale widget/a --replicas=3');
  await output('patch widget a --subresource=status --type=merge -p {"status":{"count":3}}');
  await output('wait widget/a --for=jsonpath={.status.count}=3');
  await cluster.troupe('patch', 'wd', 'a', '--type=json', '-p', '[{"op":"remove","path":"/spec/parts/0"}]');
  expect(await output('get wd a -o jsonpath={.spec.parts[*].name}')).toBe('y');
  const table = [
    ['NAME', 'COLOUR', 'COUNT'],
    ['a', 'red', '3'],
  ];
  expect(rowsOf(await output('get gadgets'))).toEqual(table);
  expect(rowsOf((await cluster.troupe('get', 'wd')).stdout)).toEqual(table);
  expect((await cluster.troupe('describe', 'widget/a')).stdout).toMatch(/Colour: +red/);
  expect((await cluster.troupe('api-resources')).stdout).toMatch(/^widgets +wd +example.dev\/v1 /m);
  expect(await output('explain widget.spec.colour')).toContain('The colour of the widget.');
  expect(await output('get widgets.v1beta1.example.dev a -o jsonpath={.apiVersion}')).toBe(
    'example.dev/v1beta1',
  );
  await output('delete crd widgets.example.dev');
  expect((await run('get --raw /apis/example.dev/v1/widgets')).stderr).toContain('NotFound');
}, 180_000);

test('two replicas of a service host its kinds, and kill -9 of one loses nothing', async () => {
  const [first, second] = await Promise.all([startService(), startService()]);
  const { client } = cluster;
  await output('api-resources');
  await output('apply -f -', manifest('Database', { image: 'redis', replicas: 2 }));
  await output('wait db/a --for=jsonpath={.status.phase}=ready');
  expect(await output('explain database.spec')).toMatch(/replicas\s+<number> -required-/);

  const facts = client.facts('orders_example_dev.>');
  const orders = Array.from({ length: 40 }, (_, at) => client.actor(Order, `o${at}`));
  await Promise.all(orders.map((order) => order.apply({ cents: 1, payWithinSeconds: 8 })));
  first.kill('SIGKILL');
  for (const order of orders)
    await order.until(({ status }) => status.phase === 'expired', waitLimit(90_000));
  // The short plural works in subjects, as any NATS client would write it.
  await client.actor(Order, 'last').apply({ cents: 1, payWithinSeconds: 600 });
  const paid = await client.raw.ask(
    'ask',
    { plural: 'orders', namespace: 'default', name: 'last' },
    { body: { type: 'pay', payment: 'p' } },
  );
  expect(paid.value).toMatchObject({ status: { phase: 'shipping' } });
  const expired: string[] = [];
  for await (const { type, subject } of facts) {
    if (subject.endsWith('.last')) break;
    if (type === 'dev.troupe.order.expired') expired.push(subject);
  }
  expect([expired.length, new Set(expired).size]).toEqual([40, 40]);

  await output('delete db a');
  await until(
    'the children are collected',
    async () => (await client.list('sts')).items.length === 0 || undefined,
  );
  second.kill('SIGTERM');
  expect(await once(second, 'exit')).toEqual([0, null]);
  expect(rowsOf(await output('get order o1'))[1]!.slice(0, 3)).toEqual(['o1', 'expired', '1']);
  expect((await run('delete order o1')).stderr).toContain('no running service hosts the kind Order');
}, 240_000);
