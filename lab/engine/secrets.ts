// Replaces the values of Secrets with placeholders, so that no result, replay file or report can contain them.

import { isPlainObject } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Step } from '../scenarios/scenario.ts';

const LAST_APPLIED = 'kubectl.kubernetes.io/last-applied-configuration';
/**
 * Annotations that Troupe needs, and those that order a release. Any other annotation may contain a copy of the
 * Secret's values.
 */
const PRESERVED_ANNOTATIONS =
  /^(kubernetes\.io\/service-account\.(name|uid)|(helm\.sh|argocd\.argoproj\.io)\/(hook.*|resource-policy|sync-.*))$/;

/** Placeholders for keys whose values must have a specific format. */
const FORMATTED_PLACEHOLDERS = new Map([
  ['.dockerconfigjson', '{"auths":{}}'],
  ['.dockercfg', '{}'],
]);

/** Idempotent. The keys stay, and every value and annotation becomes `placeholder`. */
export function withoutSecretValues<T extends KubeObject>(
  objects: readonly T[],
  placeholder = 'redacted',
): T[] {
  const replace = (values: unknown, encoding: BufferEncoding): unknown => {
    if (!isPlainObject(values)) return placeholder;
    const valueFor = (key: string): string =>
      Buffer.from(FORMATTED_PLACEHOLDERS.get(key) ?? placeholder).toString(encoding);
    return Object.fromEntries(Object.keys(values).map((key) => [key, valueFor(key)]));
  };
  return objects.map((object) => {
    if (object?.kind !== 'Secret') return object;
    const secret: T & { data?: unknown; stringData?: unknown } = JSON.parse(JSON.stringify(object));
    if (secret.data) secret.data = replace(secret.data, 'base64');
    if (secret.stringData) secret.stringData = replace(secret.stringData, 'utf8');
    const annotations = secret.metadata?.annotations;
    if (isPlainObject(annotations)) {
      delete annotations[LAST_APPLIED];
      for (const key of Object.keys(annotations))
        if (!PRESERVED_ANNOTATIONS.test(key)) annotations[key] = placeholder;
    }
    return secret;
  });
}

/** Each step gets its own placeholder, so that applying a Secret again still changes it, unless it is immutable. */
export function stepsWithoutSecretValues(steps: readonly Step[]): Step[] {
  return steps.map((step) => {
    if ('steps' in step) return { ...step, steps: stepsWithoutSecretValues(step.steps) };
    if (step.type === 'release') {
      const previous = step.previous && { previous: withoutSecretValues(step.previous) };
      return { ...step, objects: withoutSecretValues(step.objects), ...previous };
    }
    if (step.type !== 'apply') return step;
    const objects = step.objects.flatMap((object) =>
      withoutSecretValues(
        [object],
        'immutable' in object && object.immutable ? undefined : `redacted ${step.id}`,
      ),
    );
    return { ...step, objects };
  });
}
