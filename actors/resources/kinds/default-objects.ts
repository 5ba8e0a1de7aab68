// A `beforeRequest` hook that creates a kind's missing default objects. A cluster that never uses the kind stores none.
import { keyOf } from '../../../messaging/identity.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { VerbHost } from '../definition/definition.ts';

export function defaultObjects(plural: string, objects: readonly KubeObject[]) {
  const creating = new WeakMap<VerbHost, Promise<unknown>>();
  return async (host: VerbHost): Promise<void> => {
    let done = creating.get(host);
    if (!done) {
      done = Promise.all(objects.map((body) => createIfMissing(host, plural, body))).finally(() =>
        creating.delete(host),
      );
      creating.set(host, done);
    }
    await done;
  };
}

async function createIfMissing(host: VerbHost, plural: string, body: KubeObject): Promise<void> {
  const { view, router, bucket, world } = host;
  const id = { plural, namespace: body.metadata.namespace ?? '', name: body.metadata.name };
  if (view.get(keyOf(id))) return;
  try {
    const { value } = await router.ask(id, { type: 'object.create', body }, { from: 'host' });
    await view.reach(Number((value as KubeObject).metadata.resourceVersion));
  } catch (error) {
    if (hasCode(error, 'ALREADY_EXISTS')) return view.reach(await bucket.lastRevision());
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'UNSURE', 'TOO_MANY_REQUESTS')) throw error;
    // A webhook that rejects a default object must not block the whole kind.
    world.trace.log('error', 'failed to store a default object', { key: keyOf(id), message: String(error) });
  }
}
