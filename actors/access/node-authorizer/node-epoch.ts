// The epoch of a node, which tells the agents that have used its name apart.

import { keyOf } from '../../../messaging/identity.ts';
import type { View } from '../../runtime/index.ts';

/** The node's epoch, which increases each time a computer registers with its name. Undefined if none has. */
export function nodeEpoch(view: View, node: string): number | undefined {
  const key = keyOf({ plural: 'nodes', namespace: '', name: node });
  const { epoch } = (view.get(key)?.record.actor.context ?? {}) as { epoch?: unknown };
  return typeof epoch === 'number' ? epoch : undefined;
}
