// The contract of the API on three NATS servers, two hosts and two replicas of a user's service, over HTTPS and the
// library, with 200 concurrent callers on hot keys while processes are stalled and killed.
import { join } from 'node:path';
import { clientOf } from '../../client/index.ts';
import { libraryClient } from '../../lab/history/api-client.ts';
import { checkHistory, summarize } from '../../lab/history/check.ts';
import { hasSucceeded } from '../../lab/history/history.ts';
import { Workload } from '../../lab/history/workload.ts';
import { systemClock, systemRandom } from '../../messaging/system/index.ts';
import { compactStore } from '../support/ageing.ts';
import { gatewayOf } from '../support/gateway.ts';
import { type ControlPlane, startControlPlane } from '../support/host-processes.ts';
import { CounterService } from '../support/outcomes/counter-service.ts';
import { httpsClient } from '../support/outcomes/https-client.ts';

const clock = systemClock();
/** A process that stalls for less than a lease keeps its actors, and then works off its backlog. */
const SHORT_STALL_MS = 2_200;
const LONG_STALL_MS = 7_000;
/** One round for each hot key. */
const ROUNDS_MS = 3_000;

let plane: ControlPlane;

beforeAll(async () => {
  plane = await startControlPlane({ hosts: 2, nodes: 0 });
}, 120_000);

afterAll(async () => {
  await plane?.remove();
}, 60_000);

test('each request has one outcome while hosts and services are stalled and killed', async () => {
  const random = systemRandom();
  const contextFile = join(plane.directory, 'context.json');
  await using first = new CounterService('counters-1', contextFile);
  await using second = new CounterService('counters-2', contextFile);
  await Promise.all([first.start(), second.start()]);
  await using gatewayClient = clientOf({
    ...(await plane.connect('gateway')),
    clock,
    random,
    cluster: plane.cluster,
  });
  const { url, authority, admin, stop } = await gatewayOf(gatewayClient);
  await using _gateway = { [Symbol.asyncDispose]: stop };
  using https = httpsClient('https', url, {
    ca: authority.certificate,
    cert: admin.certificate,
    key: admin.key,
  });
  const clients = [libraryClient('library', plane.client, random), https];
  const workload = new Workload({
    clients,
    namespace: 'default',
    clock,
    random,
    callers: 200,
    intervalMs: ROUNDS_MS / 3,
  });
  using _workload = { [Symbol.dispose]: () => workload.stop() };
  const [h1, h2] = plane.hosts;

  await workload.start(() => compactStore({ ...plane.nats, clock }, plane.cluster));
  for (const [host, service, stallMs] of [
    [h1!, first, SHORT_STALL_MS],
    [h2!, second, LONG_STALL_MS],
  ] as const) {
    await clock.sleep(ROUNDS_MS);
    host.kill('SIGSTOP');
    service.pause();
    await clock.sleep(stallMs);
    host.kill('SIGCONT');
    await service.start();
  }
  await clock.sleep(ROUNDS_MS);
  h1!.kill('SIGKILL');
  await first.kill();
  await clock.sleep(ROUNDS_MS);
  await Promise.all([h1!.restart(), first.start()]);
  await clock.sleep(ROUNDS_MS);
  const history = await workload.finish();

  expect(summarize(checkHistory(history))).toEqual([]);
  const served = history.operations.filter((one) => hasSucceeded(one) && !one.isFinal);
  const verbs = [
    'get',
    'list',
    'create',
    'replace',
    'delete',
    'merge-patch',
    'json-patch',
    'strategic-patch',
    'send',
    'ask',
  ];
  expect(new Set(served.map(({ verb }) => verb))).toEqual(new Set(verbs));
  expect(new Set(served.map(({ client }) => client))).toEqual(new Set(['library', 'https']));
}, 300_000);
