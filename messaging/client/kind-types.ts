// The types of the built-in kinds, and the looser forms of them that writes accept.

import type { Role, RoleBinding } from '../../schemas/access/rbac.ts';
import type { HorizontalPodAutoscaler } from '../../schemas/autoscaler/spec.ts';
import type { ConfigMap } from '../../schemas/config-map.ts';
import type { CustomResourceDefinition } from '../../schemas/custom/definition.ts';
import type { DisruptionBudget } from '../../schemas/disruption-budget.ts';
import type { Event } from '../../schemas/event.ts';
import type { AdmissionPolicy, AdmissionPolicyBinding } from '../../schemas/extension/admission-policy.ts';
import type { APIService } from '../../schemas/extension/api-service.ts';
import type { WebhookConfiguration } from '../../schemas/extension/webhook-configuration.ts';
import type { Lease } from '../../schemas/lease.ts';
import type { LimitRange } from '../../schemas/limit-range.ts';
import type { Namespace } from '../../schemas/namespace.ts';
import type { NetworkPolicy } from '../../schemas/network-policy.ts';
import type { Node } from '../../schemas/node.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import type { PriorityClass } from '../../schemas/priority-class.ts';
import type { ResourceQuota } from '../../schemas/resource-quota.ts';
import type { Secret } from '../../schemas/secret.ts';
import type { EndpointSlice } from '../../schemas/service/endpoint-slice.ts';
import type { Endpoints } from '../../schemas/service/endpoints.ts';
import type { Ingress } from '../../schemas/service/ingress.ts';
import type { IngressClass } from '../../schemas/service/ingress-class.ts';
import type { Service } from '../../schemas/service/kind.ts';
import type { ServiceAccount } from '../../schemas/service-account.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import type { VolumeSnapshot } from '../../schemas/volume/snapshot.ts';
import type { SnapshotClass } from '../../schemas/volume/snapshot-class.ts';
import type { SnapshotContent } from '../../schemas/volume/snapshot-content.ts';
import type { StorageClass } from '../../schemas/volume/storage-class.ts';
import type { ControllerRevision } from '../../schemas/workload/controller-revision.ts';
import type { CronJob } from '../../schemas/workload/cron-job.ts';
import type { DaemonSet } from '../../schemas/workload/daemon-set.ts';
import type { Deployment } from '../../schemas/workload/deployment.ts';
import type { Job } from '../../schemas/workload/job.ts';
import type { ReplicaSet } from '../../schemas/workload/replica-set.ts';
import type { ReplicationController } from '../../schemas/workload/replication-controller.ts';
import type { StatefulSet } from '../../schemas/workload/stateful-set.ts';
import type { PodTemplateObject } from '../../schemas/workload/template-kind.ts';

/** The type of each built-in kind's objects, by plural name. */
export interface Kinds {
  apiservices: APIService;
  configmaps: ConfigMap;
  controllerrevisions: ControllerRevision;
  cronjobs: CronJob;
  customresourcedefinitions: CustomResourceDefinition;
  daemonsets: DaemonSet;
  deployments: Deployment;
  endpoints: Endpoints;
  endpointslices: EndpointSlice;
  events: Event;
  horizontalpodautoscalers: HorizontalPodAutoscaler;
  ingressclasses: IngressClass;
  ingresses: Ingress;
  jobs: Job;
  leases: Lease;
  mutatingwebhookconfigurations: WebhookConfiguration;
  limitranges: LimitRange;
  namespaces: Namespace;
  networkpolicies: NetworkPolicy;
  nodes: Node;
  persistentvolumeclaims: VolumeClaim;
  persistentvolumes: PersistentVolume;
  poddisruptionbudgets: DisruptionBudget;
  pods: Pod;
  podtemplates: PodTemplateObject;
  priorityclasses: PriorityClass;
  roles: Role;
  clusterroles: Role;
  rolebindings: RoleBinding;
  clusterrolebindings: RoleBinding;
  replicasets: ReplicaSet;
  replicationcontrollers: ReplicationController;
  resourcequotas: ResourceQuota;
  secrets: Secret;
  serviceaccounts: ServiceAccount;
  services: Service;
  statefulsets: StatefulSet;
  storageclasses: StorageClass;
  validatingadmissionpolicies: AdmissionPolicy;
  validatingadmissionpolicybindings: AdmissionPolicyBinding;
  validatingwebhookconfigurations: WebhookConfiguration;
  volumesnapshotclasses: SnapshotClass;
  volumesnapshotcontents: SnapshotContent;
  volumesnapshots: VolumeSnapshot;
}

/** Drops the index signature, so that the compiler reports a misspelt top-level field. */
type Declared<T> = { [K in keyof T as string extends K ? never : K]: T[K] };

/** Fields that `@kubernetes/client-node` types as Date. */
type TimeField = `${string}Time` | `${string}Timestamp` | 'time' | 'timeAdded' | 'startedAt' | 'finishedAt';

type Loose<T, Removal> = unknown extends T
  ? unknown
  : T extends string
    ? string
    : T extends readonly (infer Item)[]
      ? readonly Loose<Item, never>[]
      : T extends object
        ? LooseObject<T, Removal>
        : T;

/** An interface is not assignable to `Record<string, unknown>`, so free-form values take any object. */
type LooseObject<T, Removal> = [keyof T, unknown] extends [string | number, T[keyof T]]
  ? string extends keyof T
    ? object
    : Fields<T, Removal>
  : Fields<T, Removal>;

type Fields<T, Removal> = {
  readonly [K in keyof T]?: Loose<T[K], Removal> | Removal | (K extends TimeField ? Date : never);
};

/**
 * An object to write. The compiler checks field names and types. The cluster checks required fields and enumerated
 * values, which `kubernetes-types` and `@kubernetes/client-node` declare as optional fields and plain strings.
 */
export type Manifest<T> = Fields<Declared<T>, never>;

/** A JSON merge patch (RFC 7386): null removes a field, and a list replaces the whole list. */
export type Patch<T> = Fields<Declared<T>, null>;

interface Identified {
  readonly apiVersion?: string;
  readonly kind?: string;
  readonly metadata?: object;
}

/** An object of any kind to write. The compiler does not check its fields. */
export type AnyManifest = Identified | (Identified & { readonly [field: string]: unknown });
