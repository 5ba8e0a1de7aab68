// Reconciliation shared by the four storage kinds. Each computes its next event from its host's storage table.

import type { AnyEventObject } from 'xstate';
import { keyOf } from '../../messaging/identity.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { type ActorDefinition, type MappedWatch, type ObjectName, summarize } from '../resources/index.ts';
import type { View, ViewEntry } from '../runtime/index.ts';
import { podClaimsOf } from './pod-claims.ts';
import { type StorageTable, storageTableOf, toStorageNode } from './table.ts';

/** An event that the machine did not act on is observed again after this time. */
const RETRY_MS = 1_000;

export function reconcileBy(
  next: (key: string, table: StorageTable, view: View) => AnyEventObject | undefined,
): Pick<ActorDefinition, 'needsReconcile' | 'observe'> {
  return {
    needsReconcile: ({ key }, view) => next(key, storageTableOf(view), view) !== undefined,
    observe({ self, view, revision, requeueIn }) {
      const key = keyOf(self);
      requeueIn(RETRY_MS);
      // The table follows the view, so it must show the record that the machine decides on.
      return view.get(key)?.revision === revision ? next(key, storageTableOf(view), view) : undefined;
    },
  };
}

/** A watch whose actors are looked up in the storage table. */
export function tableWatch<T>(
  kind: Kind,
  actors: (object: T, table: StorageTable, key: string) => Iterable<ObjectName>,
  summary?: MappedWatch['summary'],
): MappedWatch {
  return {
    kind,
    summary,
    actors: (object, { view, entry }) => actors(object, storageTableOf(view), entry.key),
  };
}

export const nodeSummary = summarize(({ record }) => {
  const node = toStorageNode(record);
  return { ...node, provisioners: [...node.provisioners].sort() };
});

/** Changes with every revision of a pod that uses claims, and is constant for other pods. */
export const podSummary = summarize(({ record, revision }: ViewEntry<Pod>) =>
  podClaimsOf(record.object).length > 0 ? revision : 0,
);
