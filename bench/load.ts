// The load generator: creates pods through the NATS API and measures the time until each is announced Running.
import { clientOf } from '../client/index.ts';
import type { World } from '../messaging/ports.ts';
import { subjectsOf } from '../messaging/subjects.ts';
import type { KubeObject } from '../schemas/object.ts';
import { repeat } from './repeat.ts';
import { CLUSTER } from './testbed.ts';

const subjects = subjectsOf(CLUSTER);
const LIMIT_MS = 120_000;
/** Longer than a pod waits before it retries its placement. */
const STALL_MS = 25_000;

export interface Load {
  /** Milliseconds from the request to its acknowledgement, for each pod. */
  readonly acked: readonly number[];
  /** Milliseconds from the request to the `ready` fact, for each pod. */
  readonly running: readonly number[];
  readonly totalMs: number;
}

export interface LoadOptions {
  readonly count: number;
  readonly prefix: string;
  /** The number of concurrent requests. */
  readonly inFlight?: number;
  /** Waits until each pod is Running before creating the next. */
  readonly untilRunning?: boolean;
  /** Creates pods at this constant rate, instead of limiting the requests in flight. */
  readonly perSecond?: number;
  /** The fact to wait for. Default: `ready`. */
  readonly fact?: string;
  /** Builds a pod. Default: one container for a simulated node. */
  readonly pod?: (name: string) => object;
}

/** Creates `count` pods and waits until all are Running. */
export async function createPods(world: World, options: LoadOptions): Promise<Load> {
  const { count, prefix, inFlight = 1, perSecond, pod = podNamed, fact = 'ready' } = options;
  const requestedAt = new Map<string, number>();
  const waiting = new Map<string, () => void>();
  const acked: number[] = [];
  const running: number[] = [];
  let allRunning = () => {};
  const done = new Promise<void>((resolve) => {
    allRunning = resolve;
  });
  const subscription = world.bus.subscribe(`${subjects.root}.fact.pods.default.*.${fact}`, ({ subject }) => {
    const name = subject.split('.').at(-2)!;
    const since = requestedAt.get(name);
    if (since === undefined) return;
    requestedAt.delete(name);
    running.push(performance.now() - since);
    waiting.get(name)?.();
    if (running.length === count) allRunning();
  });
  await world.bus.flush();
  const client = clientOf({ ...world, cluster: CLUSTER, requestTimeoutMs: LIMIT_MS });
  const create = async (index: number) => {
    const name = `${prefix}${index}`;
    const since = performance.now();
    requestedAt.set(name, since);
    const isRunning = new Promise<void>((resolve) => waiting.set(name, resolve));
    await client.create(pod(name) as KubeObject);
    acked.push(performance.now() - since);
    if (options.untilRunning) await isRunning;
    waiting.delete(name);
  };
  const startedAt = performance.now();
  if (perSecond !== undefined) {
    const all: Promise<void>[] = [];
    for (let index = 0; index < count; index += 1) {
      await world.clock.sleep(startedAt + (index * 1_000) / perSecond - performance.now());
      all.push(create(index));
    }
    await Promise.all(all);
  } else {
    await repeat(count, inFlight, create);
  }
  for (let before = -1; running.length > before && running.length < count; ) {
    before = running.length;
    await Promise.race([done, world.clock.sleep(STALL_MS)]);
  }
  const totalMs = performance.now() - startedAt;
  subscription.unsubscribe();
  const [late] = requestedAt.keys();
  const status = late && JSON.stringify((await client.get('pods', late)).status);
  await client.close();
  if (late)
    throw new Error(`no fact "${fact}" for ${requestedAt.size} of ${count} pods; ${late} has ${status}`);
  return { acked, running, totalMs };
}

function podNamed(name: string) {
  const spec = { containers: [{ name: 'main', image: 'nginx' }] };
  return { apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec };
}
