// Publishes the definitions of a replica's kinds, after their check.
//
// Releases take turns. A definition is stored by compare-and-set on the one that the check has read, so of two releases
// that start together, one is checked again, against the other. From before that write, a replica counts as running.

import { keyOf } from '../../messaging/identity.ts';
import { exponential, retry } from '../../messaging/retry.ts';
import { isUnanswered } from '../../messaging/start-up.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { definitionKind, HOSTED } from '../../schemas/custom/definition.ts';
import { latestFirst, releasesOf } from '../../schemas/custom/releases.ts';
import { UPGRADE_PROGRESS } from '../../schemas/custom/upgrade.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { sameJson } from '../../schemas/json.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { type DurableKind, type Host, type HostOptions, KERNEL_LIMITS } from '../resources/index.ts';
import { Router, type View } from '../runtime/index.ts';
import { allFinished, answerPingsOf } from './kind-lifecycle.ts';

interface Publisher extends Pick<HostOptions, 'world' | 'cluster'>, Partial<Pick<Host, 'mail'>> {
  readonly view: View;
  readonly definitions: readonly DurableKind[];
  readonly shards: number;
}

/** No stored object has this resourceVersion, so a write with it can only create one. */
const ABSENT = '0';

/** Another release has been published since the check began. */
class Overtaken extends TroupeError {
  constructor(why = 'other releases keep starting') {
    super('UNAVAILABLE', `cannot publish this release: ${why}`);
  }
}

/**
 * `check` resolves to the definitions to publish. The replica then counts as running until the returned function is
 * called. Errors: those of `check`, and `UNAVAILABLE`.
 */
export function publishChecked(
  check: () => Promise<readonly KubeObject[]>,
  publisher: Publisher,
): Promise<() => void> {
  const { world, view } = publisher;
  const policy = { clock: world.clock, delayMs: exponential(20, 1_000) };
  // A check can take longer than a request, so the turns are counted, and not timed.
  const turns = { ...policy, maxAttempts: 30, retryIf: (error: unknown) => error instanceof Overtaken };
  const answers = {
    ...policy,
    withinMs: KERNEL_LIMITS.requestTimeoutMs,
    retryIf: (error: unknown) => !(error instanceof Overtaken) && isUnanswered(error),
  };
  const names = publisher.definitions.map(({ crd }) => crd!.metadata.name);
  const attempt = async () => {
    const read = new Map(names.map((name) => [name, storedDefinition(view, name).basis]));
    const crds = await check().catch(async (error: unknown) => {
      if (!hasCode(error, 'INVALID')) throw error;
      // The replica that the check has seen running may be one of this release.
      await view.freshness.confirm();
      throw names.every((name) => sameJson(read.get(name), storedDefinition(view, name).basis))
        ? error
        : new Overtaken();
    });
    return publishAll(crds, read, publisher);
  };
  return retry(turns, undefined, () => retry(answers, undefined, attempt));
}

/** `basis` has all that a check depends on. The progress of an upgrade changes too often to be a part of it. */
function storedDefinition(view: View, name: string) {
  const entry = view.get(keyOf({ plural: definitionKind.plural, namespace: '', name }));
  const { [UPGRADE_PROGRESS]: _progress, ...basis } = entry?.record.object.metadata.annotations ?? {};
  return { object: entry?.record.object, basis, resourceVersion: entry ? String(entry.revision) : ABSENT };
}

function replacesRelease(crd: KubeObject, stored: KubeObject | undefined): boolean {
  const latestOf = (one: KubeObject) => latestFirst(releasesOf(one))[0]?.id;
  return stored !== undefined && latestOf(stored) !== latestOf(crd);
}

async function publishAll(
  crds: readonly KubeObject[],
  read: ReadonlyMap<string, unknown>,
  publisher: Publisher,
): Promise<() => void> {
  const { world, view } = publisher;
  const publishOne = async (crd: KubeObject) => {
    const { basis, resourceVersion } = storedDefinition(view, crd.metadata.name);
    if (!sameJson(basis, read.get(crd.metadata.name))) throw new Overtaken();
    await publish({ ...crd, metadata: { ...crd.metadata, resourceVersion } }, publisher);
  };
  const replacing = crds.filter((crd) =>
    replacesRelease(crd, storedDefinition(view, crd.metadata.name).object),
  );
  replacing.sort((left, right) => (left.metadata.name < right.metadata.name ? -1 : 1));
  const inTurn = async () => {
    // Other replicas must be able to ping this one before they can read its release.
    await world.bus.flush();
    // In one order, so that two releases cannot each win some of the kinds.
    for (const crd of replacing) await publishOne(crd);
    await allFinished(crds.filter((crd) => !replacing.includes(crd)).map(publishOne));
  };
  const published = Promise.resolve().then(inTurn);
  // A check that gets an answer can then also read the release that has answered.
  const stopAnswering = answerPingsOf(publisher, published);
  try {
    await published;
    return stopAnswering;
  } catch (error) {
    stopAnswering();
    throw error;
  }
}

/** Stores the kind as a CustomResourceDefinition, from which every host and gateway serves it. */
async function publish(body: KubeObject, { world, cluster, mail, shards }: Publisher): Promise<void> {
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
    if (hasCode(cause, 'CONFLICT', 'ALREADY_EXISTS')) throw new Overtaken(cause.message);
    const causes = hasCode(cause, 'INVALID') ? cause.details.causes : [];
    if (!causes?.some(({ field }) => field === `metadata.annotations[${HOSTED}]`)) throw cause;
    const text = `the CustomResourceDefinition ${id.name} exists and does not come from defineKind`;
    throw new TroupeError('CONFLICT', `${text}: delete it, or choose another group or plural`, { cause });
  }
}
