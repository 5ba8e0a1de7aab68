// The sets of built-in kinds that fixtures start, by plural. A set includes the kinds whose admission plugins apply to
// its objects, so that a write passes the same checks as on a host with all kinds.
import { DEFINITIONS } from '../../actors/host.ts';

export const ALL_KINDS: readonly string[] = DEFINITIONS.map(({ kind }) => kind.plural);

/** The kinds of a cluster's initial objects, and those that users' kinds need. */
export const BASE_KINDS: readonly string[] = [
  ...['namespaces', 'serviceaccounts', 'priorityclasses', 'services', 'configmaps', 'secrets'],
  ...['roles', 'rolebindings', 'clusterroles', 'clusterrolebindings'],
  ...['customresourcedefinitions', 'deadletters', 'bulkoperations'],
  ...['resourcequotas', 'horizontalpodautoscalers'],
  ...['mutatingwebhookconfigurations', 'validatingwebhookconfigurations'],
  ...['validatingadmissionpolicies', 'validatingadmissionpolicybindings'],
];

export const POD_KINDS: readonly string[] = [
  ...BASE_KINDS,
  ...[
    'pods',
    'nodes',
    'poddisruptionbudgets',
    'limitranges',
    'runtimeclasses',
    'endpoints',
    'endpointslices',
  ],
];

export const WORKLOAD_KINDS: readonly string[] = [
  ...POD_KINDS,
  ...['deployments', 'replicasets', 'daemonsets', 'statefulsets', 'controllerrevisions', 'jobs', 'cronjobs'],
];

export const STORAGE_KINDS: readonly string[] = [
  ...WORKLOAD_KINDS,
  ...['persistentvolumes', 'persistentvolumeclaims', 'storageclasses', 'volumeattachments'],
  ...['csidrivers', 'csinodes', 'csistoragecapacities', 'volumeattributesclasses'],
  ...['volumesnapshots', 'volumesnapshotcontents', 'volumesnapshotclasses'],
  ...['natsstreams', 'natsconsumers'],
];
