// Whether the namespace of a workload is on its way out: nothing new is made there.
import { keyOf } from '../../messaging/identity.ts';
import type { EffectScope } from '../kernel/registry/definition.ts';

/** What would be made there would only have to end. */
export function isNamespaceEnding({ view, self }: Pick<EffectScope, 'view' | 'self'>): boolean {
  const key = keyOf({ plural: 'namespaces', namespace: '', name: self.namespace });
  return view.get(key)?.record.object.metadata.deletionTimestamp !== undefined;
}
