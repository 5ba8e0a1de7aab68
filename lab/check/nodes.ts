// Derives the nodes of the simulated cluster from the manifests, so that the pods find the labels that they ask for.
import type { KubeObject } from '../../schemas/object.ts';
import { ZONE_LABEL } from '../engine/zones.ts';
import type { NodeLayout } from '../scenarios/scenario.ts';
import { type Application, containerFields, objectsOf, selects, type Workload } from './application.ts';
import type { Edit } from './findings.ts';
import { listAt } from './patch.ts';

export const HOSTNAME_LABEL = 'kubernetes.io/hostname';
/** For pods that must stay in a zone, such as those with a zonal disk, so that they can move. */
const NODES_PER_ZONE = 2;
const MAX_NODES = 60;
const ZONES = ['zone-a', 'zone-b', 'zone-c'];
const CAPACITY = { cpu: '64', memory: '512Gi' };

interface Requirement {
  readonly key: string;
  readonly operator: string;
  readonly values?: readonly string[];
}

/** The number of nodes on which every workload can run, with one to spare. */
export function nodeCountFor(
  { workloads }: Application,
  replicasOf = (one: Workload) => one.replicas,
): number {
  if (workloads.length === 1 && replicasOf(workloads[0]!) === 1 && isPlain(workloads[0]!))
    return NODES_PER_ZONE;
  const needed = workloads.filter(needsOwnNode).map((workload) => replicasOf(workload) + 1);
  const least = workloads.some(isBoundToZone) ? NODES_PER_ZONE * ZONES.length : ZONES.length;
  return Math.min(MAX_NODES, ZONES.length * Math.ceil(Math.max(least, ...needed) / ZONES.length));
}

export const hasClaims = ({ object, pod }: Workload): boolean =>
  listAt(object, 'spec.volumeClaimTemplates').length > 0 ||
  !!pod.volumes?.some((one) => one.persistentVolumeClaim ?? one.ephemeral);

/** It runs on any node, so one pod needs only a second node in its zone. */
const isPlain = ({ kind, autoscaler, pod }: Workload): boolean =>
  kind !== 'DaemonSet' &&
  !autoscaler &&
  !/required|DoNotSchedule|kubernetes.io.(zone|hostname)":/.test(
    JSON.stringify([pod.affinity, pod.topologySpreadConstraints, pod.nodeSelector]),
  );

function isBoundToZone(workload: Workload): boolean {
  const { nodeSelector, affinity, topologySpreadConstraints: spread } = workload.pod;
  const isRequired = /required|DoNotSchedule/.test(JSON.stringify([affinity, spread]));
  return (
    hasClaims(workload) ||
    isRequired ||
    JSON.stringify([nodeSelector, affinity?.nodeAffinity]).includes(ZONE_LABEL)
  );
}

/** The field that keeps two pods of the workload off one node. */
export function needsOwnNode(workload: Workload): string | undefined {
  const { pod, podPath, podLabels } = workload;
  const terms = pod.affinity?.podAntiAffinity?.requiredDuringSchedulingIgnoredDuringExecution ?? [];
  if (terms.some(({ labelSelector }) => selects(labelSelector, podLabels)))
    return `${podPath}.affinity.podAntiAffinity`;
  const bound = containerFields(workload).find(({ container }) =>
    container.ports?.some(({ hostPort }) => hostPort || pod.hostNetwork),
  );
  return bound && `${bound.path}.ports`;
}

/** One pool of `count` nodes, and another for each workload whose node labels contradict those of earlier pools. */
export function nodesFor({ workloads, objects }: Application, count: number): NodeLayout[] {
  const ofVolumes = objectsOf(objects, 'persistentvolumes').map(
    ({ spec }) => spec?.nodeAffinity?.required?.nodeSelectorTerms[0]?.matchExpressions ?? [],
  );
  const wanted: (readonly Requirement[])[] = [...workloads.map(requirementsOf), ...ofVolumes];
  const named = (label: string): string[] => [
    ...new Set(
      wanted.flat().flatMap((one) => (one.key === label && one.operator === 'In' && one.values) || []),
    ),
  ];
  const zones = [...new Set([...named(ZONE_LABEL), ...ZONES])].slice(
    0,
    Math.max(3, named(ZONE_LABEL).length),
  );
  const hostnames = named(HOSTNAME_LABEL);
  const topology = workloads.flatMap(topologyKeysOf).filter((key) => key !== HOSTNAME_LABEL);
  const layouts = poolsFor(wanted).flatMap((labels) => Array.from({ length: count }, () => labels));
  return layouts.map((labels, index) => ({
    name: hostnames[index] ?? `n${index + 1}`,
    capacity: CAPACITY,
    labels: {
      ...Object.fromEntries(
        [ZONE_LABEL, ...topology].map((key) => [
          key,
          zones[count < ZONES.length ? 0 : index % zones.length]!,
        ]),
      ),
      ...labels,
    },
  }));
}

function requirementsOf({ pod }: Workload): Requirement[] {
  const [term] =
    pod.affinity?.nodeAffinity?.requiredDuringSchedulingIgnoredDuringExecution?.nodeSelectorTerms ?? [];
  const labels = { ...pod.nodeSelector, ...(pod.nodeName && { [HOSTNAME_LABEL]: pod.nodeName }) };
  const selected = Object.entries(labels).map(([key, value]) => ({ key, operator: 'In', values: [value] }));
  return [...selected, ...(term?.matchExpressions ?? [])];
}

function topologyKeysOf({ pod: { affinity, topologySpreadConstraints = [] } }: Workload): string[] {
  const terms = [affinity?.podAffinity, affinity?.podAntiAffinity].flatMap(
    (rules) => rules?.requiredDuringSchedulingIgnoredDuringExecution ?? [],
  );
  return [...terms, ...topologySpreadConstraints].map(({ topologyKey }) => topologyKey);
}

function poolsFor(wanted: readonly (readonly Requirement[])[]): Record<string, string>[] {
  const pools: { labels: Record<string, string>; requirements: Requirement[] }[] = [];
  for (const all of wanted) {
    const own = all.filter(({ key }) => key !== ZONE_LABEL && key !== HOSTNAME_LABEL);
    const labels = Object.fromEntries(own.flatMap(labelFor));
    const pool = pools.find((one) =>
      [...one.requirements, ...own].every((each) => isMet(each, { ...labels, ...one.labels })),
    );
    if (!pool) pools.push({ labels, requirements: own });
    else
      Object.assign(pool, {
        labels: { ...labels, ...pool.labels },
        requirements: [...pool.requirements, ...own],
      });
  }
  return pools.length > 0 ? pools.map(({ labels }) => labels) : [{}];
}

function labelFor({ key, operator, values: [first = 'true'] = [] }: Requirement): [string, string][] {
  if (operator === 'Gt' || operator === 'Lt')
    return [[key, String(Number(first) + (operator === 'Gt' ? 1 : -1))]];
  return operator === 'In' || operator === 'Exists' ? [[key, first]] : [];
}

function isMet(requirement: Requirement, labels: Record<string, string>): boolean {
  const { key, operator, values } = requirement;
  if (operator === 'Gt' || operator === 'Lt') return key in labels;
  return selects(
    { matchExpressions: [{ key, operator, values: values && [...values] }] } as KubeObject['spec'],
    labels,
  );
}

/** Simulated nodes have no devices or huge pages, so these edits remove the requests for them. */
export function withoutDevices(workload: Workload): Edit[] {
  return containerFields(workload).flatMap(({ container, path }) =>
    (['requests', 'limits'] as const).flatMap((list) =>
      Object.keys(container.resources?.[list] ?? {})
        .filter((name) => name.includes('/') || name.startsWith('hugepages-'))
        .map((name) => ({ object: workload.label, path: `${path}.resources.${list}[${name}]` })),
    ),
  );
}
