// The names and scopes of the kinds that only a cluster has. A client or a service needs no more to address them, since
// the cluster's hosts validate their objects. specs/unit/schemas/served-kinds.spec.ts compares them with the schemas.

import { discoveredKind } from './discovery.ts';
import type { Kind } from './kind.ts';

const inScope =
  (namespaced: boolean) =>
  (apiVersion: string, kind: string, plural: string, ...shortNames: string[]): Kind =>
    discoveredKind({
      apiVersion,
      kind,
      plural,
      singular: kind.toLowerCase(),
      shortNames,
      namespaced,
      categories: [],
    });

const namespaced = inScope(true);
const clusterScoped = inScope(false);

const ADMISSION = 'admissionregistration.k8s.io/v1';
const FLOW_CONTROL = 'flowcontrol.apiserver.k8s.io/v1';
const SNAPSHOT = 'snapshot.storage.k8s.io/v1';

const autoscaler = namespaced('autoscaling/v2', 'HorizontalPodAutoscaler', 'horizontalpodautoscalers', 'hpa');
const autoscalerV1 = { ...autoscaler, apiVersion: 'autoscaling/v1', resource: autoscaler.plural };

export const CLUSTER_KIND_NAMES: readonly Kind[] = [
  namespaced('v1', 'Pod', 'pods', 'po'),
  clusterScoped('v1', 'Node', 'nodes', 'no'),
  clusterScoped('v1', 'Namespace', 'namespaces', 'ns'),
  namespaced('v1', 'ConfigMap', 'configmaps', 'cm'),
  namespaced('v1', 'Secret', 'secrets'),
  namespaced('v1', 'ServiceAccount', 'serviceaccounts', 'sa'),
  namespaced('policy/v1', 'PodDisruptionBudget', 'poddisruptionbudgets', 'pdb'),
  clusterScoped('scheduling.k8s.io/v1', 'PriorityClass', 'priorityclasses', 'pc'),
  namespaced('v1', 'Service', 'services', 'svc'),
  namespaced('v1', 'Endpoints', 'endpoints', 'ep'),
  namespaced('discovery.k8s.io/v1', 'EndpointSlice', 'endpointslices'),
  namespaced('apps/v1', 'Deployment', 'deployments', 'deploy'),
  namespaced('apps/v1', 'ReplicaSet', 'replicasets', 'rs'),
  namespaced('apps/v1', 'DaemonSet', 'daemonsets', 'ds'),
  namespaced('batch/v1', 'Job', 'jobs'),
  namespaced('apps/v1', 'StatefulSet', 'statefulsets', 'sts'),
  namespaced('apps/v1', 'ControllerRevision', 'controllerrevisions'),
  namespaced('batch/v1', 'CronJob', 'cronjobs', 'cj'),
  namespaced('coordination.k8s.io/v1', 'Lease', 'leases'),
  namespaced('v1', 'PodTemplate', 'podtemplates'),
  clusterScoped(ADMISSION, 'MutatingWebhookConfiguration', 'mutatingwebhookconfigurations'),
  clusterScoped(ADMISSION, 'ValidatingWebhookConfiguration', 'validatingwebhookconfigurations'),
  clusterScoped(ADMISSION, 'ValidatingAdmissionPolicy', 'validatingadmissionpolicies'),
  clusterScoped(ADMISSION, 'ValidatingAdmissionPolicyBinding', 'validatingadmissionpolicybindings'),
  clusterScoped('apiregistration.k8s.io/v1', 'APIService', 'apiservices'),
  clusterScoped(FLOW_CONTROL, 'FlowSchema', 'flowschemas'),
  clusterScoped(FLOW_CONTROL, 'PriorityLevelConfiguration', 'prioritylevelconfigurations'),
  clusterScoped('certificates.k8s.io/v1', 'CertificateSigningRequest', 'certificatesigningrequests', 'csr'),
  clusterScoped('node.k8s.io/v1', 'RuntimeClass', 'runtimeclasses'),
  clusterScoped('networking.k8s.io/v1', 'ServiceCIDR', 'servicecidrs'),
  clusterScoped('networking.k8s.io/v1', 'IPAddress', 'ipaddresses', 'ip'),
  clusterScoped('resource.k8s.io/v1', 'DeviceClass', 'deviceclasses'),
  namespaced('resource.k8s.io/v1', 'ResourceClaim', 'resourceclaims'),
  namespaced('resource.k8s.io/v1', 'ResourceClaimTemplate', 'resourceclaimtemplates'),
  clusterScoped('resource.k8s.io/v1', 'ResourceSlice', 'resourceslices'),
  namespaced('networking.k8s.io/v1', 'Ingress', 'ingresses', 'ing'),
  clusterScoped('networking.k8s.io/v1', 'IngressClass', 'ingressclasses'),
  namespaced('v1', 'ReplicationController', 'replicationcontrollers', 'rc'),
  { ...autoscaler, versions: [autoscaler, autoscalerV1] },
  namespaced('v1', 'LimitRange', 'limitranges', 'limits'),
  namespaced('networking.k8s.io/v1', 'NetworkPolicy', 'networkpolicies', 'netpol'),
  namespaced('v1', 'ResourceQuota', 'resourcequotas', 'quota'),
  clusterScoped('v1', 'PersistentVolume', 'persistentvolumes', 'pv'),
  namespaced('v1', 'PersistentVolumeClaim', 'persistentvolumeclaims', 'pvc'),
  clusterScoped('storage.k8s.io/v1', 'StorageClass', 'storageclasses', 'sc'),
  clusterScoped('storage.k8s.io/v1', 'CSIDriver', 'csidrivers'),
  clusterScoped('storage.k8s.io/v1', 'CSINode', 'csinodes'),
  namespaced('storage.k8s.io/v1', 'CSIStorageCapacity', 'csistoragecapacities'),
  clusterScoped('storage.k8s.io/v1', 'VolumeAttributesClass', 'volumeattributesclasses', 'vac'),
  clusterScoped('storage.k8s.io/v1', 'VolumeAttachment', 'volumeattachments'),
  namespaced(SNAPSHOT, 'VolumeSnapshot', 'volumesnapshots', 'vs'),
  clusterScoped(SNAPSHOT, 'VolumeSnapshotContent', 'volumesnapshotcontents', 'vsc', 'vscs'),
  clusterScoped(SNAPSHOT, 'VolumeSnapshotClass', 'volumesnapshotclasses', 'vsclass', 'vsclasses'),
  namespaced('rbac.authorization.k8s.io/v1', 'Role', 'roles'),
  clusterScoped('rbac.authorization.k8s.io/v1', 'ClusterRole', 'clusterroles'),
  namespaced('rbac.authorization.k8s.io/v1', 'RoleBinding', 'rolebindings'),
  clusterScoped('rbac.authorization.k8s.io/v1', 'ClusterRoleBinding', 'clusterrolebindings'),
  namespaced('jetstream.troupe.dev/v1', 'NatsStream', 'natsstreams'),
  namespaced('jetstream.troupe.dev/v1', 'NatsConsumer', 'natsconsumers'),
  namespaced('jetstream.troupe.dev/v1', 'NatsBucket', 'natsbuckets'),
];
