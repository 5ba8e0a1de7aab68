// Reduces an object to its status and its relations. Its health is the one that it has if its diagnosis finds nothing.

import { keyOf } from '../../messaging/identity.ts';
import { summarisePod } from '../../schemas/columns/pod-status.ts';
import { conditionOf } from '../../schemas/diagnosis/cause.ts';
import { groupOf, type Kind } from '../../schemas/kind.ts';
import type { Kinds } from '../../schemas/kind-types.ts';
import type { KindTable } from '../../schemas/kinds.ts';
import type { Node } from '../../schemas/node.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { Service } from '../../schemas/service/kind.ts';
import type { Job } from '../../schemas/workload/job.ts';
import type { Item } from './protocol.ts';
import { stateLabel, toneOfState } from './states.ts';

type Summary = Pick<Item, 'health' | 'status'>;

/** A function for each of some built-in kinds, by plural name. */
type ByKind<Result> = { readonly [Plural in keyof Kinds]?: (object: Kinds[Plural]) => Result };

const MAX_STATUS = 60;

/** The built-in kinds on the map. Every custom kind is on it too. */
const MAPPED = new Set(
  (
    'namespaces nodes pods deployments replicasets replicationcontrollers statefulsets daemonsets jobs cronjobs ' +
    'services ingresses persistentvolumeclaims persistentvolumes horizontalpodautoscalers natsstreams natsconsumers'
  ).split(' '),
);

/** The plural used in store keys. For a custom kind it includes the group but not the version. */
export function storedPlural(kind: Kind): string {
  return kind.resource ? `${kind.resource}.${groupOf(kind)}`.replaceAll('.', '_') : kind.plural;
}

export function mappedKinds(kinds: KindTable, isApplication = false): Kind[] {
  if (isApplication) return actorKinds(kinds);
  return kinds.preferred.filter(({ plural, resource, revision }) =>
    resource ? revision !== undefined : MAPPED.has(plural),
  );
}

/** The kinds from `defineKind`. */
export function actorKinds(kinds: KindTable): Kind[] {
  return kinds.preferred.filter(({ isSelectableByState }) => isSelectableByState);
}

/** Calls the table's function for the object's kind, if it has one. */
function callForKind<Result>(
  table: ByKind<Result>,
  { plural }: Kind,
  object: KubeObject,
): Result | undefined {
  return (table as Partial<Record<string, (object: KubeObject) => Result>>)[plural]?.(object);
}

function keyFor(kind: Kind | undefined, namespace: string, name: unknown): string[] {
  if (!kind || typeof name !== 'string' || name === '') return [];
  return [keyOf({ plural: storedPlural(kind), namespace: kind.namespaced ? namespace : '', name })];
}

export function mapItemOf(object: KubeObject, kind: Kind, kinds: KindTable): Item {
  const { name, namespace = '', labels, ownerReferences = [], resourceVersion } = object.metadata;
  const owner = ownerReferences.find(({ controller }) => controller) ?? ownerReferences[0];
  const { health, status } = summaryOf(object, kind);
  const uses = (callForKind(USES, kind, object) ?? []).flatMap(([plural, used]) =>
    keyFor(kinds.find(plural), namespace, used),
  );
  return {
    key: keyFor(kind, namespace, name)[0]!,
    kind: kind.kind,
    namespace,
    name,
    revision: Number(resourceVersion ?? 0),
    labels,
    health,
    status: status.slice(0, MAX_STATUS),
    owner: owner && keyFor(kinds.of(owner), namespace, owner.name)[0],
    node: kind.plural === 'pods' ? (object as Pod).spec?.nodeName : undefined,
    isServing:
      (kind.plural === 'pods' &&
        !object.metadata.deletionTimestamp &&
        conditionOf(object, 'Ready') &&
        true) ||
      undefined,
    selector: kind.plural === 'services' ? (object as Service).spec?.selector : undefined,
    stream: streamOf(object, kind),
    uses: uses.length > 0 ? [...new Set(uses)] : undefined,
  };
}

function streamOf({ metadata, spec }: KubeObject, { plural }: Kind): string | undefined {
  if (plural === 'natsstreams') return String(spec?.name ?? metadata.name);
  return plural === 'natsconsumers' ? String(spec?.stream_name) : undefined;
}

/** The keys of the object's owner, the objects that it uses, and a pod's node, ConfigMaps and Secrets. */
export function referencesOf(object: KubeObject, item: Item, kinds: KindTable): string[] {
  const named: [string, unknown][] = [['nodes', item.node]];
  if (item.key.startsWith('pods.')) {
    const { spec } = object as Pod;
    for (const { configMap, secret } of spec?.volumes ?? [])
      named.push(['configmaps', configMap?.name], ['secrets', secret?.secretName]);
    for (const { env = [], envFrom = [] } of spec?.containers ?? []) {
      for (const { configMapRef, secretRef } of envFrom)
        named.push(['configmaps', configMapRef?.name], ['secrets', secretRef?.name]);
      for (const { valueFrom: from } of env)
        named.push(['configmaps', from?.configMapKeyRef?.name], ['secrets', from?.secretKeyRef?.name]);
    }
  }
  const keys = named.flatMap(([plural, name]) => keyFor(kinds.find(plural), item.namespace, name));
  return [...new Set([item.owner ?? [], keys, item.uses ?? []].flat())];
}

const USES: ByKind<[plural: string, name: unknown][]> = {
  pods: ({ spec, metadata }) =>
    (spec?.volumes ?? []).map(({ name, ephemeral, persistentVolumeClaim }) => [
      'persistentvolumeclaims',
      ephemeral ? `${metadata.name}-${name}` : persistentVolumeClaim?.claimName,
    ]),
  horizontalpodautoscalers: ({ spec }) => [
    [`${spec?.scaleTargetRef.kind.toLowerCase()}s`, spec?.scaleTargetRef.name],
  ],
  persistentvolumeclaims: ({ spec }) => [['persistentvolumes', spec?.volumeName]],
  ingresses: ({ spec }) =>
    [{ backend: spec?.defaultBackend }, ...(spec?.rules ?? []).flatMap(({ http }) => http?.paths ?? [])].map(
      ({ backend }) => ['services', backend?.service?.name],
    ),
};

function summaryOf(object: KubeObject, kind: Kind): Summary {
  const mark = ['Quarantined', 'Stuck'].find((type) => conditionOf(object, type));
  if (mark) return { health: 'idle', status: mark };
  if (object.metadata.deletionTimestamp) return { health: 'idle', status: 'Terminating' };
  return callForKind(SUMMARIES, kind, object) ?? generic(object);
}

function pod(object: Pod): Summary {
  const { status } = summarisePod(object, 0);
  if (object.status?.phase === 'Succeeded') return { health: 'idle', status };
  return {
    health: 'good',
    status: status === 'Running' && !conditionOf(object, 'Ready') ? 'NotReady' : status,
  };
}

function node(object: Node): Summary {
  if (!conditionOf(object, 'Ready')) return { health: 'idle', status: 'NotReady' };
  const pressure = ['MemoryPressure', 'DiskPressure', 'PIDPressure'].find((type) =>
    conditionOf(object, type),
  );
  const limited = pressure ?? (object.spec?.unschedulable && 'SchedulingDisabled');
  return limited ? { health: 'idle', status: limited } : { health: 'good', status: 'Ready' };
}

function replicas(
  object: Kinds['deployments' | 'replicasets' | 'replicationcontrollers' | 'statefulsets'],
): Summary {
  return workload(object.status?.readyReplicas, object.spec?.replicas);
}

/** Old pods can be ready while a rollout is stuck. */
function deployment(object: Kinds['deployments']): Summary {
  const { replicas: total = 0, updatedReplicas: updated = 0 } = object.status ?? {};
  const { health, status } = replicas(object);
  return {
    health,
    status: object.spec?.paused || updated >= total ? status : `${status}, ${updated} updated`,
  };
}

function workload(ready = 0, desired = 0): Summary {
  return { health: desired === 0 ? 'idle' : 'good', status: `${ready}/${desired} ready` };
}

function job(object: Job): Summary {
  const end = ['Failed', 'Complete'].find((type) => conditionOf(object, type));
  if (end || object.spec?.suspend) return { health: 'idle', status: end ?? 'Suspended' };
  return { health: 'good', status: `${object.status?.succeeded ?? 0}/${object.spec?.completions ?? 1} done` };
}

function generic(object: KubeObject): Summary {
  // The phase of an actor is a state value, which is an object for nested and parallel states.
  const phase = stateLabel(object.status?.phase) || undefined;
  if (conditionOf(object, 'Ready', 'False')) return { health: 'idle', status: phase ?? 'NotReady' };
  return conditionOf(object, 'Ready') ? { health: 'good', status: phase ?? 'Ready' } : stateSummary(phase);
}

/** A state has the colour that its name suggests, which makes no problem of it. */
export function stateSummary(state: unknown): Summary {
  const status = stateLabel(state).slice(0, MAX_STATUS);
  const tone = toneOfState(status.toLowerCase());
  return { health: tone === 'action' ? 'idle' : tone, status };
}

function autoscaler({ spec, status }: Kinds['horizontalpodautoscalers']): Summary {
  return {
    health: 'good',
    status: `${status?.currentReplicas ?? 0} of ${spec?.minReplicas ?? 1}–${spec?.maxReplicas}`,
  };
}

function jetStream(object: KubeObject, status: string): Summary {
  if (conditionOf(object, 'Ready')) return { health: 'good', status };
  return { health: 'idle', status: conditionOf(object, 'Ready', 'False')?.reason ?? 'Pending' };
}

const SUMMARIES: ByKind<Summary> = {
  pods: pod,
  nodes: node,
  deployments: deployment,
  replicasets: replicas,
  replicationcontrollers: replicas,
  statefulsets: replicas,
  daemonsets: (set) => workload(set.status?.numberReady, set.status?.desiredNumberScheduled),
  jobs: job,
  horizontalpodautoscalers: autoscaler,
  natsstreams: (stream) => jetStream(stream, `${stream.status?.messages ?? 0} stored`),
  natsconsumers: (consumer) => jetStream(consumer, `backlog ${consumer.status?.lag ?? 0}`),
  cronjobs: ({ spec }) =>
    spec?.suspend
      ? { health: 'idle', status: 'Suspended' }
      : { health: 'good', status: spec?.schedule ?? '' },
  services: ({ spec }) => ({ health: spec?.selector ? 'good' : 'idle', status: spec?.type ?? 'ClusterIP' }),
  ingresses: ({ spec }) => ({ health: 'idle', status: spec?.rules?.[0]?.host ?? '' }),
};
