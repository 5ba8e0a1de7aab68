// A read model in the memory of each host, for inputs that are not one stored object: heartbeats, the order of
// unschedulable pods, the graph of owners. It names the actors that have to reconcile, and their `observe` reads it.

import type { View } from '../../runtime/index.ts';
import type { Notify, SourceHost, SourceWatch } from '../definition/watch.ts';

export interface ReadModel<T> extends SourceWatch {
  /** The model of the host with this view. */
  of(view: View): T;
}

/** Add the result to the `watches` of one kind. The model lives as long as a host runs that kind. */
export function readModel<T extends { stop(): void }>(
  create: (host: SourceHost, notify: Notify) => T,
): ReadModel<T> {
  const models = new WeakMap<View, T>();
  return {
    of: (view) => models.get(view)!,
    source(host, notify) {
      const model = create(host, notify);
      models.set(host.view, model);
      return () => model.stop();
    },
  };
}
