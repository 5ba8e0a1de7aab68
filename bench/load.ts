// The load generator: creates pods through the NATS API and waits until each is announced Running.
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

export interface LoadOptions {
  readonly count: number;
  readonly prefix: string;
  /** The number of concurrent requests. */
  readonly inFlight?: number;
  /** Builds a pod. Default: one container for a simulated node. */
  readonly pod?: (name: string) => object;
}

/** Creates `count` pods and waits until all are Running. */
export async function createPods(world: World, options: LoadOptions): Promise<void> {
  const { count, prefix, inFlight = 1, pod = podNamed } = options;
  const pending = new Set(Array.from({ length: count }, (_, index) => `${prefix}${index}`));
  let allRunning = () => {};
  const done = new Promise<void>((resolve) => {
    allRunning = resolve;
  });
  const subscription = world.bus.subscribe(`${subjects.root}.fact.pods.default.*.ready`, ({ subject }) => {
    pending.delete(subject.split('.').at(-2)!);
    if (pending.size === 0) allRunning();
  });
  await world.bus.flush();
  const client = clientOf({ ...world, cluster: CLUSTER, requestTimeoutMs: LIMIT_MS });
  await repeat(count, inFlight, (index) => client.create(pod(`${prefix}${index}`) as KubeObject));
  for (let before = Infinity; pending.size < before && pending.size > 0; ) {
    before = pending.size;
    await Promise.race([done, world.clock.sleep(STALL_MS)]);
  }
  subscription.unsubscribe();
  const [late] = pending;
  const status = late && JSON.stringify((await client.get('pods', late)).status);
  await client.close();
  if (late) throw new Error(`no fact "ready" for ${pending.size} of ${count} pods; ${late} has ${status}`);
}

function podNamed(name: string) {
  const spec = { containers: [{ name: 'main', image: 'nginx' }] };
  return { apiVersion: 'v1', kind: 'Pod', metadata: { name }, spec };
}
