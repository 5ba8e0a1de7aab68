// Reads what the node's proxy has counted of pods' NATS traffic, for hosts and for the metrics port.
import { isDiscoverySubject } from '../../../../schemas/pod/subscribed-gate.ts';
import type { PodTraffic } from '../../../../schemas/protocols/nats-traffic.ts';
import type { NodeTraffic } from '../../../../schemas/usage.ts';

/** By pod UID. */
export type TrafficSource = () => Promise<ReadonlyMap<string, PodTraffic> | undefined>;

/** Leaves out the discovery subjects, of which each micro service has nine, some with a random ID. */
export async function readTraffic(
  source: TrafficSource,
  uids: readonly string[],
): Promise<NodeTraffic['pods']> {
  const all = await source();
  return uids.flatMap((uid) => {
    const traffic = all?.get(uid);
    if (!traffic) return [];
    const subscriptions = traffic.subscriptions.filter(({ subject }) => !isDiscoverySubject(subject));
    return [{ uid, nats: { ...traffic, subscriptions } }];
  });
}
