// The type of the objects of each built-in kind.

import type { Role, RoleBinding } from './access/rbac.ts';
import type { SigningRequest } from './access/signing-request.ts';
import type { HorizontalPodAutoscaler } from './autoscaler/spec.ts';
import type { BulkOperation } from './bulk-operation.ts';
import type { ConfigMap } from './config-map.ts';
import type { CustomResourceDefinition } from './custom/definition.ts';
import type { DeadLetter } from './dead-letter.ts';
import type { DisruptionBudget } from './disruption-budget.ts';
import type { Event } from './event.ts';
import type { AdmissionPolicy, AdmissionPolicyBinding } from './extension/admission-policy.ts';
import type { APIService } from './extension/api-service.ts';
import type { WebhookConfiguration } from './extension/webhook-configuration.ts';
import type { FlowSchema, PriorityLevel } from './flow-control/spec.ts';
import type { NatsBucket, NatsConsumer, NatsStream } from './jetstream/kinds.ts';
import type { Lease } from './lease.ts';
import type { LimitRange } from './limit-range.ts';
import type { Namespace } from './namespace.ts';
import type { NetworkPolicy } from './network-policy.ts';
import type { Node } from './node.ts';
import type { KubeObject } from './object.ts';
import type { Pod } from './pod/kind.ts';
import type { PriorityClass } from './priority-class.ts';
import type { ResourceQuota } from './resource-quota.ts';
import type { RuntimeClass } from './runtime-class.ts';
import type { Secret } from './secret.ts';
import type { EndpointSlice } from './service/endpoint-slice.ts';
import type { Endpoints } from './service/endpoints.ts';
import type { Ingress } from './service/ingress.ts';
import type { IngressClass } from './service/ingress-class.ts';
import type { Service } from './service/kind.ts';
import type { IPAddress, ServiceCIDR } from './service/service-cidr.ts';
import type { ServiceAccount } from './service-account.ts';
import type { AttributesClass } from './volume/attributes-class.ts';
import type { VolumeClaim } from './volume/claim.ts';
import type { CsiDriverObject } from './volume/csi-driver.ts';
import type { CsiNode } from './volume/csi-node.ts';
import type { PersistentVolume } from './volume/persistent-volume.ts';
import type { VolumeSnapshot } from './volume/snapshot.ts';
import type { SnapshotClass } from './volume/snapshot-class.ts';
import type { SnapshotContent } from './volume/snapshot-content.ts';
import type { StorageCapacity } from './volume/storage-capacity.ts';
import type { StorageClass } from './volume/storage-class.ts';
import type { VolumeAttachment } from './volume/volume-attachment.ts';
import type { ControllerRevision } from './workload/controller-revision.ts';
import type { CronJob } from './workload/cron-job.ts';
import type { DaemonSet } from './workload/daemon-set.ts';
import type { Deployment } from './workload/deployment.ts';
import type { Job } from './workload/job.ts';
import type { ReplicaSet } from './workload/replica-set.ts';
import type { ReplicationController } from './workload/replication-controller.ts';
import type { StatefulSet } from './workload/stateful-set.ts';
import type { PodTemplateObject } from './workload/template-kind.ts';

/** The type of each built-in kind's objects, by plural name. */
export interface Kinds {
  apiservices: APIService;
  configmaps: ConfigMap;
  controllerrevisions: ControllerRevision;
  cronjobs: CronJob;
  csidrivers: CsiDriverObject;
  csinodes: CsiNode;
  csistoragecapacities: StorageCapacity;
  volumeattributesclasses: AttributesClass;
  customresourcedefinitions: CustomResourceDefinition;
  daemonsets: DaemonSet;
  bulkoperations: BulkOperation;
  deadletters: DeadLetter;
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
  natsbuckets: NatsBucket;
  natsconsumers: NatsConsumer;
  natsstreams: NatsStream;
  networkpolicies: NetworkPolicy;
  nodes: Node;
  persistentvolumeclaims: VolumeClaim;
  persistentvolumes: PersistentVolume;
  poddisruptionbudgets: DisruptionBudget;
  pods: Pod;
  podtemplates: PodTemplateObject;
  priorityclasses: PriorityClass;
  prioritylevelconfigurations: PriorityLevel;
  flowschemas: FlowSchema;
  certificatesigningrequests: SigningRequest;
  runtimeclasses: RuntimeClass;
  servicecidrs: ServiceCIDR;
  ipaddresses: IPAddress;
  deviceclasses: KubeObject;
  resourceclaims: KubeObject;
  resourceclaimtemplates: KubeObject;
  resourceslices: KubeObject;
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
  volumeattachments: VolumeAttachment;
  volumesnapshotclasses: SnapshotClass;
  volumesnapshotcontents: SnapshotContent;
  volumesnapshots: VolumeSnapshot;
}

/** The type of each plain record's object, by plural name. The module that owns a record adds it by augmentation. */
// biome-ignore lint/suspicious/noEmptyInterface: only an interface can be augmented.
export interface PlainKinds {}

/** The type of the objects with this plural name: `KubeObject` unless it is a literal name in one of these tables. */
export type ObjectOfPlural<Plural extends string> = Plural extends keyof Kinds
  ? Kinds[Plural]
  : Plural extends keyof PlainKinds
    ? PlainKinds[Plural]
    : KubeObject;
