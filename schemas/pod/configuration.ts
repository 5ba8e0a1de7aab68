// The ConfigMaps and Secrets whose values a pod's containers read, as environment variables or files. Pure.

import type { PodSpec } from './pod-spec.ts';

export interface ConfigurationSource {
  readonly plural: 'configmaps' | 'secrets';
  readonly name: string;
  /** The pod starts without it. */
  readonly isOptional: boolean;
}

/** One entry for each reference, so an object can be listed several times. */
export function configurationSourcesOf(spec: PodSpec): ConfigurationSource[] {
  const sources: ConfigurationSource[] = [];
  const add = (plural: ConfigurationSource['plural'], reference?: { name?: string; optional?: boolean }) => {
    if (reference?.name) sources.push({ plural, name: reference.name, isOptional: !!reference.optional });
  };
  for (const { env = [], envFrom = [] } of [
    ...(spec.initContainers ?? []),
    ...(spec.containers ?? []),
    ...(spec.ephemeralContainers ?? []),
  ]) {
    for (const { valueFrom } of env) {
      add('configmaps', valueFrom?.configMapKeyRef);
      add('secrets', valueFrom?.secretKeyRef);
    }
    for (const { configMapRef, secretRef } of envFrom) {
      add('configmaps', configMapRef);
      add('secrets', secretRef);
    }
  }
  for (const { configMap, secret, projected } of spec.volumes ?? []) {
    add('configmaps', configMap);
    add('secrets', secret && { ...secret, name: secret.secretName });
    for (const source of projected?.sources ?? []) {
      add('configmaps', source.configMap);
      add('secrets', source.secret);
    }
  }
  return sources;
}
