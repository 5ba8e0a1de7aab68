// Selects the objects that an experiment on one workload needs. Small runs are fast, and one workload's failure cannot
// hide another's.
import type { KubeObject } from '../../schemas/object.ts';
import { pathOf } from '../engine/objects.ts';
import { type Application, applicationOf, objectsOf, selects, type Workload } from './application.ts';
import { valueAt, withField } from './patch.ts';
import { ANY_SCHEMA } from './stubs.ts';

const SHARED_KINDS = [
  'Namespace',
  'PriorityClass',
  'RuntimeClass',
  'StorageClass',
  'PersistentVolume',
  'LimitRange',
  'ResourceQuota',
];
const NAMED_KINDS = ['ConfigMap', 'Secret', 'ServiceAccount', 'PersistentVolumeClaim'];

export interface ScopeOptions {
  /** Includes the workloads that share a ResourceQuota. */
  readonly withQuota?: boolean;
  /** The Services, as `namespace/name`, that a workload needs. */
  readonly dependenciesOf: (workload: Workload) => readonly string[];
}

/** The workloads, and those that they are tied to. Autoscaled ones start at their minimum. */
export function scopeOf(app: Application, subjects: readonly Workload[], options: ScopeOptions): Application {
  const included = new Set(subjects);
  for (const workload of included) {
    for (const other of app.workloads) if (isTied(app, workload, other, options)) included.add(other);
  }
  const workloads = [...included];
  const dependencies = workloads.flatMap(options.dependenciesOf);
  const own = new Set<unknown>(workloads.flatMap((one) => [...one.services, ...one.budgets, one.autoscaler]));
  const specs = JSON.stringify(workloads.map(({ pod }) => pod));
  const isNeeded = (object: KubeObject): boolean =>
    own.has(object) ||
    SHARED_KINDS.includes(object.kind) ||
    (object.kind === 'Service' && dependencies.includes(pathOf(object))) ||
    (NAMED_KINDS.includes(object.kind) && specs.includes(JSON.stringify(object.metadata.name)));
  const scaled = workloads.map(({ object, autoscaler, replicas }) =>
    autoscaler ? withField(object, 'spec.replicas', replicas) : object,
  );
  return applicationOf([...app.objects.filter(isNeeded), ...scaled]);
}

/** The schemas of a chart's definitions are often megabytes, and matter only if the manifests have such objects. */
export function withoutUnusedSchemas(objects: readonly KubeObject[]): KubeObject[] {
  const kinds = new Set<unknown>(objects.map(({ kind }) => kind));
  return objects.map((object) => {
    const versions = object.kind === 'CustomResourceDefinition' && object.spec?.versions;
    if (!Array.isArray(versions) || kinds.has(valueAt(object, 'spec.names.kind'))) return object;
    const plain = versions.map((one) => ({
      name: one?.name,
      served: one?.served,
      storage: one?.storage,
      schema: ANY_SCHEMA,
    }));
    return withField(object, 'spec.versions', plain);
  });
}

function isTied(app: Application, workload: Workload, other: Workload, options: ScopeOptions): boolean {
  const { affinity } = workload.pod;
  const terms = [affinity?.podAffinity, affinity?.podAntiAffinity].flatMap(
    (rules) => rules?.requiredDuringSchedulingIgnoredDuringExecution ?? [],
  );
  const sharesQuota = (): boolean =>
    workload.namespace === other.namespace &&
    objectsOf(app.objects, 'resourcequotas').some(({ metadata }) => metadata.namespace === other.namespace);
  const shared = ({ services, budgets, pod, namespace }: Workload): unknown[] => [
    ...services,
    ...budgets,
    ...(pod.volumes ?? []).flatMap(({ persistentVolumeClaim: claim }) =>
      claim ? [`${namespace}/${claim.claimName}`] : [],
    ),
  ];
  return (
    shared(workload).some((one) => shared(other).includes(one)) ||
    terms.some(({ labelSelector }) => selects(labelSelector, other.podLabels)) ||
    other.services.some((service) => options.dependenciesOf(workload).includes(pathOf(service))) ||
    (options.withQuota === true && sharesQuota())
  );
}
