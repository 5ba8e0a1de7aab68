// Measures what idle actors of a user's kind cost a host, a service and nats-server.
import type { ChildProcess } from 'node:child_process';
import { performance } from 'node:perf_hooks';
import { clientOf } from '../client/index.ts';
import type { World } from '../messaging/ports.ts';
import { Cart } from './cart-machine.ts';
import { type Figure, quantile } from './figures.ts';
import { cpuSeconds, residentMebibytes } from './process-usage.ts';
import { ACTORS, createOriginals, storeCopies } from './stored-carts.ts';
import { CLUSTER, nextChildMessage, openTestbed, type Testbed, terminateChild } from './testbed.ts';

/** One actor in this many has a timer. */
const TIMER_EVERY = 100;
const STARTS = 3;
/** A host returns the memory of a burst after it has been idle for one of its ten-second checks. */
const SETTLE_MS = 22_000;
const HOST_START_MS = 1_200_000;

const UNITS = {
  'host-start-cpu': 's',
  'host-memory': 'MB',
  'host-live-memory': 'MB',
  'service-start': 'ms',
  'service-start-cpu': 's',
  'service-memory': 'MB',
  'nats-memory': 'MB',
  'first-page': 'ms',
};

/** `idle-actors-cluster`: each figure with the actors. Baseline: the same with two actors. */
export async function idleActorsInCluster(): Promise<Figure[]> {
  await using testbed = await openTestbed({ startMs: HOST_START_MS });
  const world = await testbed.connect('load');
  const first = [await testbed.spawn('retaining-host', 'h1'), await testbed.spawn('service', 's1')];
  await createOriginals(clientOf({ ...world, cluster: CLUSTER }));
  for (const child of first.reverse()) await terminateChild(child);
  const empty = await measure(testbed, world, 'open');
  await storeCopies(world, TIMER_EVERY);
  const full = await measure(testbed, world, `c${ACTORS - 1}`);
  return Object.entries(UNITS).map(([key, unit]) => {
    const name = key as keyof typeof UNITS;
    return { name: `idle-actors-cluster-${name}`, value: full[name], unit, baseline: empty[name] };
  });
}

/** Starts a host and a service, checks that the actor `name` responds, and terminates both. */
async function measure(
  testbed: Testbed,
  world: World,
  name: string,
): Promise<Record<keyof typeof UNITS, number>> {
  const host = await testbed.spawn('retaining-host', 'h1');
  const hostCpu = cpuSeconds(host.pid!);
  await untilIdle(host, world);
  const starts: { ms: number; cpu: number }[] = [];
  let service: ChildProcess | undefined;
  for (let round = 0; round < STARTS; round += 1) {
    if (service) await terminateChild(service);
    const since = performance.now();
    service = await testbed.spawn('service', 's1');
    starts.push({ ms: performance.now() - since, cpu: cpuSeconds(service.pid!) });
  }
  const api = clientOf({ ...world, cluster: CLUSTER });
  await api.actor(Cart, name).send({ type: 'add' });
  const since = performance.now();
  await api.list('carts', { limit: 500 });
  const pageMs = performance.now() - since;
  await world.clock.sleep(SETTLE_MS);
  const memory = {
    'host-memory': residentMebibytes(host.pid!),
    'service-memory': residentMebibytes(service!.pid!),
    'nats-memory': residentMebibytes(testbed.server.pid),
  };
  host.send('collect');
  const liveBytes = (await nextChildMessage(host, 'host')) as number;
  for (const child of [service!, host]) await terminateChild(child);
  const median = (field: 'ms' | 'cpu') =>
    quantile(
      starts.map((one) => one[field]),
      0.5,
    );
  return {
    ...memory,
    'host-start-cpu': hostCpu,
    'host-live-memory': liveBytes / 2 ** 20,
    'service-start': median('ms'),
    'service-start-cpu': median('cpu'),
    'first-page': pageMs,
  };
}

/** After its start, the host that compacts the store reads the whole log. */
async function untilIdle(host: ChildProcess, { clock }: World): Promise<void> {
  for (let before = 0; cpuSeconds(host.pid!) - before > 0.15; ) {
    before = cpuSeconds(host.pid!);
    await clock.sleep(5_000);
  }
}
