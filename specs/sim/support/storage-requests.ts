// Random storage requests of simulated clients. Pods use the claims that have a StorageClass, whose volumes the nodes
// provision. The other claims compete for volumes that clients create or release.
import type { Random } from '../../../messaging/ports.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { NAMESPACE } from './kinds.ts';

export const PROVISIONER = 'troupe.dev/local-path';
const DYNAMIC_CLASS = 'made';
/** The claims that pods use. The `alone-` claims are ReadWriteOncePod. */
const POD_CLAIMS = ['data-0', 'data-1', 'alone-0', 'alone-1'] as const;
const RACING = 4;
const VOLUMES = 3;

export const CLASSES: readonly KubeObject[] = [
  {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name: DYNAMIC_CLASS },
    provisioner: PROVISIONER,
    volumeBindingMode: 'WaitForFirstConsumer',
  },
  {
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name: 'kept' },
    provisioner: PROVISIONER,
    reclaimPolicy: 'Retain',
  },
];

/** One of the claims that pods use. */
export function usedClaim(random: Random): string {
  return POD_CLAIMS[random.below(POD_CLAIMS.length)]!;
}

export interface ClientRequest {
  readonly verb: 'create' | 'delete' | 'patch';
  readonly plural: string;
  readonly name: string;
  readonly body: object;
}

/** Draws a client's next storage request. */
export function storageRequest(random: Random): ClientRequest {
  const draw = random.next();
  const claims = 'persistentvolumeclaims';
  if (draw < 0.35) {
    const name = usedClaim(random);
    const mode = name.startsWith('alone') ? 'ReadWriteOncePod' : 'ReadWriteOnce';
    const storageClassName = random.next() < 0.7 ? DYNAMIC_CLASS : 'kept';
    return { verb: 'create', plural: claims, name, body: claimOf(name, mode, storageClassName) };
  }
  if (draw < 0.5) return { verb: 'delete', plural: claims, name: usedClaim(random), body: {} };
  const racing = `racing-${random.below(RACING)}`;
  if (draw < 0.7) {
    return { verb: 'create', plural: claims, name: racing, body: claimOf(racing, 'ReadWriteOnce', '') };
  }
  if (draw < 0.8) return { verb: 'delete', plural: claims, name: racing, body: {} };
  const plural = 'persistentvolumes';
  const name = `disk-${random.below(VOLUMES)}`;
  if (draw < 0.9) return { verb: 'create', plural, name, body: volumeOf(name) };
  return { verb: 'patch', plural, name, body: { spec: { claimRef: null } } };
}

function claimOf(name: string, mode: string, storageClassName: string): KubeObject {
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name, namespace: NAMESPACE },
    spec: { accessModes: [mode], storageClassName, resources: { requests: { storage: '1Mi' } } },
  };
}

function volumeOf(name: string): KubeObject {
  const spec = { accessModes: ['ReadWriteOnce'], capacity: { storage: '1Mi' }, hostPath: { path: '/disk' } };
  return { apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name }, spec };
}
