// The workloads of a set of valid manifests, each with the Services, budgets and autoscaler that refer to it.
import { groupBy } from '../../schemas/group-by.ts';
import type { Kinds } from '../../schemas/kind-types.ts';
import { BUILT_IN } from '../../schemas/kinds.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { orThrow } from '../../schemas/or-throw.ts';
import type { Container } from '../../schemas/pod/container.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { PodSpec } from '../../schemas/pod/pod-spec.ts';
import { isSidecar } from '../../schemas/pod/resource-amounts.ts';
import { matches, type Selector, selectorOf } from '../../schemas/selector.ts';
import type { Service } from '../../schemas/service/kind.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import { labelOf } from '../engine/objects.ts';
import { knownPorts, serviceSelector } from '../engine/service-ports.ts';
import { valueAt } from './patch.ts';

const TEMPLATE = 'spec.template';
const TEMPLATE_PATHS: ReadonlyMap<string, string> = new Map([
  ['Deployment', TEMPLATE],
  ['StatefulSet', TEMPLATE],
  ['DaemonSet', TEMPLATE],
  ['ReplicaSet', TEMPLATE],
  ['ReplicationController', TEMPLATE],
  ['Job', TEMPLATE],
  ['CronJob', 'spec.jobTemplate.spec.template'],
  ['Pod', ''],
]);
/** Leaves room for the suffixes of generated names, which are cut to 63 characters. */
const NAME_PREFIX_LENGTH = 52;

export interface Workload {
  /** Such as `Deployment default/web`. */
  readonly label: string;
  readonly object: KubeObject;
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
  readonly pod: PodSpec;
  /** The path of `pod` in the object. */
  readonly podPath: string;
  readonly podLabels: Readonly<Record<string, string>>;
  /** The autoscaler's minimum if there is one. 1 for kinds without replicas. */
  readonly replicas: number;
  readonly services: readonly Service[];
  readonly budgets: readonly Kinds['poddisruptionbudgets'][];
  readonly autoscaler?: Kinds['horizontalpodautoscalers'];
}

export interface Application {
  readonly objects: readonly KubeObject[];
  readonly workloads: readonly Workload[];
  readonly release?: Release;
}

/** The objects as a release has them: without stubs, and with each copy of a hook. */
export interface Release {
  readonly installed: readonly KubeObject[];
  /** The two sides of the upgrade. */
  readonly before: readonly KubeObject[];
  readonly after: readonly KubeObject[];
  /** `given`: the user named both sides. Otherwise `after` is the same `chart` or `manifests` in a new version. */
  readonly origin: 'given' | 'chart' | 'manifests';
  /** The keys of Secrets and ConfigMaps whose values differ at each rendering, as `Secret default/db password`. */
  readonly generated: readonly string[];
  /** The Secrets whose templates look up their current values, as labels. */
  readonly reused: readonly string[];
  /** The new side is a chart, so Helm may release it with server-side apply. */
  readonly isChart: boolean;
  /** It is installed with Helm's `--wait`. */
  readonly waits: boolean;
}

export interface ContainerField {
  readonly container: Container;
  readonly path: string;
}

export function applicationOf(given: readonly KubeObject[]): Application {
  // Templates often leave a field null, which the API treats as absent.
  const objects = given.map((object) => (object.spec || object.webhooks ? withoutNulls(object) : object));
  const isWorkload = (object: KubeObject): boolean =>
    TEMPLATE_PATHS.has(object.kind) && !!BUILT_IN.of(object);
  const byNamespace = groupBy(objects, ({ metadata }) => metadata.namespace);
  const referrers = new Map([...byNamespace].map(([namespace, all]) => [namespace, referrersIn(all)]));
  const workloads = objects
    .filter(isWorkload)
    .map((object) => workloadOf(object, referrers.get(object.metadata.namespace ?? 'default')));
  return { objects, workloads };
}

/** The pod spec of a workload that has not been validated. Undefined for other objects. */
export function podSpecOf(object: KubeObject): unknown {
  const path = BUILT_IN.of(object) && TEMPLATE_PATHS.get(object.kind);
  return path === undefined ? undefined : valueAt(object, `${path}.spec`);
}

function withoutNulls(object: KubeObject): KubeObject {
  return JSON.parse(JSON.stringify(object, (_, value) => value ?? undefined));
}

export function objectsOf<Plural extends keyof Kinds>(
  objects: readonly KubeObject[],
  plural: Plural,
): Kinds[Plural][] {
  return objects.filter((object) => BUILT_IN.of(object)?.plural === plural) as Kinds[Plural][];
}

/** The objects of one namespace that can refer to a workload, with the tests of their selectors. */
function referrersIn(objects: readonly KubeObject[]) {
  return {
    autoscalers: objectsOf(objects, 'horizontalpodautoscalers'),
    services: objectsOf(objects, 'services').map((one) =>
      selecting(one, () => (serviceSelector(one) ? { matchLabels: one.spec!.selector } : undefined)),
    ),
    budgets: objectsOf(objects, 'poddisruptionbudgets').map((one) =>
      selecting(one, () => one.spec?.selector),
    ),
  };
}

/** The test returns the object if it selects the labels. The selector is parsed once, at the first test. */
function selecting<T>(object: T, selectorIn: () => Parameters<typeof selectorOf>[0]) {
  let selector: Selector | undefined;
  return (labels: Workload['podLabels']): T[] => {
    selector ??= orThrow(selectorOf(selectorIn()));
    return matches(selector, labels) ? [object] : [];
  };
}

function workloadOf(object: KubeObject, { autoscalers, services, budgets } = referrersIn([])): Workload {
  const { kind, metadata } = object;
  const { namespace = 'default', name } = metadata;
  const templatePath = TEMPLATE_PATHS.get(kind)!;
  const template = valueAt(object, templatePath) as PodTemplate;
  const podLabels = template.metadata?.labels ?? {};
  const autoscaler = autoscalers.find(
    ({ spec }) => spec?.scaleTargetRef.kind === kind && spec.scaleTargetRef.name === name,
  );
  const replicas = (object.spec?.replicas as number | undefined) ?? 1;
  return {
    label: labelOf(object),
    object,
    kind,
    namespace,
    name,
    pod: template.spec!,
    podPath: templatePath ? `${templatePath}.spec` : 'spec',
    podLabels,
    replicas: autoscaler && replicas > 0 ? (autoscaler.spec!.minReplicas ?? 1) : replicas,
    services: services.flatMap((test) => test(podLabels)),
    budgets: budgets.flatMap((test) => test(podLabels)),
    autoscaler,
  };
}

export function selects(selector: Parameters<typeof selectorOf>[0], labels: Workload['podLabels']): boolean {
  return !!selector && matches(orThrow(selectorOf(selector)), labels);
}

/** A pod as the workload creates it. */
export function podOf({ namespace, name, podLabels: labels, pod: spec }: Workload): Pod {
  return { apiVersion: 'v1', kind: 'Pod', metadata: { namespace, name, labels }, spec };
}

/** The label selector for the workload's own pods. */
export function ownSelector({ object, kind, podLabels }: Workload): object {
  return (
    (kind !== 'ReplicationController' && (object.spec?.selector as object)) || { matchLabels: podLabels }
  );
}

export const isBatch = ({ kind, pod }: Workload): boolean =>
  kind === 'Job' || kind === 'CronJob' || (pod.restartPolicy ?? 'Always') !== 'Always';

export const isReplicated = ({ kind }: Workload): boolean => /^(Deployment|StatefulSet|Replica)/.test(kind);

export function containerFields({ pod, podPath }: Workload): ContainerField[] {
  return (['initContainers', 'containers'] as const).flatMap((list) =>
    (pod[list] ?? []).map((container, index) => ({ container, path: `${podPath}.${list}[${index}]` })),
  );
}

/** The containers that run for as long as the pod. */
export function serverFields(workload: Workload): ContainerField[] {
  return containerFields(workload).filter(
    ({ container }) => isSidecar(container) || workload.pod.containers.includes(container),
  );
}

/** Whether the container declares or probes the port with this number or name. */
export const hasPort = (container: Container, port: number | string): boolean =>
  [...knownPorts(container), ...(container.ports ?? []).map(({ name }) => name)].includes(port);

/** The workload that a pod, ReplicaSet or Job is named after. `path` is `namespace/name`. */
export function ownerOf({ workloads }: Application, path: string): Workload | undefined {
  const suffixes = ({ kind }: Workload): RegExp =>
    kind === 'Deployment' || kind === 'CronJob' ? /^(-[^-]+){0,2}$/ : /^(-[^-]+)?$/;
  const owners = workloads.filter((workload) => {
    const prefix = `${workload.namespace}/${workload.name.slice(0, NAME_PREFIX_LENGTH)}`;
    const isCut = workload.name.length > NAME_PREFIX_LENGTH;
    return path.startsWith(prefix) && (isCut || suffixes(workload).test(path.slice(prefix.length)));
  });
  const rank = ({ namespace, name }: Workload): number =>
    path.startsWith(`${namespace}/${name}`) ? name.length : 0;
  return owners.sort((left, right) => rank(right) - rank(left))[0];
}
