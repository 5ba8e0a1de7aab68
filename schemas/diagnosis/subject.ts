// Which pods serve a NATS subject, or why none does. Pure.
import { declaredGrant, GRANT_ANNOTATIONS } from '../access/nats-grant.ts';
import { microServiceOf } from '../autoscaler/micro-service.ts';
import type { HorizontalPodAutoscaler } from '../autoscaler/spec.ts';
import type { NatsConsumer, NatsStream } from '../jetstream/kinds.ts';
import type { KubeObject } from '../object.ts';
import type { Pod } from '../pod/kind.ts';
import { isTerminalPhase } from '../pod/phase.ts';
import { subjectsOverlap } from '../subject-overlap.ts';
import type { PodTemplate } from '../workload/pod-template.ts';
import { type Cause, type ClusterObjects, failure, type Problem } from './cause.ts';
import { diagnose } from './diagnose.ts';
import { accountOf, quoted, readingOf, refusalProblem, refusalText, unreadTraffic } from './traffic.ts';

export interface SubjectServer {
  readonly namespace: string;
  readonly pod: string;
  /** The subscription's subject, which can have wildcards. */
  readonly subject: string;
  readonly queue?: string;
}

export interface SubjectDiagnosis {
  readonly servers: SubjectServer[];
  /** The NatsStreams that store the subject, as `NAMESPACE/NAME`. Undefined if that is unknown. */
  readonly streams: string[] | undefined;
  /** Chains of causes: of the servers, or of those who should be, and of consumers and refused publishers. */
  readonly problems: Cause[][];
  /** Set if further pods may serve it, whose traffic could not be read. */
  readonly unread?: string;
  readonly canListAccounts: boolean;
}

const WORKLOADS = ['Deployment', 'StatefulSet', 'DaemonSet'];

export function diagnoseSubject(
  subject: string,
  namespaces: readonly string[],
  objects: ClusterObjects,
): SubjectDiagnosis {
  const all = <T = KubeObject>(kind: string) =>
    namespaces.flatMap((namespace) => objects.list(kind, namespace) ?? []) as T[];
  const pods = all<Pod>('Pod').filter(({ status }) => !isTerminalPhase(status?.phase));
  const subscriptionsOf = (pod: Pod) =>
    readingOf(pod, objects)?.traffic.subscriptions.filter(
      (one) => one.isOpen && subjectsOverlap(one.subject, subject),
    ) ?? [];
  const serving = pods.filter((pod) => subscriptionsOf(pod).length > 0);
  const servers = serving.flatMap((pod) =>
    subscriptionsOf(pod).map(({ subject, queue }) => ({
      namespace: pod.metadata.namespace ?? '',
      pod: pod.metadata.name,
      subject,
      ...(queue !== undefined && { queue }),
    })),
  );
  const storing = all<NatsStream>('NatsStream').filter(({ spec }) =>
    spec?.subjects?.some((one) => subjectsOverlap(one, subject)),
  );
  const isKnown = storing.length > 0 || namespaces.every((one) => objects.list('NatsStream', one));
  const streams = storing.map(({ metadata }) => `${metadata.namespace}/${metadata.name}`);
  const names = storing.map(({ metadata, spec }) => spec?.name ?? metadata.name);
  const consumers = names.length > 0 ? all<NatsConsumer>('NatsConsumer') : [];
  const problems =
    serving.length > 0
      ? serving.map((pod) => diagnose(pod, objects))
      : [
          ...pods.map((pod) => whyNotPod(pod, subject, objects)),
          ...all('ServiceAccount').flatMap((account) => whyNoPods(account, subject, pods, objects)),
        ];
  for (const consumer of consumers)
    if (names.includes(consumer.spec?.stream_name ?? '')) problems.push(diagnose(consumer, objects));
  for (const pod of pods) if (!serving.includes(pod)) problems.push(refusedPublisher(pod, subject, objects));
  return {
    servers,
    streams: isKnown ? streams : undefined,
    problems: problems.filter((chain) => chain.length > 0),
    unread: unreadTraffic(pods, objects),
    canListAccounts: namespaces.every((one) => objects.list('ServiceAccount', one)),
  };
}

function causeOf({ kind, metadata: { namespace, name } }: KubeObject, problem: Problem): Cause[] {
  return [{ kind, namespace, name, ...problem }];
}

function refusedPublisher(pod: Pod, subject: string, objects: ClusterObjects): Cause[] {
  const problem = refusalProblem(
    pod,
    objects,
    (one) => one.operation === 'publish' && subjectsOverlap(one.subject, subject),
  );
  return problem ? causeOf(pod, problem) : [];
}

/** Empty if nothing relates the pod to the subject. */
function whyNotPod(pod: Pod, subject: string, objects: ClusterObjects): Cause[] {
  const { name, grant } = accountOf(pod, objects);
  const traffic = readingOf(pod, objects)?.traffic;
  const refusal = traffic?.refusals.findLast(
    (one) => one.operation === 'subscribe' && subjectsOverlap(one.subject, subject),
  );
  if (refusal) return causeOf(pod, failure('SubjectRefused', refusalText(refusal, name, grant)));
  if (!grant?.subscribe.some((one) => subjectsOverlap(one, subject))) return [];
  const chain = diagnose(pod, objects);
  if (chain.length > 0) return chain;
  if (!traffic)
    return causeOf(pod, failure('NotCounted', 'it may subscribe, but no proxy reports its subscriptions'));
  const others = traffic.subscriptions.flatMap((one) => (one.isOpen ? quoted(one.subject) : []));
  const instead = others.length > 0 ? `has subscribed only to ${others.slice(0, 5).join(', ')}` : 'has not';
  const text = traffic.connections > 0 ? instead : 'is not connected to NATS';
  return causeOf(pod, failure('NotSubscribed', `it may subscribe, but ${text}`));
}

/** For a ServiceAccount that allows the subject, and that no pod uses. */
function whyNoPods(
  account: KubeObject,
  subject: string,
  pods: readonly Pod[],
  objects: ClusterObjects,
): Cause[][] {
  const { namespace = '', name } = account.metadata;
  if (!declaredGrant(account)?.subscribe.some((one) => subjectsOverlap(one, subject))) return [];
  const usesAccount = (spec: Pod['spec']) => (spec?.serviceAccountName || 'default') === name;
  if (pods.some(({ metadata, spec }) => metadata.namespace === namespace && usesAccount(spec))) return [];
  const workloads = WORKLOADS.flatMap((kind) => objects.list(kind, namespace) ?? []).filter(({ spec }) =>
    usesAccount((spec?.template as PodTemplate | undefined)?.spec),
  );
  if (workloads.length === 0) {
    const text = `its annotation ${GRANT_ANNOTATIONS.subscribe} allows the subject, but no pod uses it`;
    return [causeOf(account, failure('NoPods', text))];
  }
  return workloads.map((workload) => {
    const chain = diagnose(workload, objects);
    return chain.length > 0 ? chain : causeOf(workload, scaledToZero(workload, subject, objects));
  });
}

function scaledToZero({ kind, metadata }: KubeObject, subject: string, objects: ClusterObjects): Problem {
  const autoscalers = objects.list('HorizontalPodAutoscaler', metadata.namespace ?? '') ?? [];
  const starter = (autoscalers as readonly HorizontalPodAutoscaler[]).find(
    (one) =>
      one.spec?.scaleTargetRef.kind === kind &&
      one.spec.scaleTargetRef.name === metadata.name &&
      microServiceOf(one)?.subjects.some((entry) => subjectsOverlap(entry.subject, subject)),
  );
  return starter
    ? {
        ...failure('ScaledToZero', `autoscaler "${starter.metadata.name}" starts a pod at the next request`),
        isWaiting: true,
      }
    : failure('ScaledToZero', 'it has no pods');
}
