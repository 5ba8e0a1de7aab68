// A Service exposed as a NATS subject, with an in-memory Service view: queue group membership, requests and replies,
// and pod removal.

import { ServiceSubjects } from '../../../../actors/node/agent/network/nats-proxy/subjects.ts';
import { memoryRequests, type PodScript } from '../../../../drivers/nats-proxy/memory.ts';
import type { Bus } from '../../../../messaging/ports.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { KernelWorld } from '../../../support/kernel-world.ts';

const KEY = 'default/web';
const ROOT = 'troupe.spec.svc.default.web';
const SERVICE: any = {
  metadata: { name: 'web', namespace: 'default', annotations: { 'troupe.dev/nats': 'http' } },
  spec: { ports: [{ name: 'http', port: 80 }] },
};
const bytes = (text: string) => new TextEncoder().encode(text);

let world: KernelWorld;
let client: Bus;
let addressOf: (uid: string) => string | undefined;
let script: PodScript;
const started: ServiceSubjects[] = [];

class View {
  service_: any = SERVICE;
  slice: any;
  private listener: (key: string) => void = () => {};
  readonly hasSynced = true;
  waitForSync = async () => {};
  keys = () => [KEY];
  service = () => this.service_;
  slices = () => (this.slice ? [this.slice] : []);
  onChange(listener: (key: string) => void) {
    this.listener = listener;
    return () => {};
  }
  /** Sets the ready pods, each as node, name and extra conditions. */
  ready(...pods: [string, string, object?][]) {
    const endpoints = pods.map(([nodeName, name, more]) => ({
      addresses: [name],
      conditions: { ready: true, ...more },
      nodeName,
      targetRef: { kind: 'Pod', name, uid: name },
    }));
    this.slice = { ports: [{ name: 'http', port: 8080 }], endpoints };
    this.listener(KEY);
  }
}

function node(name: string): View {
  const view = new View();
  const of = world.of(name);
  const requests = memoryRequests(world.clock, (request) => script(request));
  const limits = { subjectTimeoutMs: 1_000, maxSubjectRequests: 2 };
  const subjects = subjectsOf('spec');
  const served = new ServiceSubjects({
    world: of,
    subjects,
    node: name,
    services: view,
    requests,
    addressOf: (uid) => addressOf(uid),
    limits,
  });
  served.start();
  started.push(served);
  return view;
}

async function send(rest = '', body = '', headers: Record<string, string> = {}) {
  const reply = await world.clock.until(
    client.request(`${ROOT}${rest}`, bytes(body), { timeoutMs: 5_000, headers }),
  );
  return [
    reply.headers['Troupe-Status'] ?? reply.headers['Nats-Service-Error-Code'],
    new TextDecoder().decode(reply.data),
  ];
}

beforeEach(() => {
  world = new KernelWorld();
  client = world.network.bus('asker');
  addressOf = (uid) => uid;
  script = ({ host, port, method, path, body }) => ({
    status: 200,
    headers: {},
    body: bytes(`${host}:${port} ${method} ${path} ${new TextDecoder().decode(body)}`),
  });
});
afterEach(() => {
  for (const one of started.splice(0)) one.stop();
});

test('only ready pods of an annotated Service receive requests', async () => {
  const view = node('n1');
  view.ready(['n1', 'a'], ['n2', 'b']);
  expect(await send()).toEqual(['200', 'a:8080 GET / ']);
  expect(await send('.api.items', 'hello')).toEqual(['200', 'a:8080 POST /api/items hello']);
  view.ready();
  await expect(send()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  view.ready(['n1', 'c']);
  expect(await send()).toEqual(['200', 'c:8080 GET / ']);
  view.service_ = { ...SERVICE, metadata: { name: 'web', namespace: 'default' } };
  view.ready(['n1', 'c']);
  await expect(send()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
});

test.each([{ serving: false }, { terminating: true }])(
  'excludes a pod that is ready only through publishNotReadyAddresses: %j',
  async (conditions) => {
    const view = node('n1');
    view.ready(['n1', 'a', conditions]);
    await expect(send()).rejects.toMatchObject({ code: 'UNAVAILABLE' });
    view.ready(['n1', 'a', conditions], ['n1', 'b']);
    for (let i = 0; i < 10; i += 1) expect(await send()).toEqual(['200', 'b:8080 GET / ']);
  },
);

test('spreads requests over the pods of all nodes', async () => {
  const pods: [string, string][] = [
    ['n1', 'a'],
    ['n1', 'b'],
    ['n2', 'c'],
  ];
  for (const name of ['n1', 'n2']) node(name).ready(...pods);
  const received = new Set<string>();
  for (let i = 0; i < 60; i += 1) received.add((await send())[1]!.split(':')[0]!);
  expect(received).toEqual(new Set(['a', 'b', 'c']));
});

test('NATS micro discovery lists each pod with its endpoints', async () => {
  node('n1').ready(['n1', 'a'], ['n1', 'b']);
  const received: any[] = [];
  client.subscribe('spec.inbox', ({ data }) => received.push(JSON.parse(new TextDecoder().decode(data))));
  client.publish('$SRV.INFO.svc_default_web', new Uint8Array(), undefined, 'spec.inbox');
  await world.clock.advance(10);
  expect(received.map(({ metadata }) => metadata).sort((x, y) => (x.pod < y.pod ? -1 : 1))).toEqual([
    { service: KEY, pod: 'a', node: 'n1' },
    { service: KEY, pod: 'b', node: 'n1' },
  ]);
  expect(received[0].endpoints.map(({ subject }: any) => subject)).toEqual([ROOT, `${ROOT}.>`]);
});

test.each<[string, () => void, string, RegExp]>([
  [
    'connection refused',
    () => {
      script = () => undefined;
    },
    '503',
    /the pod at a:8080 failed: ECONNREFUSED/,
  ],
  [
    'timeout',
    () => {
      script = () => ({ status: 200, headers: {}, body: bytes(''), takesMs: 60_000 });
    },
    '504',
    /within 1000 ms/,
  ],
  [
    'response too large',
    () => {
      script = () => ({ status: 200, headers: {}, body: new Uint8Array(9 * 2 ** 20) });
    },
    '413',
    /exceeds \d+ bytes/,
  ],
  [
    'pod not on this node',
    () => {
      addressOf = () => undefined;
    },
    '503',
    /pod \\"a\\" is not running on this node at a/,
  ],
  [
    'endpoint address differs from the pod IP',
    () => {
      addressOf = () => '10.244.0.9';
    },
    '503',
    /pod \\"a\\" is not running on this node at a/,
  ],
  [
    'error from the pod',
    () => {
      script = () => ({ status: 500, headers: {}, body: bytes('oh') });
    },
    '500',
    /^oh$/,
  ],
])('replies with an error status: %s', async (_name, arrange, code, text) => {
  node('n1').ready(['n1', 'a']);
  arrange();
  const [status, body] = await send();
  expect(status).toBe(code);
  expect(body).toMatch(text);
});

test('honours Troupe-Timeout, rejects an invalid method, and limits concurrent requests', async () => {
  node('n1').ready(['n1', 'a']);
  script = () => ({ status: 200, headers: {}, body: bytes(''), takesMs: 60_000 });
  expect((await send('', '', { 'Troupe-Timeout': '70' }))[1]).toMatch(/within 70 ms/);
  expect(await send('', '', { 'Troupe-Method': 'x' })).toEqual([
    '400',
    expect.stringContaining('Troupe-Method'),
  ]);
  const all = await Promise.all([send(), send(), send()]);
  expect(all.map(([code]) => code).sort()).toEqual(['429', '504', '504']);
  script = () => ({ status: 204, headers: {}, body: bytes('') });
  expect((await send())[0]).toBe('204');
});

test('forwards the message unchanged to a pod that speaks NATS', async () => {
  const view = node('n1');
  view.service_ = {
    ...SERVICE,
    metadata: { ...SERVICE.metadata, annotations: { 'troupe.dev/nats': 'nats' } },
  };
  view.ready(['n1', 'a']);
  expect((await send('.orders.new', '7'))[1]).toBe('a:8080 NATS orders.new 7');
  expect((await send('', '7'))[1]).toBe('a:8080 NATS web 7');
});

test('completes in-flight requests when a pod stops being ready', async () => {
  const view = node('n1');
  view.ready(['n1', 'a']);
  script = () => ({ status: 200, headers: {}, body: bytes('late'), takesMs: 500 });
  const reply = send();
  await world.clock.advance(100);
  view.ready();
  expect(await reply).toEqual(['200', 'late']);
});
