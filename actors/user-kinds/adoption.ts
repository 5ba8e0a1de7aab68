// How a cluster adopts the store of standalone replicas. Both would serve the NATS API and hold the shards of the
// built-in kinds, so they must not run together. Each side first adds its own field to the cluster record, with
// compare-and-set, so at least one sees the other: the replicas stop, and the host waits until they have.
import { idOfKey, keyOf } from '../../messaging/identity.ts';
import type { Bus, Subscription, World } from '../../messaging/ports.ts';
import { whileProgressing } from '../../messaging/start-up.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { View } from '../runtime/index.ts';

interface Process {
  readonly world: World;
  readonly cluster: string;
}

const PING_MS = 1_000;
const EMPTY = new Uint8Array(0);

/** No kind has this plural, because those of users' kinds include their group. */
const pingSubject = (cluster: string) => subjectsOf(cluster).hosted('standalone').ping;

/** The setting that a standalone replica stores. */
export const STANDALONE = { standalone: true };

/** A cluster's host stores its Service ranges before it does anything else, and they are never removed. */
export function belongsToCluster(settings: Readonly<Record<string, unknown>>): boolean {
  return settings.services !== undefined;
}

/** A replica answers from before it stores its setting until it has stopped. */
export function answerAsStandalone({ world, cluster }: Process): Subscription {
  return world.bus.subscribe(pingSubject(cluster), (message) => message.respond(EMPTY));
}

/** Resolves when a cluster's host has opened the store. */
export function untilAdopted(view: View, cluster: string): Promise<void> {
  const id = { plural: 'clusters', namespace: '', name: cluster };
  return new Promise((resolve) => {
    const check = () => belongsToCluster(view.get(keyOf(id))?.record.object.spec ?? {}) && resolve();
    view.onChange(check, [id.plural]);
    check();
  });
}

export async function isStandaloneRunning(bus: Bus, cluster: string): Promise<boolean> {
  const reply = await bus.request(pingSubject(cluster), EMPTY, { timeoutMs: PING_MS }).catch((error) => {
    if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
  });
  return reply !== undefined;
}

/** Errors: `UNAVAILABLE` if a replica still answers after a minute. */
export function untilStandaloneStopped({ world, cluster }: Process): Promise<void> {
  return whileProgressing(world, { waitingFor: 'the replicas of serve()' }, async () => {
    if (await isStandaloneRunning(world.bus, cluster))
      throw new TroupeError('UNAVAILABLE', 'a replica is still handing the store over');
  });
}

/** The namespaces that have objects. Standalone replicas store no Namespace for them. */
export function namespacesInUse(view: View): string[] {
  const ofKnown = [...view.everything()].map(({ key }) => idOfKey(key).namespace);
  const ofIdle = view.idle.largeKinds.flatMap((plural) => [...view.idle.summaryIfLarge(plural)!.namespaces]);
  return [...new Set([...ofKnown, ...ofIdle])].filter((name) => name !== '');
}
