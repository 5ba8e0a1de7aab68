// Observes the application of examples/demo/web.yaml: its pods, its Endpoints, its responses and its stored actors.
import { decodeRecord } from '../../actors/runtime/index.ts';
import { stateLabel } from '../../dashboard/model/states.ts';
import { keyOf } from '../../messaging/identity.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { isConditionTrue } from '../../schemas/conditions.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { check, type Demo, type DemoCluster, waitFor } from './context.ts';

export const MANIFEST = 'examples/demo/web.yaml';
export const WEB_ROOT = '/www';
export const SERVICE_URL = 'http://web/';

export const nameOf = (pod: Pod): string => pod.metadata.name;

/** Waits until a Deployment has exactly `count` pods that are not terminating, and all of them are ready. */
export function readyPods(demo: Demo, app: 'web' | 'client', count: number): Promise<Pod[]> {
  return waitFor(demo, `the pods of ${app}`, async () => {
    const { items } = await demo.client.resource('pods').list({ labelSelector: `app=${app}` });
    const pods = (items as Pod[]).filter(({ metadata }) => !metadata.deletionTimestamp);
    check(pods.length === count, `it has ${pods.length} pods instead of ${count}`);
    for (const { metadata, status } of pods) {
      const reason = status?.containerStatuses?.[0]?.state?.waiting?.reason ?? status?.phase;
      check(isConditionTrue(status?.conditions, 'Ready'), `${metadata.name} is not ready (${reason})`);
    }
    return pods;
  });
}

export async function readyAddresses(client: DemoCluster['client'], service: string): Promise<string[]> {
  const { subsets = [] } = await client.resource('endpoints').get(service);
  return subsets.flatMap(({ addresses = [] }) => addresses.map(({ ip }) => ip)).sort();
}

/** Waits until the Endpoints list exactly these pods, and each has answered a request by the Service's name. */
export async function showService(demo: Demo, pods: readonly Pod[]): Promise<void> {
  const expected = pods.map(({ status }) => status!.podIP).sort();
  const addresses = await waitFor(demo, 'the Endpoints', async () => {
    const found = await readyAddresses(demo.client, 'web');
    check(found.join() === expected.join(), `they list [${found}] instead of [${expected}]`);
    return found;
  });
  demo.print(`the Endpoints of web list ${addresses.join(', ')}`);
  const [from] = await readyPods(demo, 'client', 1);
  const answers = new Set<string>();
  await waitFor(demo, `each pod to answer at ${SERVICE_URL}`, async () => {
    answers.add(await demo.request(from!, SERVICE_URL));
    for (const name of pods.map(nameOf)) check(answers.has(name), `${name} has not answered`);
  });
  demo.print(`a client of ${SERVICE_URL} reaches ${[...answers].sort().join(', ')}`);
}

export interface StoredActor {
  readonly kind: string;
  readonly key: string;
  readonly revision: number;
  readonly state: string;
}

/** Reads the actors of a pod, the Service, its Endpoints and the volume from the bucket itself. */
export async function storedActors({ client, world }: Demo, pod: Pod): Promise<StoredActor[]> {
  const claim = await client.resource('persistentvolumeclaims').get('data');
  const bucket = await world.store.bucket(bucketsOf(client.cluster).objects);
  const keys = [
    keyOf({ plural: 'pods', namespace: 'default', name: nameOf(pod) }),
    keyOf({ plural: 'services', namespace: 'default', name: 'web' }),
    keyOf({ plural: 'endpoints', namespace: 'default', name: 'web' }),
    keyOf({ plural: 'persistentvolumes', namespace: '', name: claim.spec!.volumeName! }),
  ];
  const read = async (key: string): Promise<StoredActor> => {
    const entry = await bucket.get(key);
    check(entry, `the bucket has no key ${key}`);
    const { object, actor } = decodeRecord(entry.value, key);
    return { kind: object.kind, key, revision: entry.revision, state: stateLabel(actor.value) };
  };
  return Promise.all(keys.map(read));
}
