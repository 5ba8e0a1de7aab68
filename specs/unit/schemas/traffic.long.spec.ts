// The NATS traffic of pods, scripted on simulated nodes: what `troupe top` shows, and what `troupe why`, a failed wait
// and the dashboard conclude.
import { type Cluster, startCluster, TroupeError } from 'troupe';
import { command as rollout } from '../../../cli/commands/rollout.ts';
import { command as top } from '../../../cli/commands/top.ts';
import { command as why } from '../../../cli/commands/why.ts';
import { withPrintableOutput } from '../../../cli/print/printable.ts';
import type { Item } from '../../../dashboard/model/protocol.ts';
import { Feed } from '../../../dashboard/server/feed.ts';
import type { PodTraffic, TrafficRefusal } from '../../../schemas/protocols/nats-traffic.ts';
import { until } from '../../support/real-cluster.ts';
import { consumer, podTraffic, subscription } from '../../support/scripted-traffic.ts';

jest.setTimeout(60_000);

type Script = (now: number, startedAt: number) => Partial<PodTraffic>;

const GATE = { conditionType: 'nats.troupe.dev/subscribed' };
const SERVING = subscription('prices.get', { requests: 20 });
const healthy: Script = () => ({ subscriptions: [SERVING] });
const refused = (operation: TrafficRefusal['operation'], subject: string, at: number, isCurrent = true) => ({
  refusals: [{ operation, subject, count: 1, at, isCurrent }],
});

let cluster: Cluster;
let script = healthy;

function workload(name: string, annotations: object, spec: object = {}, replicas = 2): any[] {
  const labels = { app: name };
  const pod = { serviceAccountName: name, containers: [{ name: 'main', image: name }], ...spec };
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name, annotations } },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name },
      spec: { replicas, selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
    },
  ];
}

async function run(
  command: typeof top | typeof why | typeof rollout,
  args: string[],
  options = {},
): Promise<string> {
  let text = '';
  const stdout = { write: (part: string) => (text += part) };
  const io = withPrintableOutput({ stdout, stderr: stdout, signal: new AbortController().signal } as any);
  await command.run(
    {
      client: async () => cluster,
      namespace: 'default',
      globals: {},
      io,
      clock: cluster.clock,
      print() {},
    } as any,
    args,
    options,
  );
  return text.replaceAll(/-\w+-\w{5}\b/g, '-POD');
}

const ready = (name: string) =>
  cluster
    .resource('deployments')
    .ref(name)
    .until(({ status }: any) => status?.readyReplicas === 2);

beforeAll(async () => {
  const traffic = (now: number, startedAt: number) => podTraffic(script(now, startedAt));
  cluster = await startCluster({ images: { prices: { run: { traffic } } } });
  const grant = { 'nats.troupe.dev/subscribe': 'prices.get, spare.>', 'nats.troupe.dev/publish': 'audit.>' };
  await cluster.apply([...workload('prices', grant, { readinessGates: [GATE] }), ...workload('plain', {})]);
  await Promise.all([ready('prices'), ready('plain')]);
});
afterEach(() => {
  script = healthy;
});
afterAll(() => cluster.close());

test('top shows the last minute of each pod, and its sum for each workload', async () => {
  script = () => ({
    subscriptions: [
      subscription('prices.get', { requests: 90, errors: 2, unanswered: 1 }),
      subscription('spare.slow', { requests: 10, latencyMs: 700 }),
    ],
    consumers: [consumer('ORDERS/booker', { deliveries: 7, redeliveries: 3, acks: 4 })],
  });
  expect(await run(top, ['deploy'])).toBe(
    'NAME     CPU(cores)   MEMORY(bytes)   REQUESTS(1m)   ERRORS   P50    P99   DELIVERIES   REDELIVERIES\n' +
      'plain    2m           2Mi             -              -        -      -     -            -\n' +
      'prices   2m           2Mi             200            6        <5ms   <1s   14           6\n',
  );
  expect(await run(top, ['pods'], { selector: 'app=prices' })).toMatch(
    /prices-POD +1m +1Mi +100 +3 +<5ms +<1s +7 +3\n/,
  );
  expect(await run(top, ['deployment/plain'])).toBe(
    'NAME    CPU(cores)   MEMORY(bytes)\nplain   2m           2Mi\n',
  );
  const { items } = JSON.parse(await run(top, ['deployment', 'prices'], { output: 'json' }));
  expect(items.map(({ nats }: any) => nats.requests)).toEqual([100, 100]);
});

const add = (value: string, key: string) =>
  `add "${value}" to the annotation nats.troupe.dev/${key} of ServiceAccount "prices"`;

test.each<[string, Script]>([
  [
    `SubjectRefused: it may not subscribe to "rates.quote": ${add('rates.quote', 'subscribe')}`,
    (now) => refused('subscribe', 'rates.quote', now),
  ],
  [
    'SubjectRefused: it may not subscribe to "forgotten"',
    (now) => refused('subscribe', 'forgotten', now, false),
  ],
  [
    'it may subscribe to "spare.a" now, but has not tried again',
    (now) => refused('subscribe', 'spare.a', now),
  ],
  [
    `it may not publish to "orders.new": ${add('orders.new', 'publish')}`,
    (now) => refused('publish', 'orders.new', now),
  ],
  [add('ORDERS/booker', 'streams'), (now) => refused('publish', '$JS.API.CONSUMER.INFO.ORDERS.booker', now)],
  [
    `it may not use "ledger" as a reply subject: ${add('ledger', 'publish')}`,
    (now) => refused('reply', 'ledger', now),
  ],
  [
    '"audit.pulled" as a reply subject: name a subject that starts with the pod\'s NATS_INBOX_PREFIX',
    (now) => refused('reply', 'audit.pulled', now),
  ],
  [
    'name what it uses in the annotation nats.troupe.dev/streams',
    (now) => refused('publish', '$JS.API.INFO', now),
  ],
  ['"_INBOX.abc.*": give its client the inbox prefix', (now) => refused('subscribe', '_INBOX.abc.*', now)],
  [
    'it may not publish to "a\\u001b[2J\\"\\nb": no annotation allows that',
    (now) => refused('publish', 'a\x1b[2J"\nb', now),
  ],
  [
    'RequestsFailing: 9 of 10 requests on "prices.get" got an error in the last minute',
    () => ({ subscriptions: [subscription('prices.get', { requests: 10, errors: 9 })] }),
  ],
  [
    '6 of 6 requests on "prices.get" got no reply',
    () => ({ subscriptions: [subscription('prices.get', { requests: 6, unanswered: 6 })] }),
  ],
  [
    'NothingAcknowledged: it has acknowledged none of 240 deliveries from "ORDERS/booker"',
    () => ({ consumers: [consumer('ORDERS/booker', { deliveries: 240, redeliveries: 235, naks: 240 })] }),
  ],
  [
    'none of 3 deliveries',
    () => ({ consumers: [consumer('ORDERS/booker', { deliveries: 3, redeliveries: 2 })] }),
  ],
])('why names, for the workload and its pod: %s', async (text, given) => {
  script = given;
  const output = await run(why, ['deployment/prices']);
  expect(output).toMatch(
    /^Deployment default\/prices: PodProblem: 2 of 2 ready pods .*\n {2}Pod default\/prices-POD: .*\n$/,
  );
  expect(output).toContain(text);
});

test.each<[string, Script]>([
  ['a healthy service', healthy],
  ['a command with a wrong inbox that has ended', (now) => refused('subscribe', '_INBOX.a.*', now, false)],
  [
    'a renewal of the credential',
    (now) => ({
      subscriptions: [{ ...SERVING, isOpen: false }],
      lost: { at: now - 2_500, by: 'node', reason: 'closed' },
    }),
  ],
  [
    'a connection of an earlier container',
    (_, startedAt) => ({ lost: { at: startedAt - 60_000, by: 'node', reason: 'closed' } }),
  ],
  [
    'a refused subscription that is open now',
    (now) => ({ subscriptions: [SERVING], ...refused('subscribe', 'prices.get', now) }),
  ],
  [
    'a refusal on an earlier connection of a serving pod',
    (now) => ({ subscriptions: [SERVING], ...refused('subscribe', 'debug', now, false) }),
  ],
  ['a refused subject that is allowed now', (now) => refused('publish', 'audit.login', now)],
  ['an old refusal of a message', (now) => refused('publish', 'orders.new', now - 70_000)],
  ['a few errors', () => ({ subscriptions: [subscription('prices.get', { requests: 4, errors: 4 })] })],
  [
    'errors for half of the requests',
    () => ({ subscriptions: [subscription('prices.get', { requests: 100, errors: 50 })] }),
  ],
  [
    'a mended service',
    (now) => ({
      subscriptions: [
        subscription('prices.get', { requests: 50, errors: 49, failedAt: now - 7_000, succeededAt: now }),
      ],
    }),
  ],
  [
    'a listener that never replies',
    () => ({
      subscriptions: [subscription('prices.get', { queue: undefined, requests: 50, unanswered: 50 })],
    }),
  ],
  [
    'a worker that acknowledges again',
    () => ({
      consumers: [consumer('ORDERS/booker', { deliveries: 99, redeliveries: 90, naks: 98, acks: 1 })],
    }),
  ],
  [
    'a consumer without acknowledgements',
    () => ({ consumers: [consumer('KV_cache/watch', { deliveries: 500 })] }),
  ],
])('why is quiet for %s', async (_, given) => {
  script = given;
  expect(await run(why, ['deployment/prices'])).toBe('Deployment default/prices has no problem.\n');
});

test('why says that it could not read the traffic', async () => {
  script = () => {
    throw new Error('the proxy does not run');
  };
  expect(await run(why, ['deployment/prices'])).toBe(
    'Deployment default/prices has no problem.\nThe NATS traffic of 2 pods is unknown: their nodes did not report it.\n',
  );
  const forbidden = new TroupeError('FORBIDDEN', 'no');
  const usage = jest.spyOn(cluster, 'usage').mockRejectedValue(forbidden);
  const [{ metadata }] = (await cluster.list('pods', { labelSelector: 'app=prices' })).items as any;
  const texts = [await run(why, [metadata.name]), await run(why, ['deployment/plain'])];
  usage.mockRestore();
  expect(texts[0]).toContain('1 pod is unknown: you may not list pods in the group metrics.k8s.io.');
  expect(texts[1]).toBe('Deployment default/plain has no problem.\n');
});

test('a failed wait and the dashboard name the problem, and the dashboard forgets it once it is mended', async () => {
  script = (now) => refused('subscribe', 'rates.quote', now);
  const wait = cluster
    .resource('deployments')
    .ref('prices')
    .until(() => false, { withinMs: 50 });
  await expect(wait).rejects.toThrow(/Cause:[\s\S]*SubjectRefused: it may not subscribe to "rates.quote"/);

  const stop = new AbortController();
  const items = new Map<string, Item>();
  const following = (async () => {
    for await (const { changed } of new Feed(cluster as any, 'default', stop.signal).updates())
      for (const item of changed) items.set(item.key, item);
  })();
  const bad = () => [...items.values()].filter(({ health }) => health === 'bad');
  await until('the problems are shown', async () => bad().length === 3 || undefined);
  expect(
    bad()
      .map(({ kind, cause }) => `${kind} ${cause}`)
      .sort(),
  ).toEqual(['Deployment SubjectRefused', 'Pod SubjectRefused', 'Pod SubjectRefused']);
  script = healthy;
  await until('the problems are gone', async () => bad().length === 0 || undefined);
  stop.abort();
  await following;
});

test('why names a connection that has been lost for ten seconds', async () => {
  script = (_, startedAt) => ({
    subscriptions: [{ ...SERVING, isOpen: false }],
    lost: { at: startedAt, by: 'server', reason: 'Authorization Violation' },
  });
  const isLost = async () => /ConnectionLost.*/.exec(await run(why, ['deployment/prices']))?.[0];
  expect(await until('why names it', isLost, 20_000)).toMatch(
    /no connection to NATS for \d+s: Authorization Violation/,
  );
  script = (_, startedAt) => ({ lost: { at: startedAt, by: 'pod', reason: 'it has closed the connection' } });
  expect(await isLost()).toBeUndefined();
});

test('why says which pods serve a subject, or why none does', async () => {
  const ask = (subject: string) => run(why, [`subject/${subject}`]);
  expect(await ask('prices.get')).toMatch(
    /^2 pods serve "prices.get".\nNAMESPACE +POD +SUBSCRIPTION +QUEUE\n(default +prices-POD +prices.get +q\n){2}$/,
  );
  expect(await run(why, ['subject', 'a/b'])).toBe(
    'No pod serves "a/b".\nNo ServiceAccount allows it in the annotation nats.troupe.dev/subscribe.\n',
  );
  expect(await ask('spare.one')).toContain(
    'prices-POD: NotSubscribed: it may subscribe, but has subscribed only to "prices.get"',
  );
  script = (now) => refused('subscribe', 'rates.*', now);
  expect(await ask('rates.quote')).toContain(
    `it may not subscribe to "rates.*": ${add('rates.*', 'subscribe')}`,
  );
  script = (now) => refused('publish', 'events.b', now);
  expect(await ask('events.b')).toContain(`it may not publish to "events.b": ${add('events.b', 'publish')}`);
  await cluster.apply(workload('idle', { 'nats.troupe.dev/subscribe': 'idle' }, {}, 0));
  expect(await ask('idle')).toBe(
    'No pod serves "idle".\nDeployment default/idle: ScaledToZero: it has no pods\n',
  );
  await expect(ask('a..b')).rejects.toThrow('"a..b" is not a NATS subject');
});

test.each([
  ['none', {}, 'NoNatsIdentity: ServiceAccount "none" declared no NATS identity'],
  [
    'exempt',
    { 'nats.troupe.dev/subscribe': 'x', 'nats.troupe.dev/isolated': 'false' },
    'NotIsolated: ServiceAccount "exempt" is exempt',
  ],
])('a pod that can never pass the gate says so: %s', async (name, annotations, text) => {
  await cluster.apply(workload(name, annotations, { readinessGates: [GATE] }));
  const explained = async () => {
    const output = await run(why, [`deployment/${name}`]);
    return output.includes('readinessGates') ? output : undefined;
  };
  expect(await until('why names the gate', explained)).toContain(text);
  expect((await cluster.resource('deployments').get(name)).status?.readyReplicas ?? 0).toBe(0);
  expect(await run(rollout, ['status', `deployment/${name}`], { timeout: '50ms' })).toContain(text);
  await cluster.patch('deployments', name, { spec: { progressDeadlineSeconds: 1 } });
  const late = await run(rollout, ['status', `deployment/${name}`]);
  for (const part of ['exceeded its progress deadline', text]) expect(late).toContain(part);
});
