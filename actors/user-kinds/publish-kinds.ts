// Publishes the definitions of a replica's kinds, after their check.
import { exponential, retry } from '../../messaging/retry.ts';
import { isUnanswered } from '../../messaging/start-up.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { definitionKind, HOSTED } from '../../schemas/custom/definition.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { type Host, type HostOptions, KERNEL_LIMITS } from '../resources/index.ts';
import { Router } from '../runtime/index.ts';
import { allFinished } from './kind-lifecycle.ts';

type Publisher = Pick<HostOptions, 'world' | 'cluster'> & Partial<Pick<Host, 'mail'>>;

/** While the definitions have no host, another release can start. So each attempt has its own check. */
export function publishChecked(
  check: () => Promise<readonly KubeObject[]>,
  publisher: Publisher,
  shards: number,
): Promise<void> {
  const policy = {
    clock: publisher.world.clock,
    delayMs: exponential(20, 1_000),
    withinMs: KERNEL_LIMITS.requestTimeoutMs,
    retryIf: isUnanswered,
  };
  return retry(policy, undefined, async () => {
    await allFinished((await check()).map((crd) => publish(crd, publisher, shards)));
  });
}

/** Stores the kind as a CustomResourceDefinition, from which every host and gateway serves it. */
async function publish(body: KubeObject, { world, cluster, mail }: Publisher, shards: number): Promise<void> {
  const limits = { ...KERNEL_LIMITS, shards };
  const router = new Router({
    ...world,
    mail,
    subjects: subjectsOf(cluster),
    limits,
    newId: () => world.random.uuid(),
  });
  const id = { plural: definitionKind.plural, namespace: '', name: body.metadata.name };
  const onNoResponders = () =>
    Promise.reject(new TroupeError('UNAVAILABLE', `cannot define ${id.name}: no host responds`));
  try {
    await router.ask(id, { type: 'object.apply', body }, { from: 'host', onNoResponders });
  } catch (cause) {
    const causes = hasCode(cause, 'INVALID') ? cause.details.causes : [];
    if (!causes?.some(({ field }) => field === `metadata.annotations[${HOSTED}]`)) throw cause;
    const text = `the CustomResourceDefinition ${id.name} exists and does not come from defineKind`;
    throw new TroupeError('CONFLICT', `${text}: delete it, or choose another group or plural`, { cause });
  }
}
