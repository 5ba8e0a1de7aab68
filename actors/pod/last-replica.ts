// Whether a terminating pod has a peer that can take its NATS requests. Pods of one ServiceAccount have one identity.
import { SUBJECTS_ANNOTATION } from '../../schemas/autoscaler/micro-service.ts';
import { isConditionTrue } from '../../schemas/conditions.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { hasSubscribedGate, isSubscribed } from '../../schemas/pod/subscribed-gate.ts';
import type { PodTraffic } from '../../schemas/protocols/nats-traffic.ts';
import type { NodeTraffic } from '../../schemas/usage.ts';
import { serviceAccountNameOf } from '../access/service-account/automount.ts';
import { entriesIn } from '../admission/namespaced.ts';
import type { EffectScope } from '../machines/index.ts';
import type { View } from '../runtime/index.ts';
import { originOf } from './kept-logs.ts';
import { DIAGNOSIS_TIMEOUT_MS } from './node-queries.ts';
import { accountOf, declaresIdentity } from './run-request.ts';

/** So that the cost of stopping a pod does not grow with its workload. */
const MAX_ASKED_PEERS = 8;

/**
 * `last` is a pod with a NATS identity whose requests no other pod or host takes. `awaitsPeer` means that a ready peer
 * has yet to subscribe, and that less than half of the grace period has passed.
 */
export async function replicaStateOf(scope: EffectScope<Pod>): Promise<'replaced' | 'awaitsPeer' | 'last'> {
  const { object: pod, view, world } = scope;
  if (!declaresIdentity(accountOf(pod, view)) || scalesToZero(pod, view)) return 'replaced';
  // A rollout stops a pod as soon as its successor is ready, which this host may not have seen yet.
  if (!peersOf(pod, view).some(hasSubscribedGate)) await view.freshness.confirm().catch(() => {});
  const peers = peersOf(pod, view);
  if (peers.length === 0) return 'last';
  if (peers.some(hasSubscribedGate)) return 'replaced';
  // Without the gate, a pod is ready before its program has connected.
  const served = servedBy(await trafficOf(pod, scope));
  if (served.length === 0) return 'replaced';
  const others = await Promise.all(closestOf(peers, pod, view).map((peer) => trafficOf(peer, scope)));
  if (others.flatMap(servedBy).some((one) => served.includes(one))) return 'replaced';
  const { deletionTimestamp = '', deletionGracePeriodSeconds = 0 } = pod.metadata;
  const hasTime = world.clock.now() < Date.parse(deletionTimestamp) - deletionGracePeriodSeconds * 500;
  return hasTime && others.some((traffic) => traffic && !isSubscribed(traffic)) ? 'awaitsPeer' : 'last';
}

/** The other pods of the ServiceAccount that are ready and stay. */
function peersOf(pod: Pod, view: View): Pod[] {
  const isPeer = ({ metadata, spec, status }: Pod) =>
    metadata.uid !== pod.metadata.uid &&
    metadata.deletionTimestamp === undefined &&
    serviceAccountNameOf(spec) === serviceAccountNameOf(pod.spec) &&
    isConditionTrue(status?.conditions, 'Ready');
  return entriesIn(view, 'pods', pod.metadata.namespace ?? 'default')
    .map(({ record }) => record.object)
    .filter(isPeer);
}

/** Those of the pod's own workload come first. */
function closestOf(peers: readonly Pod[], pod: Pod, view: View): Pod[] {
  const workloadOf = (one: Pod) => originOf(one, view)?.owners.at(-1)?.uid;
  const own = peers.filter((peer) => workloadOf(peer) === workloadOf(pod));
  return [...new Set([...own, ...peers])].slice(0, MAX_ASKED_PEERS);
}

/** Undefined for a pod that is not isolated, and if its node does not reply. */
async function trafficOf({ metadata, spec }: Pod, scope: EffectScope<Pod>): Promise<PodTraffic | undefined> {
  const reply = await scope
    .askNode(spec?.nodeName ?? '', 'usage', { traffic: [metadata.uid] }, { withinMs: DIAGNOSIS_TIMEOUT_MS })
    .catch(() => undefined);
  return (reply as NodeTraffic | undefined)?.pods.find(({ uid }) => uid === metadata.uid)?.nats;
}

/** The open subscriptions, each as its subject and queue group. */
function servedBy(traffic: PodTraffic | undefined): string[] {
  return (
    traffic?.subscriptions.flatMap(({ subject, queue = '', isOpen }) =>
      isOpen ? `${subject} ${queue}` : [],
    ) ?? []
  );
}

/** Hosts join the queue groups of such a workload before its last pod stops. */
function scalesToZero(pod: Pod, view: View): boolean {
  const owners = originOf(pod, view)?.owners ?? [];
  return entriesIn(view, 'horizontalpodautoscalers', pod.metadata.namespace ?? 'default').some(
    ({ record }) => {
      const { metadata, spec } = record.object;
      const isTarget = owners.some(
        ({ kind, name }) => kind === spec?.scaleTargetRef.kind && name === spec.scaleTargetRef.name,
      );
      return isTarget && spec?.minReplicas === 0 && metadata.annotations?.[SUBJECTS_ANNOTATION] !== undefined;
    },
  );
}
