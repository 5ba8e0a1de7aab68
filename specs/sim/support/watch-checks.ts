// A client that keeps a cache from a watch, as an informer does, and the invariants of the events that it receives.
import { isDeepStrictEqual } from 'node:util';
import type { Client } from '../../../client/index.ts';
import { pathOf } from '../../../lab/engine/objects.ts';
import { always, eventually, type Invariant } from '../../../lab/index.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Invariants } from './invariants.ts';

export function watchChecks(
  client: Client,
  store: Invariants,
  plural: string,
  selector?: string,
): Invariant[] {
  const cache = new Map<string, number>();
  let problem: string | undefined;
  const applyEvent = (type: string, object: KubeObject) => {
    const [path, revision] = [pathOf(object), Number(object.metadata.resourceVersion)];
    const known = cache.get(path);
    const isStored = store.log.get(revision)?.record?.object.metadata.uid === object.metadata.uid;
    const isNext = type === 'DELETED' || (isStored && revision > (known ?? 0));
    if (!isNext || (type === 'ADDED') !== (known === undefined))
      problem ??= `${type} ${path}@${revision} after ${known}`;
    if (type === 'DELETED') cache.delete(path);
    else cache.set(path, revision);
  };
  const follow = async () => {
    while (!problem) {
      cache.clear();
      try {
        for await (const { type, object } of client.watch(plural, { labelSelector: selector })) {
          if (type !== 'BOOKMARK') applyEvent(type, object);
        }
        problem ??= 'the watch ended';
      } catch (error) {
        if (!hasCode(error, 'UNAVAILABLE')) problem ??= String(error);
      }
    }
  };
  void follow();
  const name = `a watch of ${plural}${selector ? ` with ${selector}` : ''}`;
  return [
    always(`${name} yields stored changes once and in order`, () => problem),
    eventually(`${name} catches up`, (cluster) => {
      const stored = cluster.list(plural, { selector });
      // A commit that changes only the actor's state produces no event, so revisions can differ.
      const stale = stored.find(
        (object) => !isDeepStrictEqual(store.log.get(cache.get(pathOf(object))!)?.record?.object, object),
      );
      if (stale) return `${pathOf(stale)} is cached at ${cache.get(pathOf(stale))}`;
      return (
        stored.length === cache.size || `${cache.size} objects are cached, but ${stored.length} are stored`
      );
    }),
  ];
}
