// Slow is not dead. The only host of three NATS servers gets a tenth of a core, hears from NATS after two seconds, or
// both. `SLOW_MOTION=all` also runs each fault alone. The rollout is measured in the host's CPU seconds, because on a
// busy computer the host can get less than its share.
import { getPriority, setPriority } from 'node:os';
import { join } from 'node:path';
import { cpuSeconds } from '../../bench/process-usage.ts';
import { libraryClient } from '../../lab/history/api-client.ts';
import { checkHistory, summarize } from '../../lab/history/check.ts';
import { hasSucceeded } from '../../lab/history/history.ts';
import { Workload } from '../../lab/history/workload.ts';
import { throttle } from '../../lab/scenarios/throttle.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { systemClock, systemRandom } from '../../messaging/system/index.ts';
import { findCondition } from '../../schemas/conditions.ts';
import type { Node } from '../../schemas/node.ts';
import { compactStore } from '../support/ageing.ts';
import { type ControlPlane, startControlPlane } from '../support/host-processes.ts';
import { CounterService } from '../support/outcomes/counter-service.ts';
import { SlowRelay } from '../support/slow-relay.ts';

const REPLICAS = 200;
/** What a tenth of a core gives in 15 minutes. */
const ROLLOUT_CPU_SECONDS = 90;
/** It only catches a hang. */
const ROLLOUT_MS = 1_200_000;
/** The host keeps the unused share of this much time, so that a late timer of the spec does not take it away. */
const BURST_MS = 1_000;
const CASES = [
  { name: 'a tenth of a core and slow NATS', percent: 10, delayMs: 2_000 },
  { name: 'a tenth of a core', percent: 10, delayMs: 0 },
  { name: 'slow NATS', percent: 100, delayMs: 2_000 },
].slice(0, process.env.SLOW_MOTION === 'all' ? undefined : 1);

const clock = systemClock();
const relay = new SlowRelay();
const priority = getPriority();
let plane: ControlPlane;

beforeAll(async () => {
  // The servers and the host inherit it, so that other work on this computer does not add to the faults.
  if (process.getuid?.() === 0) setPriority(-15);
  plane = await startControlPlane({ hosts: 1, nodes: 4, relay: (url) => relay.open(url) });
}, 120_000);

afterAll(async () => {
  setPriority(priority);
  await plane?.remove();
  relay.close();
}, 60_000);

function deployment(name: string, image: string) {
  const labels = { app: name };
  const resources = { requests: { cpu: '1m' } };
  const template = { metadata: { labels }, spec: { containers: [{ name: 'main', image, resources }] } };
  const strategy = { rollingUpdate: { maxSurge: '100%', maxUnavailable: 0 } };
  const spec = { replicas: REPLICAS, selector: { matchLabels: labels }, strategy, template };
  return { apiVersion: 'apps/v1', kind: 'Deployment', metadata: { name }, spec };
}

async function rollOut(name: string, image: string): Promise<void> {
  await plane.client.apply(deployment(name, image));
  await plane.client
    .resource('deployments')
    .ref(name)
    .until(
      ({ metadata, status }) =>
        status?.observedGeneration === metadata.generation &&
        [status?.replicas, status?.updatedReplicas, status?.readyReplicas].every(
          (count) => count === REPLICAS,
        ),
      { withinMs: ROLLOUT_MS },
    );
}

/** Starts the faults, and returns the function that heals them. */
async function slowDown({ percent, delayMs }: (typeof CASES)[number]): Promise<() => void> {
  // After a sudden silence the host would move to another server, which the relay does not delay.
  while (relay.delayMs < delayMs) {
    relay.delayMs += 500;
    await clock.sleep(1_000);
  }
  const [host] = plane.hosts;
  // Like a cgroup, it counts CPU time. On a busy computer, the host does not get all the time in which it may run.
  const unusedMs = () => (clock.monotonic() * percent) / 100 - cpuSeconds(host!.pid) * 1_000;
  let baseMs = unusedMs();
  const unthrottle = throttle(clock, percent, () => {
    const creditMs = unusedMs() - baseMs;
    baseMs += Math.max(0, creditMs - (BURST_MS * percent) / 100);
    if (creditMs >= 0) return () => {};
    host!.kill('SIGSTOP');
    return () => host!.kill('SIGCONT');
  });
  return () => {
    unthrottle();
    relay.delayMs = 0;
  };
}

test.each(CASES)(
  'a rollout and the history workload complete with $name',
  async (faults) => {
    const { client, cluster, directory, nats } = plane;
    const random = systemRandom();
    await using service = new CounterService('counters', join(directory, 'context.json'));
    await Promise.all([service.start(), rollOut('web', `web:${faults.percent}-${faults.delayMs}-old`)]);
    const clients = [libraryClient('library', client, random)];
    const workload = new Workload({
      clients,
      namespace: 'default',
      clock,
      random,
      callers: 4,
      intervalMs: 5_000,
    });
    using _workload = { [Symbol.dispose]: () => workload.stop() };
    await workload.start(() => compactStore({ ...nats, clock }, cluster));
    const readiness = async () =>
      ((await client.list('nodes')).items as Node[]).map(({ status }) => {
        const ready = findCondition(status?.conditions, 'Ready');
        return [ready?.status, ready?.lastTransitionTime];
      });
    const readyBefore = await readiness();
    const connections = relay.connections;
    const created = new Set<string>();
    const facts = nats.bus.subscribe(`${subjectsOf(cluster).root}.fact.pods.default.*.ready`, ({ subject }) =>
      created.add(subject),
    );

    const heal = await slowDown(faults);
    const servedBefore = workload.history.operations.filter(hasSucceeded).length;
    const usage = () => ({ cpu: cpuSeconds(plane.hosts[0]!.pid), wall: clock.monotonic() / 1_000 });
    const before = usage();
    await rollOut('web', `web:${faults.percent}-${faults.delayMs}-new`)
      .catch((cause) => {
        const [cpu, wall] = [usage().cpu - before.cpu, usage().wall - before.wall];
        throw new Error(
          `the host got ${cpu.toFixed(1)} CPU seconds in ${wall.toFixed(0)} s: ${cause.message}`,
          { cause },
        );
      })
      .finally(heal);
    expect(usage().cpu - before.cpu).toBeLessThan(ROLLOUT_CPU_SECONDS);
    const served = workload.history.operations.filter(hasSucceeded).slice(servedBefore);

    expect(summarize(checkHistory(await workload.finish()))).toEqual([]);
    expect(served.map(({ verb }) => verb)).toEqual(expect.arrayContaining(['get', 'replace', 'create']));
    expect(await readiness()).toEqual(readyBefore.map(([, since]) => ['True', since]));
    // An evicted pod would have been replaced by a further one.
    facts.unsubscribe();
    expect(created.size).toBeLessThanOrEqual(REPLICAS);
    const { items: events } = await client.list('events');
    expect(events.filter(({ reason }) => /Evict|NotReady/.test(String(reason)))).toEqual([]);
    expect(relay.connections).toBe(connections);
  },
  ROLLOUT_MS,
);
