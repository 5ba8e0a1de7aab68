// Creates and deletes pods for workloads. All requests are idempotent.

import { hasCode, type TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { controlledBy } from '../../schemas/owner.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import type { EffectScope, PerformEffect } from '../machines/index.ts';
import { inBatches } from './batches.ts';
import { tryCreate, UNKNOWN_OUTCOME } from './create.ts';

/** The names of pods that were not created, and the reason if that was an error. */
export interface FailedCreations {
  readonly names: string[];
  readonly message?: string;
}

/**
 * `attemptOf` is for workloads that reuse pod names, and identifies one creation of a name. With it, a name that is
 * already taken is an error.
 */
export async function createWorkloadPods(
  names: readonly string[],
  bodyOf: (name: string) => KubeObject | Promise<KubeObject>,
  scope: EffectScope,
  attemptOf?: (name: string) => string,
): Promise<FailedCreations | undefined> {
  const notCreated: string[] = [];
  let message: string | undefined;
  await inBatches(scope, names, async (name) => {
    const creation = await tryCreate(scope, async () => {
      const event = { type: 'object.create', body: await bodyOf(name) };
      // The request ID prevents a second creation, even if the pod was deleted in between.
      await scope.ask(podId(scope, name), event, { id: `${scope.uid}/${attemptOf?.(name) ?? name}` });
    });
    if (creation.outcome === 'created')
      scope.recordEvent({ type: 'Normal', reason: 'SuccessfulCreate', message: `Created pod: ${name}` });
    else if (creation.outcome !== 'unknown') notCreated.push(name);
    const isRefused =
      creation.outcome === 'refused' || (creation.outcome === 'exists' && attemptOf !== undefined);
    if (!isRefused || message !== undefined) return;
    message = creation.message;
    if (!('isTerminating' in creation))
      scope.recordEvent({ type: 'Warning', reason: 'FailedCreate', message: `Error creating: ${message}` });
  });
  return notCreated.length === 0
    ? undefined
    : { names: notCreated, ...(message !== undefined && { message }) };
}

/** Builds a pod from the template, controlled by `owner`. `extraLabels` are added to the template's labels. */
export function podFromTemplate(
  owner: KubeObject,
  name: string,
  { metadata = {}, spec }: PodTemplate,
  extraLabels: Readonly<Record<string, string>> = {},
): KubeObject {
  const { labels, annotations, finalizers } = metadata;
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: {
      name,
      generateName: `${owner.metadata.name}-`,
      namespace: owner.metadata.namespace,
      labels: { ...labels, ...extraLabels },
      ...(annotations && { annotations }),
      ...(finalizers && { finalizers }),
      ownerReferences: [controlledBy(owner)],
    },
    spec,
  };
}

export const deleteWorkloadPods: PerformEffect = async (
  { pods }: { pods: Readonly<Record<string, string>> },
  scope,
) => {
  await inBatches(scope, Object.entries(pods), async ([name, uid]) => {
    try {
      await scope.ask(podId(scope, name), { type: 'object.delete', body: { preconditions: { uid } } });
      scope.recordEvent({ type: 'Normal', reason: 'SuccessfulDelete', message: `Deleted pod: ${name}` });
    } catch (error) {
      // A pod that no longer exists, or that has another UID now, is already deleted.
      if (hasCode(error, 'NOT_FOUND', 'CONFLICT', ...UNKNOWN_OUTCOME)) return;
      const message = `Error deleting: ${(error as TroupeError).message}`;
      scope.recordEvent({ type: 'Warning', reason: 'FailedDelete', message });
    }
  });
  return undefined;
};

export function podId({ self }: Pick<EffectScope, 'self'>, name: string) {
  return { plural: 'pods', namespace: self.namespace, name };
}

/** The entries of `now` that `before` does not have. */
export function addedEntries<T>(
  before: Readonly<Record<string, T>>,
  now: Readonly<Record<string, T>>,
): Record<string, T> {
  return Object.fromEntries(Object.entries(now).filter(([name, value]) => before[name] !== value));
}
