// The readiness gate that a pod's node sets once the pod has subscribed in NATS.
import type { PodTraffic } from '../protocols/nats-traffic.ts';
import type { Pod } from './kind.ts';

/** The type of the gate's condition. */
export const SUBSCRIBED = 'nats.troupe.dev/subscribed';
/** The reason of the condition while it may still become true. */
export const NOT_SUBSCRIBED = 'NotSubscribed';

export function hasSubscribedGate({ spec }: Pod): boolean {
  return spec?.readinessGates?.some(({ conditionType }) => conditionType === SUBSCRIBED) ?? false;
}

/** A micro service subscribes to these before its endpoints. */
export function isDiscoverySubject(subject: string): boolean {
  return subject.startsWith('$SRV.');
}

/** Programs read buckets and object stores through consumers while they start. */
export function isStoreStream(stream: string): boolean {
  return /^(KV|OBJ)_/.test(stream);
}

/** Whether the pod can receive work now. */
export function isSubscribed({ subscriptions, consumers }: PodTraffic): boolean {
  return (
    subscriptions.some(({ subject, isOpen }) => isOpen && !isDiscoverySubject(subject)) ||
    consumers.some(({ stream, isOpen }) => isOpen && !isStoreStream(stream))
  );
}
