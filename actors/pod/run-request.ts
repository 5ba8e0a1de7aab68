// Builds the `run` request that a Pod actor sends to its node.

import { keyOf } from '../../messaging/identity.ts';
import { declaredActorGrant } from '../../schemas/access/actor-grant.ts';
import { declaredGrant, ISOLATED_ANNOTATION, isExempt } from '../../schemas/access/nats-grant.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { hasSubscribedGate } from '../../schemas/pod/subscribed-gate.ts';
import { HAS_NATS_IDENTITY } from '../../schemas/protocols/nats-identity.ts';
import { DEFAULT_ACCOUNT } from '../../schemas/service-account.ts';
import { serviceAccountNameOf, splitAutomount } from '../access/service-account/automount.ts';
import type { EffectScope } from '../machines/index.ts';
import { originOf } from './kept-logs.ts';

/** The token volume is a separate field, which simulated nodes skip. */
export function runRequestBody(scope: EffectScope<Pod>): object {
  const { fence } = scope;
  const object = withNatsIdentity(withHandler(scope), scope);
  const split = splitAutomount(object.spec!);
  const origin = originOf(object, scope.view);
  if (!split) return { pod: object, fence, origin };
  return { pod: Object.assign({}, object, { spec: split.spec }), fence, origin, automount: split.automount };
}

export function accountOf(
  { metadata, spec }: Pod,
  view: Pick<EffectScope<Pod>['view'], 'get'>,
): KubeObject | undefined {
  const { namespace = 'default' } = metadata;
  return view.get(keyOf({ plural: 'serviceaccounts', namespace, name: serviceAccountNameOf(spec) }))?.record
    .object;
}

export function declaresIdentity(account: KubeObject | undefined): boolean {
  return Boolean(declaredGrant(account) ?? declaredActorGrant(account?.metadata.annotations));
}

/** Marks the agent's copy of a pod whose ServiceAccount may declare a NATS identity. */
function withNatsIdentity(pod: Pod, { view }: EffectScope<Pod>): Pod {
  const account = accountOf(pod, view);
  if (account ? !declaresIdentity(account) : serviceAccountNameOf(pod.spec) === DEFAULT_ACCOUNT) return pod;
  const annotations: Record<string, string> = {
    ...pod.metadata.annotations,
    [HAS_NATS_IDENTITY]: account ? 'true' : 'unknown',
  };
  // A simulated node gets no credential that would tell it.
  if (hasSubscribedGate(pod) && isExempt(account?.metadata.annotations))
    annotations[ISOLATED_ANNOTATION] = 'false';
  return { ...pod, metadata: { ...pod.metadata, annotations } };
}

/** Agents pass `runtimeClassName` to the runtime as its handler, so they get the handler of the class in that field. */
function withHandler({ object, view }: EffectScope<Pod>): Pod {
  const name = object.spec!.runtimeClassName;
  const found = name ? view.get(keyOf({ plural: 'runtimeclasses', namespace: '', name })) : undefined;
  return found
    ? { ...object, spec: { ...object.spec!, runtimeClassName: found.record.object.handler } }
    : object;
}

/**
 * Records an Event for a missing ServiceAccount, since users do not see the API warning when a controller creates the
 * pod.
 */
export function warnMissingAccount(scope: EffectScope<Pod>): void {
  const name = serviceAccountNameOf(scope.object.spec!);
  const { namespace } = scope.self;
  if (name === DEFAULT_ACCOUNT || scope.view.get(keyOf({ plural: 'serviceaccounts', namespace, name })))
    return;
  const message = `serviceaccount "${name}" not found: the pod has no API token until it exists`;
  scope.recordEvent({ type: 'Warning', reason: 'ServiceAccountNotFound', message });
}
