// The dead letters of awaited calls that a process has begun to store. A forced deletion drops an outbox while such a
// request can still arrive, so a confirmation cannot rely on the record to find them.

import type { Runtime } from '../../runtime/index.ts';

type Store = () => Promise<void>;

/** How long a request that has had no answer may still arrive. */
const LATE_MS = 60_000;

const byHost = new WeakMap<Runtime, Map<string, Store>>();

/** Runs `attempt`, which may call `store`. `id` is that of the failure. */
export async function whileStoring<T>(
  host: Runtime,
  id: string,
  store: Store,
  attempt: () => Promise<T>,
): Promise<T> {
  const all = byHost.get(host) ?? new Map<string, Store>();
  byHost.set(host, all.set(id, store));
  const forget = () => void (all.get(id) === store && all.delete(id));
  try {
    const result = await attempt();
    forget();
    return result;
  } catch (error) {
    void host.world.clock.sleep(LATE_MS, host.stopped).then(forget);
    throw error;
  }
}

/** Stores the dead letter if it is under way, so that its request ID stops every other copy. */
export async function finishStoring(host: Runtime, id: string): Promise<void> {
  await byHost.get(host)?.get(id)?.();
}
