// What is wrong with an autoscaler, a stream or a consumer, and which of them a workload depends on. Pure.
import { declaredGrant } from '../access/nats-grant.ts';
import { BACKLOG_METRIC, type HorizontalPodAutoscaler } from '../autoscaler/spec.ts';
import { NOT_WORKING } from '../jetstream/conditions.ts';
import type { NatsConsumer, NatsStream } from '../jetstream/kinds.ts';
import { groupOf } from '../kind.ts';
import type { KubeObject } from '../object.ts';
import type { PodTemplate } from '../workload/pod-template.ts';
import {
  type ClusterObjects,
  conditionOf,
  type Finding,
  failure,
  indexedBy,
  lookUp,
  neighbors,
  type Rule,
  waiting,
} from './cause.ts';

/** A metric that is missing only until pods are ready and measured, or until nodes and pods reply. */
const NOT_MEASURED_YET = /did not receive metrics|no pods returned|did not report/;

const withStreamName = indexedBy<NatsStream>(({ metadata, spec }) => [spec?.name ?? metadata.name]);

export const jetStreamRule: Rule<KubeObject> = (object, objects) => {
  const { reason, message = '' } = conditionOf(object, 'Ready', 'False') ?? {};
  if (reason === 'Unavailable') return waiting(reason, message);
  if (reason === 'StreamNotFound' && object.kind === 'NatsConsumer') {
    const suspects = withStreamName(
      neighbors<NatsStream>(object, 'NatsStream', objects),
      object.spec?.stream_name,
    );
    return { ...failure(reason, message, 'spec.stream_name'), suspects };
  }
  if (reason) return failure(reason, message);
  const type = NOT_WORKING.find((one) => conditionOf(object, one));
  return type ? failure(type, conditionOf(object, type)!.message) : undefined;
};

/** By stream, and by `STREAM/CONSUMER`. */
const withQueue = indexedBy<NatsConsumer>(({ metadata, spec }) => [
  spec?.stream_name,
  `${spec?.stream_name}/${spec?.durable_name ?? metadata.name}`,
]);
const withTarget = indexedBy<HorizontalPodAutoscaler>(({ spec }) => [spec?.scaleTargetRef.name]);

/** The consumers with a problem, among those that `wanted` names as `STREAM/CONSUMER` or by their stream. */
function failingConsumers(near: KubeObject, objects: ClusterObjects, wanted: () => readonly string[]) {
  const all = neighbors<NatsConsumer>(near, 'NatsConsumer', objects);
  const named = all?.length ? wanted().flatMap((name) => withQueue(all, name)) : [];
  return named.filter((consumer) => jetStreamRule(consumer, objects));
}

function consumerProblem(consumers: readonly KubeObject[]): Finding | undefined {
  return consumers.length > 0
    ? waiting('ConsumerProblem', 'its consumer has a problem', consumers)
    : undefined;
}

/** The name of a workload's ServiceAccount, and the streams and consumers that it may read. */
function grantOf({ metadata, spec }: KubeObject, objects: ClusterObjects) {
  const account = (spec?.template as PodTemplate | undefined)?.spec?.serviceAccountName || 'default';
  const { object } = lookUp('ServiceAccount', metadata.namespace ?? '', account, objects);
  return { account, streams: declaredGrant(object)?.streams ?? [] };
}

/** Pods without a grant for a measured stream can have their own credential, or scale on the backlog of others. */
function wrongGrant(
  { metadata, spec }: HorizontalPodAutoscaler,
  measured: readonly string[],
  objects: ClusterObjects,
): Finding | undefined {
  const { kind, name } = spec!.scaleTargetRef;
  if (measured.length === 0 || !['Deployment', 'StatefulSet'].includes(kind)) return undefined;
  const target = lookUp(kind, metadata.namespace ?? '', name, objects).object;
  if (!target) return undefined;
  const { account, streams } = grantOf(target, objects);
  const streamOf = (one: string) => one.split('/')[0]!;
  if (measured.some((one) => streams.includes(one) || streams.includes(streamOf(one)))) return undefined;
  const other = streams.find((one) => measured.map(streamOf).includes(streamOf(one)));
  if (other === undefined) return undefined;
  const text = `it scales on ${measured.join(', ')}, but ServiceAccount "${account}" may read only ${other}`;
  return failure('ConsumerNotGranted', text, 'spec.metrics');
}

export const autoscalerRule: Rule<HorizontalPodAutoscaler> = (autoscaler, objects) => {
  const measured = (autoscaler.spec?.metrics ?? []).flatMap(({ external }) => {
    const { stream, consumer } = external?.metric.selector?.matchLabels ?? {};
    return external?.metric.name === BACKLOG_METRIC ? `${stream}/${consumer}` : [];
  });
  const suspects = measured.length > 0 ? failingConsumers(autoscaler, objects, () => measured) : [];
  const unable = conditionOf(autoscaler, 'AbleToScale', 'False');
  if (unable) return failure(unable.reason ?? 'NotAbleToScale', unable.message, 'spec.scaleTargetRef');
  const inactive = conditionOf(autoscaler, 'ScalingActive', 'False');
  if (!inactive) return wrongGrant(autoscaler, measured, objects) ?? consumerProblem(suspects);
  const { reason = 'NotScalingActive', message = reason } = inactive;
  if (reason === 'ScalingDisabled' || NOT_MEASURED_YET.test(message))
    return waiting(reason, message, suspects);
  return {
    ...failure(reason, message, reason === 'AmbiguousSelector' ? undefined : 'spec.metrics'),
    suspects,
  };
};

/** Why a workload whose pods are all ready may still do no work: its autoscaler, or a consumer that it may read. */
export function scalingProblem(workload: KubeObject, objects: ClusterObjects): Finding | undefined {
  const { kind, metadata } = workload;
  const autoscalers = neighbors<HorizontalPodAutoscaler>(workload, 'HorizontalPodAutoscaler', objects);
  const failing = withTarget(autoscalers, metadata.name).filter((autoscaler) => {
    const { apiVersion = '', ...target } = autoscaler.spec!.scaleTargetRef;
    if (target.kind !== kind) return false;
    const finding = groupOf({ apiVersion }) === groupOf(workload) && autoscalerRule(autoscaler, objects);
    return finding && (!finding.isWaiting || finding.suspects?.length);
  });
  if (failing.length > 0) return waiting('AutoscalerProblem', 'its autoscaler has a problem', failing);
  // The owner of a ReplicaSet reports for it.
  if (kind === 'ReplicaSet' && metadata.ownerReferences?.length) return undefined;
  return consumerProblem(failingConsumers(workload, objects, () => grantOf(workload, objects).streams));
}
