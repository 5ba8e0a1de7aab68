// Prints the function calls, messages, bytes and commits of common operations as JSON. It uses V8's call coverage, so
// it runs as a bundle in its own process. The calls of the client, gateway, host, agents and their packages count.
// Those of Node, the memory adapter and its clock do not. `--functions` adds the calls of each function.
import { readFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { Agent, request } from 'node:https';
import { Session } from 'node:inspector/promises';
import { text } from 'node:stream/consumers';
import { setImmediate } from 'node:timers/promises';
import { assign, createMachine } from 'xstate';
import { parse } from 'yaml';
import { startKindHosts } from '../../actors/user-kinds/kind-hosts.ts';
import { Order } from '../../bench/restate/order-machine.ts';
import { serveOnLoopback } from '../../daemon/gateway/loopback.ts';
import { defineKind } from '../../index.ts';
import { defineHandlers } from '../../library/actors/handlers/define-handlers.ts';
import { ManualClock } from '../../messaging/memory/index.ts';
import { countedCluster } from './counted-cluster.ts';
import { withoutTime } from './without-time.ts';

const REPEATS = 100;
const WATCHERS = 100;
const CALLERS = 16;
const EXCLUDED = /^(specs\/|messaging\/(memory\/|heap))/;
const PATH = '/api/v1/namespaces/default';
/** esbuild starts each module of the bundle with its path. */
const modules = [...readFileSync(import.meta.filename, 'utf8').matchAll(/^\/\/ (\S+\.tsx?)$/gm)];

const session = new Session();
session.connect();
await session.post('Profiler.enable');
await session.post('Profiler.startPreciseCoverage', { callCount: true });

/** The calls of each function since the last time. */
async function takeCalls(): Promise<[string, number][]> {
  const { result } = await session.post('Profiler.takePreciseCoverage');
  return result.flatMap(({ url, functions }) =>
    functions.flatMap(({ functionName, ranges: [range] }) => {
      const { count, startOffset } = range!;
      if (count === 0) return [];
      const file =
        url === import.meta.url
          ? modules.findLast(({ index }) => index <= startOffset)?.[1]
          : url.split('node_modules/')[1];
      return !file || EXCLUDED.test(file) ? [] : [[`${file} ${functionName}`, count] as [string, number]];
    }),
  );
}

const clock = new ManualClock();

const { client, world, gatewayWorld, take } = await clock.until(countedCluster(clock, { nodes: 4 }));
const api = await withoutTime(clock, serveOnLoopback('dev', gatewayWorld));
const { clusters, users } = parse(readFileSync(api.kubeconfigPath, 'utf8'));
const access = { ...clusters[0].cluster, ...users[0].user };
const pem = (field: string) => Buffer.from(access[`${field}-data`], 'base64');
const tls = { ca: pem('certificate-authority'), cert: pem('client-certificate'), key: pem('client-key') };
const agent = new Agent({ keepAlive: true, ...tls });

function open(method: string, path: string, body?: object): Promise<IncomingMessage> {
  const headers = { 'Content-Type': `application/${method === 'PATCH' ? 'merge-patch+' : ''}json` };
  return new Promise((resolve, reject) => {
    request(`${access.server}${PATH}/${path}`, { method, agent, headers }, resolve)
      .on('error', reject)
      .end(body && JSON.stringify(body));
  });
}

async function send(...what: Parameters<typeof open>) {
  const response = await open(...what);
  const body = await text(response);
  if (response.statusCode! >= 300) throw new Error(body);
  return JSON.parse(body);
}

/** As `kubectl apply` creates it. */
function create(plural: string, object: { metadata: object; [field: string]: unknown }) {
  const annotations = { 'kubectl.kubernetes.io/last-applied-configuration': `${JSON.stringify(object)}\n` };
  const body = { ...object, metadata: { ...object.metadata, annotations } };
  return send('POST', `${plural}?fieldManager=kubectl-client-side-apply&fieldValidation=Strict`, body);
}

/** The first round fills caches and pulls images. `settleMs` is the time for the work that follows the replies. */
async function measure(operation: (index: number) => Promise<unknown>, settleMs = 0, callers = 1) {
  for (const first of [0, REPEATS]) {
    take();
    await takeCalls();
    let next = first;
    const caller = async () => {
      while (next < first + REPEATS) await operation(next++);
    };
    if (callers > 1) await withoutTime(clock, Promise.all(Array.from({ length: callers }, caller)));
    else while (next < first + REPEATS) await withoutTime(clock, operation(next++));
    await clock.advance(settleMs);
  }
  const calls = (await takeCalls()).sort((a, b) => b[1] - a[1]);
  const each = (counts: [string, number][]) => counts.map(([name, count]) => [name, count / REPEATS]);
  const totals = { ...take(), calls: calls.reduce((sum, [, count]) => sum + count, 0) };
  const functions = process.argv.includes('--functions') ? each(calls).map(String) : undefined;
  return { ...Object.fromEntries(each(Object.entries(totals))), functions };
}

const Counter = defineKind({
  kind: 'Counter',
  machine: createMachine({
    context: { count: 0 },
    on: { add: { actions: assign({ count: ({ context }) => context.count + 1 }) } },
  }),
});
await clock.until(startKindHosts({ world: world('s1'), cluster: 'dev', name: 's1', definitions: [Counter] }));
const counter = client.actor(Counter, 'a');
await clock.until(counter.send({ type: 'add' }));
const event = await measure(() => counter.send({ type: 'add' }));

const metadataOf = (index: number) => ({
  name: `web-${index}`,
  namespace: 'default',
  labels: { app: 'web' },
});
const configMap = await measure((index) =>
  create('configmaps', {
    apiVersion: 'v1',
    kind: 'ConfigMap',
    metadata: metadataOf(index),
    data: { a: 'b' },
  }),
);

const resources = { requests: { cpu: '10m', memory: '16Mi' } };
const spec = {
  containers: [{ name: 'web', image: 'nginx:1.27', ports: [{ containerPort: 80 }], resources }],
};
const pod = await measure(
  (index) => create('pods', { apiVersion: 'v1', kind: 'Pod', metadata: metadataOf(index), spec }),
  3_000,
);

const annotate = (value: string) => send('PATCH', 'pods/web-0', { metadata: { annotations: { value } } });
const patch = await measure((index) => annotate(`alone ${index}`));

const running = await withoutTime(clock, send('GET', 'pods?fieldSelector=status.phase=Running'));
let delivered = 0;
for (let index = 0; index < WATCHERS; index += 1) {
  const path = `pods?watch=true&resourceVersion=${running.metadata.resourceVersion}`;
  (await withoutTime(clock, open('GET', path))).on('data', (chunk) => {
    delivered += String(chunk).split('\n').length - 1;
  });
}
const watchedPatch = await measure(async (index) => {
  await annotate(`watched ${index}`);
  // A host collects the events of a watch for a moment.
  await clock.advance(100);
  while (delivered < (index + 1) * WATCHERS) await setImmediate();
});

const Tally = defineHandlers({
  kind: 'Tally',
  state: { count: 0 },
  handlers: { add: async ({ state }) => (state.count += 1) },
});
await clock.until(startKindHosts({ world: world('s2'), cluster: 'dev', name: 's2', definitions: [Tally] }));
const tally = Tally.of(client, 'a');
await clock.until(tally.add());
const handler = await measure(() => tally.add());
const busyHandler = await measure(() => tally.add(), 0, CALLERS);

await clock.until(startKindHosts({ world: world('s3'), cluster: 'dev', name: 's3', definitions: [Order] }));
const place = (id: string) =>
  clock.until(client.actor(Order, id).ask({ type: 'place', counter: 'b', cents: 1 }, { until: 'done' }));
const saga = await measure((index) => place(`o${index}`), 2_000);

const Meter = defineHandlers({
  kind: 'Meter',
  state: { count: 0 },
  mutations: { add: ({ state }) => (state.count += 1) },
});
await clock.until(startKindHosts({ world: world('s4'), cluster: 'dev', name: 's4', definitions: [Meter] }));
const meter = Meter.of(client, 'a');
await clock.until(meter.add());
const mutation = await measure(() => meter.add());
const busyMutation = await measure(() => meter.add(), 0, CALLERS);

const Poll = defineHandlers({
  kind: 'Poll',
  state: {},
  handlers: {
    async run({ call }: any, length: number) {
      await Promise.all(Array.from({ length }, (_, at) => call(Counter, `p${at}`).add()));
    },
  },
});
await clock.until(
  startKindHosts({ world: world('poll'), cluster: 'dev', name: 'poll', definitions: [Poll] }),
);
// One handler makes all calls of the measured round.
const fiveCallsOfFanOut = await measure(
  async (index) => index === REPEATS && clock.until(Poll.of(client, 'a').run(5 * REPEATS)),
  3_000,
);

const { count } = (await clock.until(counter.get()))!.status!.context;
const done = {
  count,
  tally: await clock.until(tally.add()),
  meter: await clock.until(meter.add()),
  running: running.items.length,
  delivered,
};
await withoutTime(clock, api.close());
const output = JSON.stringify(
  {
    done,
    event,

    mutation,
    busyMutation,
    handler,
    busyHandler,
    saga,
    fiveCallsOfFanOut,
    configMap,
    pod,
    patch,
    watchedPatch,
  },
  undefined,
  1,
);
process.stdout.write(output, () => process.exit(0));
