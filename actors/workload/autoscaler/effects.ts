// The effects of a HorizontalPodAutoscaler: measuring its target and scaling it.

import { keyOf } from '../../../messaging/identity.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import type { HorizontalPodAutoscaler } from '../../../schemas/autoscaler/spec.ts';
import { groupOf } from '../../../schemas/kind.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import { entriesIn } from '../../admission/namespaced.ts';
import type { EffectScope } from '../../machines/index.ts';
import { readModel, replicasPatch, scaleOf } from '../../resources/index.ts';
import type { AutoscalerEvent, Rescale } from './events.ts';
import { readMetrics } from './metrics.ts';
import { SCALE_FROM_ZERO } from './service-requests.ts';

const SCALE_ATTEMPTS = 5;

type Scope = Omit<EffectScope, 'object'> & { readonly object: HorizontalPodAutoscaler };

/** The host's kinds, since a target can be of a custom kind. */
export const SERVED_KINDS = readModel(({ registry }) => ({ registry, stop() {} }));

function targetOf({ object, view, self: { namespace } }: Scope) {
  const { apiVersion, kind: kindName, name } = object.spec!.scaleTargetRef;
  const group = groupOf({ apiVersion: apiVersion ?? '' });
  const kind = SERVED_KINDS.of(view).registry.all.find(
    ({ kind }) => kind.kind === kindName && groupOf(kind) === group,
  )?.kind;
  if (!kind) throw new Error(`no matches for kind "${kindName}" in group "${group}"`);
  if (!kind.scale) throw new Error(`${kindName} has no scale subresource`);
  const id = { plural: kind.plural, namespace, name };
  const entry = view.get(keyOf(id));
  if (!entry) throw notFound(id);
  const { spec, status } = scaleOf(entry.record.object, kind.scale);
  return {
    id,
    paths: kind.scale,
    revision: entry.revision,
    replicas: spec!.replicas,
    selector: status!.selector,
  };
}

/** The names of all autoscalers of the target. Several would undo each other's changes. */
function autoscalersOfTarget({ object, view, self }: Scope): string[] {
  const { kind, name } = object.spec!.scaleTargetRef;
  return entriesIn(view, 'horizontalpodautoscalers', self.namespace)
    .map(({ record }) => record.object)
    .filter(({ spec }) => spec!.scaleTargetRef.kind === kind && spec!.scaleTargetRef.name === name)
    .map(({ metadata }) => metadata.name)
    .sort();
}

function failed(reason: string, action: string, error: unknown): AutoscalerEvent {
  const message = `the HPA controller was unable to ${action}: ${(error as Error).message}`;
  return { type: 'target.failed', failure: { reason, message } };
}

export async function measure(_params: unknown, scope: Scope): Promise<AutoscalerEvent> {
  const { metadata, spec } = scope.object;
  SCALE_FROM_ZERO.of(scope.view).markRead(keyOf(scope.self));
  try {
    const target = targetOf(scope);
    const names = autoscalersOfTarget(scope);
    const results =
      names.length > 1
        ? [
            {
              reason: 'AmbiguousSelector',
              message: `the target is controlled by multiple HPAs: ${names.join(', ')}`,
            },
          ]
        : await readMetrics(spec!, target, scope);
    return { type: 'metrics.read', generation: metadata.generation!, replicas: target.replicas, results };
  } catch (error) {
    return failed('FailedGetScale', "get the target's current scale", error);
  }
}

/** Does nothing if the target was scaled since it was measured. */
export async function rescale(change: Rescale, scope: Scope): Promise<AutoscalerEvent | undefined> {
  try {
    return await updateWithRetry({ maxAttempts: SCALE_ATTEMPTS, conflicts: ['CONFLICT'] }, async () => {
      const { id, paths, revision, replicas } = targetOf(scope);
      if (replicas !== change.from) return undefined;
      const patch = { type: 'object.patch', body: replicasPatch(paths, change.to) };
      await scope.ask(id, patch, { options: { resourceVersion: String(revision) } });
      return { type: 'target.scaled', ...change } as const;
    });
  } catch (error) {
    return failed('FailedUpdateScale', 'update the target scale', error);
  }
}
