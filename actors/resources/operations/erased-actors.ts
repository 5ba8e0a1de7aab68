// Drops what a process remembers of an actor when another one has erased it. Views find the tombstone themselves.

import { idOfKey } from '../../../messaging/identity.ts';
import { parseErased } from '../../../messaging/subjects.ts';
import type { Runtime } from '../../runtime/index.ts';

/** Serves until the host stops. `onErased` drops what the caller holds. */
export function forgetErasedActors(host: Runtime, onErased: (key: string) => void): void {
  const { world, subjects, catalog, view, shardGroup, stopped } = host;
  const notices = world.bus.subscribe(subjects.erasures(shardGroup ?? '*'), ({ subject, data }) => {
    const key = parseErased(subject);
    const erasedAt = Number(Buffer.from(data).toString());
    onErased(key);
    host.messageLog?.forget(key);
    if (!shardGroup) return;
    view.recent.forget(key, erasedAt);
    const activation = catalog.find(key);
    // It can hold replies that its next commit would store.
    if (!activation || !(activation.cache.revision <= erasedAt)) return;
    catalog.deactivate(activation);
    void host.unseenWrites.check(idOfKey(key));
  });
  stopped.addEventListener('abort', () => notices.unsubscribe());
}
