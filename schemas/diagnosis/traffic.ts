// What is wrong with a pod's work in NATS, by the counters of its node's proxy. Pure.
import { declaredGrant, GRANT_ANNOTATIONS, isExempt, type NatsGrant } from '../access/nats-grant.ts';
import { humanDuration } from '../columns/age.ts';
import type { KubeObject } from '../object.ts';
import type { Pod } from '../pod/kind.ts';
import { isStoreStream, isSubscribed } from '../pod/subscribed-gate.ts';
import {
  type ConsumerTraffic,
  type PodTraffic,
  RECENT_MS,
  type SubscriptionTraffic,
  type TrafficRefusal,
} from '../protocols/nats-traffic.ts';
import type { PodMetrics } from '../usage.ts';
import {
  type ClusterObjects,
  childrenOf,
  conditionOf,
  failure,
  lookUp,
  neighbors,
  type Problem,
} from './cause.ts';
import { ANY_JETSTREAM, allows, neededGrant } from './missing-grant.ts';
import { isStored } from './stored-subjects.ts';

/** The kind whose list has the traffic of pods. */
export const TRAFFIC_KIND = 'PodMetrics';

const WITH_TRAFFIC = ['Pod', 'Deployment', 'ReplicaSet', 'StatefulSet', 'DaemonSet', 'Job'];
/** Longer than any client's default wait before it reconnects, as after a renewal. */
const LOST_AFTER_MS = 10_000;
/** Fewer failures in a minute are no evidence. */
const MIN_FAILURES = 5;
/** A service is mended once it has succeeded, and has not failed for this long. */
const MENDED_AFTER_MS = 5_000;
/** A longer subject would push the advice out of the message. */
const MAX_SHOWN = 200;

/** A pod's traffic, and the time of the reading on its node's clock. */
interface Reading {
  readonly traffic: PodTraffic;
  readonly at: number;
}

export function readingOf({ metadata }: KubeObject, objects: ClusterObjects): Reading | undefined {
  const { object } = lookUp(TRAFFIC_KIND, metadata.namespace ?? '', metadata.name, objects);
  const metrics = object as PodMetrics | undefined;
  return metrics?.nats && { traffic: metrics.nats, at: Date.parse(metrics.timestamp) };
}

/** A pod chooses its subjects, so they are always quoted. */
export function quoted(text: string): string {
  return JSON.stringify(text.length > MAX_SHOWN ? `${text.slice(0, MAX_SHOWN)}…` : text);
}

export function trafficProblem(pod: Pod, objects: ClusterObjects): Problem | undefined {
  const reading = readingOf(pod, objects);
  if (!reading) return undefined;
  const { subscriptions, consumers } = reading.traffic;
  const problems = [
    refusalProblem(pod, objects),
    lostConnection(pod, reading),
    ...subscriptions.map((one) => failingService(one, reading.at) ?? silentService(one, pod, objects)),
    ...consumers.map((one) => failingWorker(one, reading.at)),
  ];
  return problems.find(Boolean);
}

export function podsOf(object: KubeObject, objects: ClusterObjects): Pod[] {
  if (object.kind === 'Pod') return [object as Pod];
  const owners = object.kind === 'Deployment' ? childrenOf(object, ['ReplicaSet'], objects) : [object];
  return owners.flatMap((owner) => childrenOf(owner, ['Pod'], objects) as Pod[]);
}

/** A remark if the traffic of these pods or workloads, which share no pod, could not be read. */
export function unreadTraffic(all: readonly KubeObject[], objects: ClusterObjects): string | undefined {
  const listOf = (object: KubeObject) => neighbors(object, TRAFFIC_KIND, objects);
  const isUnread = (pod: Pod) => {
    const { namespace = '', name } = pod.metadata;
    if (listOf(pod)) return lookUp(TRAFFIC_KIND, namespace, name, objects).object && !readingOf(pod, objects);
    const account = accountOf(pod, objects);
    if (!neighbors(pod, 'ServiceAccount', objects)) return account.name !== 'default';
    return account.grant && !account.isExempt;
  };
  const unread = all
    .filter((object) => WITH_TRAFFIC.includes(object.kind))
    .flatMap((object) => podsOf(object, objects))
    .filter((pod) => pod.status?.phase === 'Running' && isUnread(pod));
  if (unread.length === 0) return undefined;
  const [pods, nodes] =
    unread.length === 1 ? ['1 pod', 'its node'] : [`${unread.length} pods`, 'their nodes'];
  const why = listOf(unread[0]!)
    ? `${nodes} did not report it`
    : 'you may not list pods in the group metrics.k8s.io';
  return `The NATS traffic of ${pods} is unknown: ${why}.`;
}

export function accountOf({ metadata, spec }: Pod, objects: ClusterObjects) {
  const name = spec?.serviceAccountName || 'default';
  const { object } = lookUp('ServiceAccount', metadata.namespace ?? '', name, objects);
  return { name, grant: declaredGrant(object), isExempt: isExempt(object?.metadata.annotations) };
}

/** The newest refusal that still holds. */
export function refusalProblem(
  pod: Pod,
  objects: ClusterObjects,
  isWanted = (_: TrafficRefusal) => true,
): Problem | undefined {
  const reading = readingOf(pod, objects);
  if (!reading?.traffic.refusals.length) return undefined;
  const { name, grant } = accountOf(pod, objects);
  const refusal = reading.traffic.refusals.findLast(
    (one) => isWanted(one) && stillHolds(one, pod, reading, grant),
  );
  return refusal && failure('SubjectRefused', refusalText(refusal, name, grant));
}

function stillHolds(
  { operation, subject, at, isCurrent }: TrafficRefusal,
  pod: Pod,
  { traffic, at: now }: Reading,
  grant: NatsGrant | undefined,
): boolean {
  if (operation === 'subscribe') {
    if (traffic.subscriptions.some((one) => one.isOpen && one.subject === subject)) return false;
    // nats.js forgets a refused subscription, and does not repeat it on its next connection.
    const isMissed = at >= lastStartOf(pod) && !isSubscribed(traffic) && !subject.startsWith('_INBOX');
    return isCurrent || isMissed;
  }
  if (!isCurrent || (operation === 'publish' && allows(grant, operation, subject))) return false;
  // A program that is not ready may still wait for what was refused.
  return now - at < RECENT_MS || !conditionOf(pod, 'Ready');
}

export function refusalText(
  { operation, subject }: TrafficRefusal,
  account: string,
  grant: NatsGrant | undefined,
): string {
  const shown = quoted(subject);
  if (operation === 'header') return `it may not send the header ${shown}`;
  const needed = neededGrant(operation === 'subscribe' ? operation : 'publish', subject);
  const advice = needed
    ? `add ${quoted(needed.value)} to the annotation ${GRANT_ANNOTATIONS[needed.part]} of ServiceAccount "${account}"`
    : otherAdvice(subject, account);
  if (operation === 'publish') return `it may not publish to ${shown}: ${advice}`;
  if (operation !== 'subscribe') {
    // No grant allows a subject of JetStream or of a Service here, nor any reply subject of a pull.
    const helps = needed?.part === 'publish' && !allows(grant, 'publish', subject);
    const inbox = "name a subject that starts with the pod's NATS_INBOX_PREFIX";
    return `it may not use ${shown} as a ${operation} subject: ${helps ? advice : inbox}`;
  }
  return allows(grant, operation, subject)
    ? `it may subscribe to ${shown} now, but has not tried again: restart the pod`
    : `it may not subscribe to ${shown}: ${advice}`;
}

function otherAdvice(subject: string, account: string): string {
  if (ANY_JETSTREAM.test(subject)) {
    const { streams, buckets, objectStores } = GRANT_ANNOTATIONS;
    const keys = `${streams}, ${buckets} or ${objectStores}`;
    return `name what it uses in the annotation ${keys} of ServiceAccount "${account}"`;
  }
  if (subject.startsWith('_INBOX')) return "give its client the inbox prefix in the pod's NATS_INBOX_PREFIX";
  if (subject.startsWith('$JS.API.DIRECT.GET.')) return 'set allow_direct: false on the stream or bucket';
  if (/^\$JS\.API\.STREAM\.(CREATE|UPDATE)\./.test(subject))
    return 'no pod may create or change a stream, so declare a NatsStream or a NatsBucket';
  return 'no annotation allows that';
}

/** When the newest run of any container started. */
function lastStartOf({ status }: Pod): number {
  const starts = (status?.containerStatuses ?? []).map(
    ({ state, lastState }) => (state?.running ?? state?.terminated ?? lastState?.terminated)?.startedAt,
  );
  return Math.max(0, ...starts.map((start) => Date.parse(start ?? '') || 0));
}

function lostConnection(pod: Pod, { traffic, at }: Reading): Problem | undefined {
  const { lost, subscriptions, consumers } = traffic;
  if (!lost || at - lost.at < LOST_AFTER_MS || lost.at < lastStartOf(pod)) return undefined;
  // A program that only sends may connect when it has something to send.
  const hasServed = subscriptions.length > 0 || consumers.some(({ stream }) => !isStoreStream(stream));
  if (lost.by === 'pod' && !hasServed) return undefined;
  const text = `it has had no connection to NATS for ${humanDuration(at - lost.at)}: ${lost.reason}`;
  return failure('ConnectionLost', text);
}

function failingService(subscription: SubscriptionTraffic, now: number): Problem | undefined {
  const { subject, recent, succeededAt = 0, failedAt = 0 } = subscription;
  if (recent.errors < MIN_FAILURES || recent.errors <= recent.replies / 2) return undefined;
  if (succeededAt > failedAt && now - failedAt >= MENDED_AFTER_MS) return undefined;
  return requestsFailing(subject, recent.errors, recent.replies + recent.unanswered, 'an error');
}

/** Many subscribers owe no reply to each request, so only a silence that is unusual for this one is evidence. */
function silentService(
  subscription: SubscriptionTraffic,
  pod: Pod,
  objects: ClusterObjects,
): Problem | undefined {
  const { subject, queue, replies, unanswered, unansweredInRow, recent } = subscription;
  const usualPerReply = replies === 0 ? 0 : (unanswered - unansweredInRow) / replies;
  const isUnusual = unansweredInRow >= MIN_FAILURES * Math.round(1 + usualPerReply);
  if (recent.replies > 0 || recent.unanswered < MIN_FAILURES || !isUnusual) return undefined;
  // It only listens to requests that others answer.
  if (replies === 0 && (queue === undefined || isStored(subject, pod, objects))) return undefined;
  return requestsFailing(subject, recent.unanswered, recent.unanswered, 'no reply');
}

function requestsFailing(subject: string, failed: number, ended: number, how: string): Problem {
  const text = `${failed} of ${ended} requests on ${quoted(subject)} got ${how} in the last minute`;
  return failure('RequestsFailing', text);
}

function failingWorker(traffic: ConsumerTraffic, now: number): Problem | undefined {
  const { stream, consumer, recent, acks, redeliveries, succeededAt = 0, failedAt = 0 } = traffic;
  // A redelivery can be another pod's failure, on which this one works now.
  const isBusy = succeededAt >= failedAt && now - succeededAt < RECENT_MS;
  const isInherited = traffic.deliveries === recent.redeliveries;
  // With a long ack_wait, a minute has few redeliveries.
  const hasNeverAcked = acks === 0 && redeliveries >= 2 && recent.redeliveries > 0 && !isInherited;
  const isDropping = !isBusy && (recent.redeliveries >= MIN_FAILURES || hasNeverAcked);
  if (recent.acks > 0 || !(isDropping || recent.naks + recent.terms >= MIN_FAILURES)) return undefined;
  const counts = `${recent.redeliveries} redeliveries, ${recent.naks} naks, ${recent.terms} terms`;
  const deliveries = `${recent.deliveries} deliveries from ${quoted(`${stream}/${consumer}`)}`;
  return failure(
    'NothingAcknowledged',
    `it has acknowledged none of ${deliveries} in the last minute (${counts})`,
  );
}
