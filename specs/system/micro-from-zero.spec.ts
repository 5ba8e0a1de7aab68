// An unchanged NATS micro service scales from and to zero, with two hosts on a real nats-server.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { headers } from '@nats-io/transport-node';
import { HELD_LIMITS } from '../../actors/workload/autoscaler/held-limits.ts';
import { SCALE_FROM_ZERO } from '../../actors/workload/autoscaler/service-requests.ts';
import { explain } from '../../client/causes.ts';
import { seededRandom } from '../../messaging/memory/seeded-random.ts';
import { systemClock } from '../../messaging/system/index.ts';
import { RequestRate } from '../../schemas/service/request-rate.ts';
import { hasJavaClient, javaCommand } from '../support/java-programs.ts';
import {
  type Declaration,
  type MicroCluster,
  microAutoscaler,
  microCluster,
  microManifests,
  outcome,
} from '../support/micro-cluster.ts';
import { until } from '../support/real-cluster.ts';

jest.setTimeout(120_000);

const clock = systemClock();
const LIMITS = { ...HELD_LIMITS };
let spec: MicroCluster;
/** The time that only the windows of rates have skipped. */
let skippedMs = 0;

beforeEach(async () => {
  const { add, perSecond } = RequestRate.prototype;
  jest.spyOn(RequestRate.prototype, 'add').mockImplementation(function (this: RequestRate, nowMs, ...rest) {
    add.call(this, nowMs + skippedMs, ...rest);
  });
  jest.spyOn(RequestRate.prototype, 'perSecond').mockImplementation(function (this: RequestRate, nowMs) {
    return perSecond.call(this, nowMs + skippedMs);
  });
  spec = await microCluster();
});

afterEach(async () => {
  jest.restoreAllMocks();
  Object.assign(HELD_LIMITS, LIMITS);
  await spec.stop();
});

const autoscale = (declared?: Declaration) => spec.apply(microAutoscaler('orders', declared));
const ask = (...request: Parameters<MicroCluster['request']>) => outcome(spec.request(...request));
const taken = () => spec.hosts.flatMap(({ seen }) => seen.taken);
const untilTaken = (count: number) =>
  until('hosts have the requests', () => taken().length >= count || undefined);
const numbers = (count: number) => Array.from({ length: count }, (_, i) => `r${i}`);
const counts = (all: string[]) =>
  Object.fromEntries([...new Set(all)].map((one) => [one, all.filter((other) => other === one).length]));

async function start(declared?: Declaration, subjects = 3): Promise<void> {
  await spec.deploy('orders');
  await autoscale(declared);
  await spec.joined(subjects);
  for (const { links } of spec.hosts) await links.at(-1)!.bus.flush();
}

/** A change of the spec makes the autoscaler read its metrics at once. */
let readings = 0;
const readNow = (declared?: Declaration) => autoscale({ ...declared, maxReplicas: 5 + (readings++ % 2) });

function failure(text: string, declared?: Declaration) {
  let polls = 0;
  return until(`the condition says: ${text}`, async () => {
    if (polls++ % 60 === 0) await readNow(declared);
    const condition = await spec.scalingActive('orders');
    return condition?.status === 'False' && condition.message!.includes(text) ? condition : undefined;
  });
}

test('the first request waits for a pod, and later ones pass no host', async () => {
  await start();
  expect(await spec.replicas('orders')).toBe(0);
  const sent = headers();
  sent.append('Echo', 'a');
  sent.append('Echo', 'b');
  const subjects = ['orders.get', 'orders.put.1', 'orders.search.a.b'];
  const replies = await Promise.all(subjects.map((one) => spec.request(one, one, { headers: sent })));
  expect(
    replies.map((one) => [one.string(), one.headers!.get('Endpoint'), one.headers!.values('Echo')]),
  ).toEqual([
    ['orders.get', 'get', ['a', 'b']],
    ['orders.put.1', 'put', ['a', 'b']],
    ['orders.search.a.b', 'search', ['a', 'b']],
  ]);
  expect(await spec.replicas('orders')).toBe(1);
  await spec.joined(0);
  const before = taken().length;
  expect(await Promise.all(numbers(100).map((id) => ask('orders.get', id)))).toEqual(numbers(100));
  expect(taken()).toHaveLength(before);
});

test('requests during the trial of a first release get its pod at once', async () => {
  Object.assign(HELD_LIMITS, { waitMs: 4_000 });
  await spec.apply(microAutoscaler('orders'), ...microManifests('orders', 'orders.>, $SRV.>'));
  await spec.joined(3);
  await until("the trial's pod runs", () => spec.pods.running.size === 1 || undefined);
  const pod = [...spec.pods.running];
  expect(await Promise.all(numbers(30).map((body) => ask('orders.get', body)))).toEqual(numbers(30));
  expect(taken()).not.toEqual([]);
  expect([...spec.pods.running]).toEqual(expect.arrayContaining(pod));
});

test('a request from another account gets its reply, also while the host replaces its connection', async () => {
  await spec.nats.importService('orders.>');
  const other = await spec.nats.admin();
  await start({ subjects: 'orders.get, orders.slow' }, 2);
  const sent = headers();
  sent.append('Echo', 'a');
  const reply = await other.request('orders.get', 'first', { timeout: 40_000, headers: sent });
  expect([reply.string(), reply.headers!.values('Echo')]).toEqual(['first', ['a']]);

  const slow = outcome(other.request('orders.slow', '', { timeout: 40_000 }));
  await until('a host has the request', () => taken().includes('') || undefined);
  const instance = await spec.nats.direct({ subscribe: ['orders.slow', '$SRV.>'] });
  const requests = instance.subscribe('orders.slow', { queue: 'q' })[Symbol.asyncIterator]();
  const stats = JSON.stringify({ id: 'slow', endpoints: [{ subject: 'orders.slow' }] });
  instance.subscribe('$SRV.STATS.orders', { callback: (_, message) => void message.respond(stats) });
  const { value: request } = await requests.next();
  await autoscale({ subjects: 'orders.slow' });
  await until(
    'each host has another',
    () => spec.hosts.every(({ links }) => links.length === 2) || undefined,
  );
  for (const { links } of spec.hosts) await links[1]!.bus.flush();
  // Longer than a connection takes to drain.
  await clock.sleep(1_200);
  request.respond('late');
  expect(await slow).toBe('late');
});

if (hasJavaClient)
  test('a Java service gets the request that started it, from another account or a private inbox', async () => {
    const [program, ...args] = javaCommand('specs/support/nats-programs/Orders.java');
    const { nats } = spec;
    await nats.importService('orders.>');
    const other = await nats.admin();
    await start({ subjects: 'orders.get' }, 1);
    spec.pods.paused = true;
    HELD_LIMITS.waitMs = 90_000;
    const replies = [
      ask('orders.get', '', { timeout: 90_000 }),
      ask('orders.get', '', { timeout: 90_000, reply: '_INBOX_shop.1', noMux: true }),
      outcome(other.request('orders.get', '', { timeout: 90_000 })),
    ];
    await untilTaken(3);
    const NATS_CREDS = join(nats.server.directory, 'pod.creds');
    const creds = await nats.credsOf({ subscribe: ['orders.>', '$SRV.>'] }, undefined, true);
    writeFileSync(NATS_CREDS, await nats.substituteFor(creds));
    const env = {
      NATS_URL: `nats://127.0.0.1:${nats.proxyPort}`,
      NATS_CREDS,
      NATS_INBOX_PREFIX: '_INBOX.pod',
    };
    const java = spawn(program!, args, { env, stdio: 'inherit' });
    try {
      expect(await Promise.all(replies)).toEqual(['java', 'java', 'java']);
    } finally {
      if (java.kill('SIGKILL')) await once(java, 'exit');
    }
  });

test("a host's error reaches a private inbox, and no other subject that a caller names", async () => {
  await start();
  spec.pods.paused = true;
  const short = headers();
  short.set('Troupe-Timeout', '50');
  const stored = spec.caller.subscribe('payments.new');
  spec.caller.publish('orders.get', '', { headers: short, reply: 'payments.new' });
  await untilTaken(1);
  expect(await ask('orders.get', '', { headers: short, reply: '_INBOX_shop.1', noMux: true })).toBe('504');
  expect(stored.getReceived()).toBe(0);
});

test("the pods' statistics decide the replicas", async () => {
  await start();
  await ask('orders.get');
  await spec.joined(0);
  // 800 in a minute need three pods at 5 a second.
  await Promise.all(numbers(800).map((id, i) => ask(i % 2 ? 'orders.get' : 'orders.search.x', id)));
  await readNow();
  await until('three pods run', () => spec.pods.running.size === 3 || undefined);
  expect(await spec.replicas('orders')).toBe(3);
  skippedMs += 61_000;
  await readNow();
  await until('no pod runs', () => spec.pods.running.size === 0 || undefined);
  await spec.joined(3);
});

test('20 cycles from zero and back lose no request, and handle none twice', async () => {
  await start();
  const random = seededRandom(119);
  const subjects = ['orders.get', 'orders.put.1', 'orders.search.x'];
  const replies: Promise<string>[] = [];
  const { view } = spec.hosts[0]!.kernel;
  const isAtZero = () => view.get('deployments.default.orders')!.record.object.spec!.replicas === 0;
  for (let cycle = 0; cycle < 20; cycle += 1) {
    // The traffic starts while the last pod stops, and mostly lasts until after the next one has subscribed.
    await clock.sleep(random.below(2) * random.below(100));
    for (let left = 1 + random.below(80); left > 0; left -= 1) {
      replies.push(ask(subjects[random.below(3)]!, `r${replies.length}`));
      await clock.sleep(random.below(15));
    }
    expect(await Promise.all(replies)).toEqual(numbers(replies.length));
    while (!isAtZero()) {
      skippedMs += 61_000;
      await readNow();
      for (let i = 0; i < 100 && !isAtZero(); i += 1) await clock.sleep(1);
    }
  }
  expect(spec.pods.handled.toSorted()).toEqual(numbers(replies.length).toSorted());
  for (const { seen } of spec.hosts) expect(seen.taken.length).toBeGreaterThan(20);
}, 240_000);

test('a host joins before the last pod stops, and does not leave for a pod that is stopping', async () => {
  await start();
  await ask('orders.get');
  await spec.joined(0);
  const replicasAtJoin: unknown[] = [];
  for (const { seen, kernel } of spec.hosts)
    seen.onJoin = () =>
      replicasAtJoin.push(kernel.view.get('deployments.default.orders')!.record.object.spec!.replicas);
  Object.assign(spec.pods, { lingering: true, paused: true });
  await until('the target is at zero', async () => {
    skippedMs += 61_000;
    await readNow();
    await clock.sleep(100);
    return (await spec.replicas('orders')) === 0 || undefined;
  });
  await spec.joined(3);
  expect(replicasAtJoin.slice(0, 3)).toEqual([1, 1, 1]);
  await until(
    'the pod is gone',
    async () => (await spec.client.resource('pods').list()).items.length === 0 || undefined,
  );

  // The process that is stopping still replies to the hosts' polls, and gets a share of the requests.
  const replies = numbers(30).map((id) => ask('orders.get', id));
  await until('the next pod runs', async () =>
    (await spec.client.resource('pods').list()).items.find(
      ({ metadata, status }) => status?.phase === 'Running' && !metadata.deletionTimestamp,
    ),
  );
  await clock.sleep(300);
  expect(spec.subscriptions()).toEqual([3, 3]);
  spec.pods.lingering = false;
  await until('the process has ended', () => spec.pods.running.size === 0 || undefined);
  replies.push(ask('orders.get', 'r30'));
  spec.pods.paused = false;
  expect(await Promise.all(replies)).toEqual(numbers(31));
});

test('a dead host loses only the requests that it held', async () => {
  await start();
  spec.pods.paused = true;
  const early = numbers(40).map((id) => ask('orders.get', id, { timeout: 20_000 }));
  await untilTaken(40);
  const id = { plural: 'horizontalpodautoscalers', namespace: 'default', name: 'orders' };
  const owner = spec.hosts.find(({ kernel }) => kernel.owns(id))!;
  await owner.kill();
  const late = numbers(20).map((id) => ask('orders.get', `late-${id}`));
  spec.pods.paused = false;
  expect(await Promise.all(late)).toEqual(numbers(20).map((id) => `late-${id}`));
  expect(owner.seen.taken).not.toEqual([]);
  expect(await Promise.all(early)).toEqual(
    numbers(40).map((id) => (owner.seen.taken.includes(id) ? 'TimeoutError' : id)),
  );
});

test('a host that stops refuses what it holds', async () => {
  await start();
  spec.pods.paused = true;
  const replies = numbers(40).map((id) => ask('orders.get', id));
  await untilTaken(40);
  await spec.hosts[1]!.stop();
  spec.pods.paused = false;
  const held = spec.hosts[1]!.seen.taken;
  expect(await Promise.all(replies)).toEqual(numbers(40).map((id) => (held.includes(id) ? '503' : id)));
});

test('waiting requests are bounded in number, bytes and time', async () => {
  await start();
  await spec.hosts[1]!.stop();
  spec.pods.paused = true;
  HELD_LIMITS.waitMs = 3_000;
  const order: string[] = [];
  const askAll = (count: number, data: Uint8Array) =>
    Promise.all(numbers(count).map(async () => order.push(await ask('orders.get', data))));
  // A ready pod that does not subscribe would make the host leave after that time.
  for (const { metadata } of (await spec.client.list('nodes')).items)
    await spec.client.patch('nodes', metadata.name, { spec: { unschedulable: true } });
  await askAll(260, new Uint8Array());
  expect(order.splice(0)).toEqual([...Array(4).fill('429'), ...Array(256).fill('504')]);
  await askAll(20, new Uint8Array(1_000_000));
  expect(counts(order)).toEqual({ 504: 16, 429: 4 });
  const short = headers();
  short.set('Troupe-Timeout', '50');
  const reply = await spec.request('orders.get', '', { headers: short });
  expect(reply.headers!.get('Nats-Service-Error')).toBe(
    'no pod served an endpoint for the subject within 50 ms',
  );
});

test('a subject that the ServiceAccount may not subscribe to is refused by name', async () => {
  await spec.deploy('orders', 'orders.get, orders.put.1');
  const refused = '"orders.put.*", "orders.search.>", "$SRV.STATS.orders"';
  const text = `ServiceAccount "orders" may not subscribe to ${refused}`;
  expect(await failure(text)).toMatchObject({ reason: 'FailedGetExternalMetric' });
  const { causes } = await explain(spec.client, await spec.client.get('deployment', 'orders'));
  expect(causes.at(-1)).toMatchObject({
    kind: 'HorizontalPodAutoscaler',
    message: expect.stringContaining(text),
  });
  await until('an Event names them', async () =>
    (await spec.client.resource('events').list()).items.find(({ message }) => message?.includes(text)),
  );
  expect(await ask('orders.get')).toBe('no responders');

  await start();
  spec.pods.paused = true;
  const waiting = spec.request('orders.get');
  await untilTaken(1);
  await spec.deploy('orders', 'orders.put.*, orders.search.>, $SRV.>');
  expect((await waiting).headers!.get('Nats-Service-Error')).toContain('may not subscribe to "orders.get"');
  await spec.joined(0);
});

test("on a team's own servers, a missing or wrong signing key is named", async () => {
  await spec.deploy('orders');
  for (const host of spec.hosts) host.signWith('none');
  await failure('start the hosts with --nats-account and --nats-signing-key');
  for (const host of spec.hosts) host.signWith('wrong');
  await failure('must be a signing key of --nats-account, without a scope');
  spec.hosts[0]!.signWith('right');
  spec.hosts[1]!.signWith('none');
  await spec.joined(3);
  expect(await ask('orders.get', 'a')).toBe('a');
});

test('a wildcard may span several endpoints, and a request without one times out', async () => {
  await start({ subjects: 'orders.>' }, 1);
  const short = headers();
  short.set('Troupe-Timeout', '500');
  spec.pods.paused = true;
  const replies = [
    ask('orders.get', 'a'),
    ask('orders.put.1', 'b'),
    ask('orders.none', 'c', { headers: short }),
  ];
  await untilTaken(3);
  spec.pods.paused = false;
  expect(await Promise.all(replies)).toEqual(['a', 'b', '504']);
});

test('a wrong queue group is named, and no request is delivered twice', async () => {
  const declared = { subjects: 'orders.search.>' };
  await start(declared, 1);
  const text =
    'the endpoint "orders.search.>" has the queue group "searchers", but nats.troupe.dev/subjects gives it "q"';
  expect((await spec.request('orders.search.x', 'a')).headers!.get('Nats-Service-Error')).toBe(text);
  await failure(text, declared);
  await spec.joined(0);
  expect(await ask('orders.search.x', 'b')).toBe('b');
  expect(spec.pods.handled).toEqual(['b']);
});

test.each([
  [{ micro: 'order', subjects: 'orders.get' }, 'no pod replies on $SRV.STATS.order:'],
  [{ subjects: 'orders.gett' }, 'no endpoint for the subject "orders.gett"'],
])(
  'with %j, the condition names the mistake, and a running pod gets every request',
  async (declared, text) => {
    HELD_LIMITS.waitMs = 2_000;
    await start(declared, 1);
    expect(await ask(declared.subjects)).toBe('504');
    await failure(text, declared);
    await spec.joined(0);
    expect(await Promise.all(numbers(20).map((id) => ask('orders.get', id)))).toEqual(numbers(20));
  },
);

test('a subject is unknown only if no instance serves it, whichever replies first', async () => {
  HELD_LIMITS.waitMs = 1_000;
  const declared = { subjects: 'orders.get, orders.added', minReplicas: 1 };
  await start({ ...declared, minReplicas: 0 }, 2);
  const slower = await spec.nats.direct({ subscribe: ['$SRV.>'] });
  const stats = JSON.stringify({ id: 'slower', endpoints: [{ subject: 'orders.added', num_requests: 0 }] });
  const replying = slower.subscribe('$SRV.STATS.orders', {
    callback: (_, message) => void clock.after(100, () => message.respond(stats)),
  });
  await autoscale(declared);
  await ask('orders.get');
  await spec.joined(0);
  const { micro } = SCALE_FROM_ZERO.of(spec.hosts[0]!.kernel.view);
  // Longer than the pod needs to settle, and than a poll waits for replies.
  for (let i = 0; i < 14; i += 1) {
    await clock.sleep(500);
    expect(await micro.of('horizontalpodautoscalers.default.orders').read()).toMatchObject({
      isComplete: true,
    });
  }
  replying.unsubscribe();
  await failure('no endpoint for the subject "orders.added"', declared);
});

test('a change of the subjects keeps the requests that wait for the others', async () => {
  await start({ subjects: 'orders.get, orders.put.*' }, 2);
  spec.pods.paused = true;
  const [kept, dropped] = [ask('orders.get', 'kept'), ask('orders.put.1', 'dropped')];
  await untilTaken(2);
  await autoscale({ subjects: 'orders.get, orders.search.> searchers', minReplicas: 1 });
  expect(await dropped).toBe('503');
  await until(
    'the first connections are closed',
    () => spec.hosts.every(({ links }) => links[0]!.bus.status === 'closed') || undefined,
  );
  const added = ask('orders.search.x', 'added');
  expect(await ask('orders.put.1')).toBe('no responders');
  spec.pods.paused = false;
  expect([await kept, await added]).toEqual(['kept', 'added']);
});

test('deleting the autoscaler refuses the waiting requests, and closes the connections', async () => {
  await start();
  spec.pods.paused = true;
  const waiting = spec.request('orders.get');
  await untilTaken(1);
  await spec.client.delete('hpa', 'orders');
  expect((await waiting).headers!.get('Nats-Service-Error')).toBe('the service no longer has an autoscaler');
  const links = spec.hosts.flatMap((host) => host.links);
  await until('they are closed', () => links.every(({ bus }) => bus.status === 'closed') || undefined);
  expect(await ask('orders.get')).toBe('no responders');
});

test('a host replaces a connection that has closed', async () => {
  await start();
  for (const { links } of spec.hosts) await links[0]!.bus.close();
  await until(
    'each host has another',
    () => spec.hosts.every(({ links }) => links.length === 2) || undefined,
  );
  for (const { links } of spec.hosts) await links[1]!.bus.flush();
  expect(await ask('orders.get', 'a')).toBe('a');
});

test('a mistake in the declaration is refused with its cause', async () => {
  const mistakes: [Declaration, string][] = [
    [{ subjects: '' }, "Required value: the subjects of the service's endpoints"],
    [{ subjects: '>' }, 'must be a subject that starts with neither a wildcard'],
    [{ subjects: '$SRV.>' }, "and not of the service's discovery"],
    [{ subjects: 'orders.get orders.put' }, 'with commas between the entries'],
    [{ subjects: 'orders.>, orders.get other' }, 'overlaps "orders.>" in the queue group "q"'],
    [{ subjects: numbers(200).join(',') }, 'may have 800 bytes'],
    [{ micro: 'a.b' }, "must consist of letters, digits, '-' and '_'"],
  ];
  for (const [declared, text] of mistakes) await expect(autoscale(declared)).rejects.toThrow(text);
  const mistyped = microAutoscaler('orders', { minReplicas: 1 });
  const metadata = { name: 'orders', annotations: { 'nats.troupe.dev/subject': 'orders.get' } };
  await expect(spec.apply({ ...mistyped, metadata })).rejects.toThrow(
    '[nats.troupe.dev/subject]: Invalid value: "orders.get": unknown annotation: use nats.troupe.dev/subjects',
  );
  const changed = (change: (metrics: any[]) => unknown) => {
    const autoscaler = microAutoscaler('orders');
    change(autoscaler.spec.metrics);
    return expect(spec.apply(autoscaler)).rejects;
  };
  await changed((all) => all.push(all[0])).toThrow('only one metric with the label micro');
  const labelled = (matchLabels: object) =>
    changed(([one]) => Object.assign(one.external.metric.selector, { matchLabels }));
  await labelled({ service: 'web' }).toThrow(
    'needs the metric nats_requests_per_second with the label micro',
  );
  await labelled({ service: 'web', micro: 'web' }).toThrow(
    'only have one of the matchLabels service and micro',
  );
});
