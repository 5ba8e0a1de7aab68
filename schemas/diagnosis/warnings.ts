// Finds the Warning Events about an object that may still hold. Nothing withdraws an Event, and many are recorded only
// once, so a Warning counts as current unless something shows that it has ended. Pure.
import { ageOf } from '../columns/age.ts';
import { byLastSeen, lastSeen } from '../columns/events.ts';
import type { Event } from '../event.ts';
import { BUILT_IN } from '../kinds.ts';
import { DNS_UNAVAILABLE } from '../node.ts';
import type { KubeObject } from '../object.ts';
import { RESIZE_IN_PROGRESS, RESIZE_PENDING } from '../pod/resize.ts';
import { ADDRESS_MOVED } from '../service/address-moves.ts';
import type { Service } from '../service/kind.ts';
import {
  type Cause,
  type ClusterObjects,
  conditionOf,
  EVENT_KEPT_MS,
  eventsNear,
  indexedBy,
} from './cause.ts';

const MAX_WARNINGS = 5;

const POD_WRITES = ['FailedCreate', 'FailedDelete'];
/** By kind, the reasons that report one past moment, or a state that the object itself shows while it lasts. */
const SETTLED_BY_STATUS: Readonly<Record<string, readonly string[]>> = {
  Pod: [
    'BackOff',
    'ErrImageNeverPull',
    'Failed',
    'FailedAttachVolume',
    'FailedCreatePodSandBox',
    'FailedMount',
    'FailedPostStartHook',
    'FailedScheduling',
    'InspectFailed',
    'NatsConnectionRefused',
    'NatsProxyFailed',
    'ServiceAccountNotFound',
    'StartInterrupted',
    'Unhealthy',
  ],
  Node: [
    'EvictionThresholdMet',
    'NodeLate',
    'NodeReplaced',
    'PodsUnreachable',
    'Rebooted',
    'ServiceRulesRestored',
  ],
  Service: [ADDRESS_MOVED],
  PersistentVolumeClaim: ['ClaimLost', 'FailedBinding', 'ProvisioningFailed', 'VolumeMismatch'],
  PersistentVolume: ['ForcedDetach'],
  ReplicaSet: POD_WRITES,
  ReplicationController: POD_WRITES,
  StatefulSet: POD_WRITES,
  DaemonSet: POD_WRITES,
  Job: POD_WRITES,
};
/** The status of these kinds shows each of their problems while it lasts. */
const WHOLE_STATUS = ['HorizontalPodAutoscaler', 'NatsStream', 'NatsConsumer', 'NatsBucket'];
/** By kind, the reasons that hold only while the object has this condition. */
const HELD_BY_CONDITION: Readonly<Record<string, Readonly<Record<string, string>>>> = {
  Pod: { ResizeDeferred: RESIZE_PENDING, ResizeInfeasible: RESIZE_PENDING, ResizeError: RESIZE_IN_PROGRESS },
  Node: { NameServerFailed: DNS_UNAVAILABLE, ServiceRulesFailed: 'ServicesUnavailable' },
};
/** One failed message or attempt of an actor. What lasts of it is a condition, a dead letter or a wait. */
const ACTOR_FAILURES = [
  'ActionFailed',
  'AttemptFailed',
  'EffectFailed',
  'EventFailed',
  'InvocationBackOff',
  'MachineFailed',
  'Quarantined',
  'StepFailed',
];
/** The Normal Events of an agent concern other matters than its Warnings, so they end none. */
export const REPORTED_BY_AGENT = ['Pod', 'Node'];

/** The newest Warning of each reason, newest first. `events` may include those about other objects. */
export function currentWarnings(object: KubeObject, events: readonly Event[], nowMs: number): Cause[] {
  const { kind, metadata } = object;
  const { namespace, name, uid } = metadata;
  const builtInKind = BUILT_IN.of(object) ? kind : '';
  // The controller of a custom resource knows better than its past Events whether the resource works.
  const isReady = !!conditionOf(object, 'Ready');
  if (builtInKind ? WHOLE_STATUS.includes(builtInKind) : isReady) return [];
  const skipped = new Set([...ACTOR_FAILURES, ...(SETTLED_BY_STATUS[builtInKind] ?? [])]);
  for (const [reason, type] of Object.entries(HELD_BY_CONDITION[builtInKind] ?? {}))
    if (!conditionOf(object, type)) skipped.add(reason);
  if (isReady) skipped.add('FailedToRetrieveImagePullSecret');
  if (builtInKind === 'Service') for (const reason of endedBySpec(object as Service)) skipped.add(reason);
  // An agent does not know the UID of its Node until it has registered.
  const own = events.filter(({ involvedObject: about }) =>
    about?.uid ? about.uid === uid : about?.kind === kind && about.name === name,
  );
  const recovered = new Set<string | undefined>();
  const warnings: Cause[] = [];
  for (const event of own.sort(byLastSeen).reverse()) {
    const { type, reason = 'Warning', message = reason } = event;
    const source = event.source?.component ?? event.reportingComponent;
    if (reason === 'PortConflictResolved') skipped.add('PortConflict');
    else if (type === 'Normal' && !REPORTED_BY_AGENT.includes(builtInKind)) recovered.add(source);
    if (type !== 'Warning' || skipped.has(reason) || recovered.has(source)) continue;
    const seenAt = lastSeen(event);
    if (nowMs - Date.parse(seenAt ?? '') > EVENT_KEPT_MS) break;
    skipped.add(reason);
    const text = `${message} (last seen ${ageOf(seenAt, nowMs)} ago)`;
    warnings.push({ kind, ...(namespace && { namespace }), name, reason, message: text });
  }
  return warnings.slice(0, MAX_WARNINGS);
}

const withName = indexedBy<Event>(({ involvedObject: about }) => [`${about?.kind} ${about?.name}`]);

/** The first of {@link currentWarnings}, for one of many objects. */
export function newestWarning(object: KubeObject, objects: ClusterObjects): Cause | undefined {
  const events = withName(eventsNear(object, objects), `${object.kind} ${object.metadata.name}`);
  return events.length > 0 && objects.nowMs ? currentWarnings(object, events, objects.nowMs)[0] : undefined;
}

function endedBySpec({ spec }: Service): string[] {
  return [
    ...(spec?.type === 'LoadBalancer' ? [] : ['SyncLoadBalancerFailed']),
    ...(spec?.ports?.some(({ protocol }) => protocol === 'SCTP') ? [] : ['PortNotLed']),
  ];
}
