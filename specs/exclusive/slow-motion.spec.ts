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
const ROLLOUT_MS = 1_200_000;
/** A rollout whose counts stay the same for this long is stuck, and so is a verb that does not succeed. */
const STUCK_MS = 180_000;
const VERBS = ['get', 'replace', 'create'] as const;
const LOG_LINES = 60;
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
  // The servers and the host inherit it, so that other specs do not add to the faults. If the kernel schedules by
  // autogroup, it has no effect against work that was started from another terminal.
  if (process.getuid?.() === 0) setPriority(-15);
  plane = await startControlPlane({ hosts: 1, nodes: 4, relay: (urls) => relay.open(urls) });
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
  const stuck = new AbortController();
  const startTimer = () => clock.after(STUCK_MS, () => stuck.abort());
  let timer = startTimer();
  let lastCounts = '';
  await plane.client
    .resource('deployments')
    .ref(name)
    .until(
      ({ metadata, status }) => {
        const counts = [status?.replicas, status?.updatedReplicas, status?.readyReplicas];
        if (counts.join() !== lastCounts) {
          lastCounts = counts.join();
          timer.cancel();
          timer = startTimer();
        }
        return (
          status?.observedGeneration === metadata.generation && counts.every((count) => count === REPLICAS)
        );
      },
      {
        withinMs: ROLLOUT_MS,
        signal: stuck.signal,
        expected: `progress every ${STUCK_MS} ms until the rollout ends`,
      },
    )
    .finally(() => timer.cancel());
}

/** Adds the host's log to a failure, and its CPU time, which tells a starved host from a stuck one. */
async function withHostReport(work: (usedSeconds: () => number) => Promise<unknown>): Promise<void> {
  const host = plane.hosts[0]!;
  const before = { cpu: cpuSeconds(host.pid), ms: clock.monotonic() };
  const usedSeconds = () => cpuSeconds(host.pid) - before.cpu;
  await work(usedSeconds).catch((cause: Error) => {
    const seconds = (clock.monotonic() - before.ms) / 1_000;
    const usage = `the host got ${usedSeconds().toFixed(1)} CPU seconds in ${seconds.toFixed(0)} s`;
    const log = host.log.split('\n').slice(-LOG_LINES).join('\n');
    throw new Error(`${usage}: ${cause.message}\nIts log ends with:\n${log}`, { cause });
  });
}

/** Starts the faults, and returns the function that heals them. */
async function slowDown({ percent, delayMs }: (typeof CASES)[number]): Promise<() => void> {
  // After a sudden silence the host would move to another server.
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
    await withHostReport(() =>
      Promise.all([service.start(), rollOut('web', `web:${faults.percent}-${faults.delayMs}-old`)]),
    );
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
    const created = new Set<string>();
    const facts = nats.bus.subscribe(`${subjectsOf(cluster).root}.fact.pods.default.*.ready`, ({ subject }) =>
      created.add(subject),
    );

    const heal = await slowDown(faults);
    const connections = relay.connections;
    const slowSince = clock.monotonic();
    const isServed = (verb: string) =>
      workload.history.operations.some(
        (one) => one.verb === verb && one.startMs > slowSince && hasSucceeded(one),
      );
    await withHostReport(async (usedSeconds) => {
      await rollOut('web', `web:${faults.percent}-${faults.delayMs}-new`);
      expect(usedSeconds()).toBeLessThan(ROLLOUT_CPU_SECONDS);
      // The callers choose their requests at random, so the faults last until each verb has had its turn.
      const deadline = clock.monotonic() + STUCK_MS;
      while (!VERBS.every(isServed) && clock.monotonic() < deadline) await clock.sleep(1_000);
      expect(VERBS.filter(isServed)).toEqual(VERBS);
      expect(relay).toMatchObject({ hasClient: true, connections });
    }).finally(heal);

    expect(summarize(checkHistory(await workload.finish()))).toEqual([]);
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
