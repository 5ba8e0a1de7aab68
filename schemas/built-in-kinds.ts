// The schemas of all built-in kinds. Loading this file registers them in kind-table.ts.

import { RBAC_KINDS } from './access/rbac.ts';
import { signingRequestKind } from './access/signing-request.ts';
import { autoscalerKind } from './autoscaler/kind.ts';
import { bulkOperationKind } from './bulk-operation.ts';
import { configMapKind } from './config-map.ts';
import { definitionKind } from './custom/definition.ts';
import { deadLetterKind } from './dead-letter.ts';
import { DEVICE_KINDS } from './device-resources.ts';
import { disruptionBudgetKind } from './disruption-budget.ts';
import { eventKind } from './event.ts';
import { admissionPolicyBindingKind, admissionPolicyKind } from './extension/admission-policy.ts';
import { apiServiceKind } from './extension/api-service.ts';
import { mutatingWebhookKind, validatingWebhookKind } from './extension/webhook-configuration.ts';
import { flowSchemaKind } from './flow-control/flow-schema.ts';
import { priorityLevelKind } from './flow-control/priority-level.ts';
import { natsBucketKind, natsConsumerKind, natsStreamKind } from './jetstream/kinds.ts';
import type { Kind } from './kind.ts';
import { registerKinds, withVersions } from './kind-table.ts';
import { leaseKind } from './lease.ts';
import { limitRangeKind } from './limit-range.ts';
import { namespaceKind } from './namespace.ts';
import { networkPolicyKind } from './network-policy.ts';
import { nodeKind } from './node.ts';
import { podKind } from './pod/kind.ts';
import { priorityClassKind } from './priority-class.ts';
import { resourceQuotaKind } from './resource-quota.ts';
import { runtimeClassKind } from './runtime-class.ts';
import { secretKind } from './secret.ts';
import { endpointSliceKind } from './service/endpoint-slice.ts';
import { endpointsKind } from './service/endpoints.ts';
import { ingressKind } from './service/ingress.ts';
import { ingressClassKind } from './service/ingress-class.ts';
import { serviceKind } from './service/kind.ts';
import { ipAddressKind, serviceCidrKind } from './service/service-cidr.ts';
import { serviceAccountKind } from './service-account.ts';
import { attributesClassKind } from './volume/attributes-class.ts';
import { claimKind } from './volume/claim.ts';
import { csiDriverKind } from './volume/csi-driver.ts';
import { csiNodeKind } from './volume/csi-node.ts';
import { volumeKind } from './volume/persistent-volume.ts';
import { snapshotKind } from './volume/snapshot.ts';
import { snapshotClassKind } from './volume/snapshot-class.ts';
import { snapshotContentKind } from './volume/snapshot-content.ts';
import { storageCapacityKind } from './volume/storage-capacity.ts';
import { storageClassKind } from './volume/storage-class.ts';
import { volumeAttachmentKind } from './volume/volume-attachment.ts';
import { controllerRevisionKind } from './workload/controller-revision.ts';
import { cronJobKind } from './workload/cron-job.ts';
import { daemonSetKind } from './workload/daemon-set.ts';
import { deploymentKind } from './workload/deployment.ts';
import { jobKind } from './workload/job.ts';
import { replicaSetKind } from './workload/replica-set.ts';
import { replicationControllerKind } from './workload/replication-controller.ts';
import { statefulSetKind } from './workload/stateful-set.ts';
import { podTemplateKind } from './workload/template-kind.ts';

export const KINDS: readonly Kind[] = [
  podKind,
  nodeKind,
  eventKind,
  namespaceKind,
  configMapKind,
  secretKind,
  serviceAccountKind,
  disruptionBudgetKind,
  priorityClassKind,
  serviceKind,
  endpointsKind,
  endpointSliceKind,
  deploymentKind,
  replicaSetKind,
  daemonSetKind,
  jobKind,
  statefulSetKind,
  controllerRevisionKind,
  cronJobKind,
  leaseKind,
  podTemplateKind,
  mutatingWebhookKind,
  validatingWebhookKind,
  admissionPolicyKind,
  admissionPolicyBindingKind,
  apiServiceKind,
  flowSchemaKind,
  priorityLevelKind,
  signingRequestKind,
  runtimeClassKind,
  serviceCidrKind,
  ipAddressKind,
  ...DEVICE_KINDS,
  ingressKind,
  ingressClassKind,
  replicationControllerKind,
  autoscalerKind,
  limitRangeKind,
  networkPolicyKind,
  resourceQuotaKind,
  volumeKind,
  claimKind,
  storageClassKind,
  csiDriverKind,
  csiNodeKind,
  storageCapacityKind,
  attributesClassKind,
  volumeAttachmentKind,
  snapshotKind,
  snapshotContentKind,
  snapshotClassKind,
  ...RBAC_KINDS,
  definitionKind,
  deadLetterKind,
  bulkOperationKind,
  natsStreamKind,
  natsConsumerKind,
  natsBucketKind,
];

export const SERVED_KINDS: readonly Kind[] = withVersions(KINDS);

registerKinds(SERVED_KINDS);
