// Objects as the manifests of a k3s cluster have them.
import type { KubeObject } from '../../schemas/object.ts';

export const objectOf = (apiVersion: string, kind: string, spec: object, name = 'a'): KubeObject =>
  ({ apiVersion, kind, metadata: { name }, spec }) as KubeObject;

const claimSpec = (storageClassName: string) => ({
  storageClassName,
  accessModes: ['ReadWriteOnce'],
  resources: { requests: { storage: '1Mi' } },
});

export const claim = (className: string, more = {}) =>
  objectOf('v1', 'PersistentVolumeClaim', { ...claimSpec(className), ...more });

export const ingress = (ingressClassName?: string) =>
  objectOf('networking.k8s.io/v1', 'Ingress', {
    ingressClassName,
    defaultBackend: { service: { name: 'db', port: { number: 80 } } },
  });

export const natsStream = (spec: object) => objectOf('jetstream.troupe.dev/v1', 'NatsStream', spec);

export function statefulSet(className: string): KubeObject {
  const labels = { app: 'db' };
  const spec = {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: { containers: [{ name: 'db', image: 'db' }] } },
    volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claimSpec(className) }],
  };
  return objectOf('apps/v1', 'StatefulSet', spec, 'db');
}

export function definitionOf(group: string, kind: string, version: string): KubeObject {
  const plural = `${kind.toLowerCase()}s`;
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  const versions = [{ name: version, served: true, storage: true, schema }];
  const spec = { group, scope: 'Namespaced', names: { kind, plural }, versions };
  return objectOf('apiextensions.k8s.io/v1', 'CustomResourceDefinition', spec, `${plural}.${group}`);
}
