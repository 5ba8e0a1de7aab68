// Objects for the specs of history retention.
import type { KubeObject } from '../../schemas/object.ts';

export function configMapOf(name: string, value: string): KubeObject {
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name }, data: { value } } as KubeObject;
}

export function secretOf(name: string, value: string): KubeObject {
  return { apiVersion: 'v1', kind: 'Secret', metadata: { name }, data: { value: btoa(value) } } as KubeObject;
}
