// Shows a record of another release as its upgrade would store it. A host can do that for the kinds that run in its
// own process, as in a replica of `serve`. It stores nothing.

import { releasesOf } from '../../../schemas/custom/releases.ts';
import { STUCK } from '../../../schemas/custom/stuck.ts';
import { type DurableDefinition, upgradeStep } from '../../machines/index.ts';
import {
  type ActorRecord,
  encodeRecord,
  inNewestVersion,
  type Runtime,
  type View,
  ViewEntry,
} from '../../runtime/index.ts';
import { storedDefinition } from './actor-upgrade.ts';

/** Returns the same record if it needs no upgrade, or if that fails. */
export type Show = (record: ActorRecord) => ActorRecord;

const KERNEL_CONDITIONS = [STUCK, 'Paused', 'Quarantined'];

/** By plural. The hosts of one process share their view. */
const localKinds = new WeakMap<View, Map<string, DurableDefinition>>();

export function addLocalKind({ view, stopped }: Runtime, definition: DurableDefinition): void {
  const { plural } = definition.kind;
  const kinds = localKinds.get(view) ?? new Map<string, DurableDefinition>();
  localKinds.set(view, kinds.set(plural, definition));
  stopped.addEventListener('abort', () => kinds.get(plural) === definition && kinds.delete(plural));
}

export function localKind(view: View, plural: string): DurableDefinition | undefined {
  return localKinds.get(view)?.get(plural);
}

export function showing(
  { view, world }: Pick<Runtime, 'view' | 'world'>,
  definition: DurableDefinition,
  onFailure: () => void,
): Show {
  const digest = definition.release();
  return (stored) => {
    if (stored.actor.release?.digest === digest) return stored;
    try {
      const record = inNewestVersion(stored, definition, '');
      const releases = releasesOf(storedDefinition(view, definition.kind.plural));
      const step = upgradeStep(record, definition, world.clock.now(), releases);
      const status = definition.status?.({ ...step, object: record.object });
      return {
        object: { ...record.object, status: withStoredParts(status ?? {}, stored) },
        actor: { ...stored.actor, value: step.value, release: { digest } },
      };
    } catch {
      onFailure();
      return stored;
    }
  };
}

/** Adds what the kind does not compute: the fields of clients, and the conditions of the kernel. */
export function withStoredParts(status: Record<string, unknown>, { object, actor }: ActorRecord) {
  const listed = (conditions: unknown) => (Array.isArray(conditions) ? conditions : []);
  const kept = [
    ...listed(actor.clientStatus?.conditions),
    ...listed(object.status?.conditions).filter((one) => KERNEL_CONDITIONS.includes(one?.type)),
  ];
  const conditions = kept.length > 0 && { conditions: [...listed(status.conditions), ...kept] };
  return { ...actor.clientStatus, ...status, ...conditions };
}

export function shownEntry<Entry extends ViewEntry | undefined>(entry: Entry, show: Show | undefined): Entry {
  if (!entry || !show) return entry;
  const record = show(entry.record);
  if (record === entry.record) return entry;
  const { key, revision, createdAt, copiedTo } = entry;
  return new ViewEntry({
    key,
    revision,
    createdAt,
    copiedTo,
    operation: 'put',
    value: encodeRecord(record),
  }) as Entry;
}
