// Reads the annotations that order a release: the hooks of Helm and Argo CD, and Argo CD's sync waves.
import type { KubeObject } from '../../schemas/object.ts';
import type { ReleaseAction } from '../scenarios/scenario.ts';

export const HELM_HOOK = 'helm.sh/hook';
export const ARGO_HOOK = 'argocd.argoproj.io/hook';
export const DELETE_POLICY = 'helm.sh/hook-delete-policy';
export const SYNC_WAVE = 'argocd.argoproj.io/sync-wave';
const INSTALL_EVENT = /^((pre|post)-(install|upgrade)|crd-install|(pre|post)?sync)$/;

/** Helm creates objects in this order of kinds, and then all others. */
const KIND_ORDER = [
  ...['PriorityClass', 'Namespace', 'NetworkPolicy', 'ResourceQuota', 'LimitRange', 'PodDisruptionBudget'],
  ...['ServiceAccount', 'Secret', 'ConfigMap', 'StorageClass', 'PersistentVolume', 'PersistentVolumeClaim'],
  ...['CustomResourceDefinition', 'ClusterRole', 'ClusterRoleBinding', 'Role', 'RoleBinding', 'Service'],
  ...['DaemonSet', 'Pod', 'ReplicationController', 'ReplicaSet', 'Deployment', 'HorizontalPodAutoscaler'],
  ...['StatefulSet', 'Job', 'CronJob', 'IngressClass', 'Ingress', 'APIService'],
  ...['MutatingWebhookConfiguration', 'ValidatingWebhookConfiguration'],
];

function wordsOf({ metadata }: KubeObject, ...keys: string[]): string[] {
  const values = keys.map((key) => metadata.annotations?.[key]);
  return values.flatMap(
    (value) => (typeof value === 'string' && value.toLowerCase().match(/[^\s,]+/g)) || [],
  );
}

/** The events at which the object is created, in lower case. Empty if it is not a hook. */
export const hookEventsOf = (object: KubeObject): string[] => wordsOf(object, HELM_HOOK, ARGO_HOOK);

export const isHook = (object: KubeObject): boolean => hookEventsOf(object).length > 0;
export const isHelmHook = (object: KubeObject): boolean => wordsOf(object, HELM_HOOK).length > 0;

/** False for the hooks of tests, rollbacks and deletions. */
export function isInstalled(object: KubeObject): boolean {
  return !isHook(object) || hookEventsOf(object).some((event) => INSTALL_EVENT.test(event));
}

/** Whether a release that no longer has the object leaves it in the cluster. */
export function isKept(object: KubeObject): boolean {
  const policy = object.metadata.annotations?.['helm.sh/resource-policy'];
  return policy === 'keep' || wordsOf(object, 'argocd.argoproj.io/sync-options').includes('prune=false');
}

/** Whether the object has the label and the annotations with which Helm marks the objects of a release. */
export const isOwned = ({ metadata: { labels, annotations } }: KubeObject): boolean =>
  labels?.['app.kubernetes.io/managed-by'] === 'Helm' &&
  ['name', 'namespace'].every((part) => annotations?.[`meta.helm.sh/release-${part}`]);

/** Helm never deletes a CustomResourceDefinition that is a hook. */
export function isDeletedAt(hook: KubeObject, moment: 'before-hook-creation' | 'hook-succeeded'): boolean {
  const given = wordsOf(hook, DELETE_POLICY, 'argocd.argoproj.io/hook-delete-policy');
  const policies = given.length > 0 ? given : ['before-hook-creation'];
  const letters = (text: string): string => text.replaceAll('-', '');
  return hook.kind !== 'CustomResourceDefinition' && policies.map(letters).includes(letters(moment));
}

export const waveOf = (object: KubeObject): number => Number(wordsOf(object, SYNC_WAVE)[0]) || 0;

const weightOf = (hook: KubeObject): number =>
  Number(wordsOf(hook, 'helm.sh/hook-weight')[0]) || waveOf(hook);

export function inKindOrder(objects: readonly KubeObject[]): KubeObject[] {
  const rank = ({ kind }: KubeObject): number => KIND_ORDER.indexOf(kind) + 1 || KIND_ORDER.length + 1;
  return [...objects].sort((left, right) => rank(left) - rank(right));
}

/** The hooks of one phase in the order in which they run: by weight, then by name, then by kind. */
export function hooksAt(objects: readonly KubeObject[], phase: 'pre' | 'post', action: ReleaseAction) {
  const events = [`${phase}-${action}`, ...(phase === 'pre' ? ['presync'] : ['sync', 'postsync'])];
  const hooks = objects.filter((one) => hookEventsOf(one).some((event) => events.includes(event)));
  // Argo CD creates the hooks of one wave together, so their names do not order them.
  const nameOf = (hook: KubeObject): string => (isHelmHook(hook) ? hook.metadata.name : '');
  const byName = (left: string, right: string): number => Number(left > right) - Number(left < right);
  return inKindOrder(hooks).sort(
    (left, right) => weightOf(left) - weightOf(right) || byName(nameOf(left), nameOf(right)),
  );
}
