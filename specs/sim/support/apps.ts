// Manifests for simulations.
import type { KubeObject } from '../../../schemas/object.ts';
import { PROVISIONER } from './storage-requests.ts';

export const PROBED = { readinessProbe: { httpGet: { port: 80 }, periodSeconds: 2 } };
export const MOUNTED = { volumeMounts: [{ name: 'data', mountPath: '/data' }] };
export const CLAIM = {
  accessModes: ['ReadWriteOnce'],
  storageClassName: 'disk',
  resources: { requests: { storage: '1Gi' } },
};
export const DISK = {
  apiVersion: 'storage.k8s.io/v1',
  kind: 'StorageClass',
  metadata: { name: 'disk' },
  provisioner: PROVISIONER,
  volumeBindingMode: 'WaitForFirstConsumer',
};

export function object(
  apiVersion: string,
  kind: string,
  name: string,
  spec: Record<string, unknown>,
): KubeObject {
  return { apiVersion, kind, metadata: { name }, spec };
}

/** A pod template whose `app` label and image are both `name`. */
export function template(name: string, container: object = {}, pod: object = {}): object {
  return {
    metadata: { labels: { app: name } },
    spec: { containers: [{ name: 'main', image: name, ...container }], ...pod },
  };
}

export function workload(
  kind: string,
  name: string,
  spec: object,
  container?: object,
  pod?: object,
): KubeObject {
  return object('apps/v1', kind, name, {
    selector: { matchLabels: { app: name } },
    template: template(name, container, pod),
    ...spec,
  });
}

export function service(name: string): KubeObject {
  return object('v1', 'Service', name, { selector: { app: name }, ports: [{ port: 80 }] });
}

export function budget(name: string, spec: Record<string, unknown>): KubeObject {
  return object('policy/v1', 'PodDisruptionBudget', name, {
    selector: { matchLabels: { app: name } },
    ...spec,
  });
}

/** A Deployment with its Service. */
export function app(name: string, replicas: number, container?: object, pod?: object): KubeObject[] {
  return [service(name), workload('Deployment', name, { replicas }, container, pod)];
}
