// Builds a container's environment as kubelet does: `envFrom` first, then `env` in order. A later variable overrides an
// earlier one with the same name. Only reads ConfigMaps and Secrets. A missing one throws a `ConfigProblem` with
// kubelet's message, which names objects and keys but never values.

import { asTroupeError } from '../../../../messaging/envelope.ts';
import { fromBase64 } from '../../../../schemas/base64.ts';
import type { KubeObject } from '../../../../schemas/object.ts';
import type { Container, EnvVar } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { ConfigPlural, Reference } from '../../ports/references.ts';
import { type DownwardContext, fieldText, resourceText } from '../pod/downward.ts';
import { ConfigProblem } from './security.ts';

export type Environment = ReadonlyMap<string, string>;

export interface EnvironmentOptions {
  readonly pod: Pod;
  readonly container: Container;
  readonly downwardContext: DownwardContext;
  /** Service variables. Other variables can reference and override them. */
  readonly services?: Environment;
  /** Returns the object, or undefined if it does not exist. */
  readonly read: (reference: Reference) => Promise<KubeObject | undefined>;
}

interface ConfigSelector {
  readonly name?: string;
  readonly optional?: boolean;
}

const KIND = {
  configmaps: { singular: 'configmap', kind: 'ConfigMap' },
  secrets: { singular: 'secret', kind: 'Secret' },
} as const;

export async function buildEnvironment(options: EnvironmentOptions): Promise<Environment> {
  const { container } = options;
  const reader = new ConfigReader(options);
  const env = new Map<string, string>();
  // Since Kubernetes 1.34, every valid key is also a valid variable name, so no key is skipped.
  for (const { prefix = '', configMapRef, secretRef } of container.envFrom ?? []) {
    const values = configMapRef
      ? await reader.all('configmaps', configMapRef)
      : await reader.all('secrets', secretRef ?? {});
    for (const [key, value] of values) env.set(`${prefix}${key}`, value());
  }
  for (const variable of container.env ?? []) {
    const value = await variableText(variable, env, options, reader);
    if (value !== undefined) env.set(variable.name, value);
  }
  for (const [name, value] of options.services ?? []) if (!env.has(name)) env.set(name, value);
  return env;
}

/** The ConfigMaps and Secrets that a container's environment references. */
export function environmentReferences(pod: Pod, { env = [], envFrom = [] }: Container): Reference[] {
  const namespace = pod.metadata.namespace ?? 'default';
  const found = new Map<string, Reference>();
  const add = (plural: ConfigPlural, selected: ConfigSelector | undefined) => {
    if (selected?.name) found.set(`${plural}/${selected.name}`, { plural, namespace, name: selected.name });
  };
  for (const source of [...envFrom, ...env.map(({ valueFrom }) => valueFrom)]) {
    if (!source) continue;
    add('configmaps', 'configMapRef' in source ? source.configMapRef : undefined);
    add('secrets', 'secretRef' in source ? source.secretRef : undefined);
    add('configmaps', 'configMapKeyRef' in source ? source.configMapKeyRef : undefined);
    add('secrets', 'secretKeyRef' in source ? source.secretKeyRef : undefined);
  }
  return [...found.values()];
}

async function variableText(
  { value, valueFrom }: EnvVar,
  env: Environment,
  { pod, container, downwardContext, services }: EnvironmentOptions,
  reader: ConfigReader,
): Promise<string | undefined> {
  if (value || !valueFrom) return expandVariables(value ?? '', env, services);
  const { fieldRef, resourceFieldRef, configMapKeyRef, secretKeyRef } = valueFrom;
  if (configMapKeyRef) return reader.one('configmaps', configMapKeyRef);
  if (secretKeyRef) return reader.one('secrets', secretKeyRef);
  if (resourceFieldRef) {
    try {
      return resourceText(resourceFieldRef, pod, container, downwardContext.allocatable);
    } catch (error) {
      throw new ConfigProblem((error as Error).message);
    }
  }
  if (!fieldRef) return undefined;
  const text = fieldText(fieldRef.fieldPath, pod, downwardContext);
  if (text === undefined) throw new ConfigProblem(`unsupported fieldPath: ${fieldRef.fieldPath}`);
  return text;
}

/** Expands `$(NAME)` if NAME is defined, and `$$` to a dollar sign. All other text is unchanged. */
export function expandVariables(text: string, env: Environment, fallback?: Environment): string {
  if (!text.includes('$')) return text;
  return text.replace(/\$(?:\$|\(([^)]*)\))/g, (whole, name?: string) => {
    if (name === undefined) return '$';
    return env.get(name) ?? fallback?.get(name) ?? whole;
  });
}

type Values = ReadonlyMap<string, () => string>;

/** Reads ConfigMaps and Secrets, each at most once. */
class ConfigReader {
  private readonly options: EnvironmentOptions;
  private readonly namespace: string;
  private readonly cache = new Map<string, Promise<Values | undefined>>();

  constructor(options: EnvironmentOptions) {
    this.options = options;
    this.namespace = options.pod.metadata.namespace ?? 'default';
  }

  async all(plural: ConfigPlural, { name = '', optional }: ConfigSelector): Promise<Values> {
    const values = await this.values(plural, name);
    if (values) return values;
    if (optional) return new Map();
    throw new ConfigProblem(`${KIND[plural].singular} "${name}" not found`);
  }

  async one(plural: ConfigPlural, selected: ConfigSelector & { key: string }): Promise<string | undefined> {
    const { name = '', key, optional } = selected;
    const value = (await this.all(plural, selected)).get(key);
    if (value !== undefined) return value();
    if (optional) return undefined;
    throw new ConfigProblem(`couldn't find key ${key} in ${KIND[plural].kind} ${this.namespace}/${name}`);
  }

  private values(plural: ConfigPlural, name: string): Promise<Values | undefined> {
    const known = this.cache.get(`${plural}/${name}`) ?? this.load(plural, name);
    this.cache.set(`${plural}/${name}`, known);
    return known;
  }

  private async load(plural: ConfigPlural, name: string): Promise<Values | undefined> {
    let object: KubeObject | undefined;
    try {
      object = await this.options.read({ plural, namespace: this.namespace, name });
    } catch (error) {
      const { singular } = KIND[plural];
      throw new ConfigProblem(`failed to sync ${singular} cache: ${asTroupeError(error).message}`);
    }
    if (!object) return undefined;
    const entries = Object.entries((object.data ?? {}) as Record<string, string>);
    const describe = (key: string) => `key ${key} in ${KIND[plural].kind} ${this.namespace}/${name}`;
    return new Map(
      entries.map(([key, value]) => [key, () => decodeValue(value, plural === 'secrets', describe(key))]),
    );
  }
}

/** Rejects invalid values here, because the runtime's error message would quote the value. */
function decodeValue(value: string, isBase64: boolean, source: string): string {
  let text: string;
  try {
    text = isBase64
      ? new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(fromBase64(value))
      : value;
  } catch {
    throw new ConfigProblem(`${source} cannot be an environment variable: it is not valid UTF-8`);
  }
  if (text.includes('\0'))
    throw new ConfigProblem(`${source} cannot be an environment variable: it contains a null byte`);
  return text;
}
