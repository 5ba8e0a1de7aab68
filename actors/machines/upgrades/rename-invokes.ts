// The record upgrade that says which `invoke` continues a former one.

import { TroupeError } from '../../../schemas/errors.ts';
import { checkDefinition, fields, text, tolerated } from '../../../schemas/options.ts';
import type { ActorRecord, RecordUpgrade, StoredChild, StoredSnapshot } from '../../runtime/index.ts';
import { ROOT } from '../record/stored-machine.ts';
import { invokeKey } from '../xstate/declarations.ts';
import { RENAMED } from './match-invokes.ts';

interface RenameInvokesOptions {
  /** Renames the invokes of the child machine with this name in `setup({ actors })`. */
  readonly actor?: string;
}

export const RENAME_INVOKES_OPTIONS = tolerated(fields<RenameInvokesOptions>({ actor: text }));

/**
 * `ids` has the new ID of an invoke by its former ID. It keeps its idempotency key, or is stopped if no invoke has the
 * new ID. `actor` names a child machine in `setup({ actors })`. Errors: `INVALID`.
 *
 * @example
 * upgrades: [renameInvokes({ '0.order.charging': 'charge' })]
 */
export function renameInvokes(
  ids: Readonly<Record<string, string>>,
  options: RenameInvokesOptions = {},
): RecordUpgrade {
  checkDefinition(RENAME_INVOKES_OPTIONS, options, 'renameInvokes');
  const { actor } = options;
  const up = new Map(Object.entries(ids));
  const down = new Map([...up].map(([from, to]) => [to, from]));
  if (down.size < up.size || ![...down.keys()].every((id) => typeof id === 'string' && id !== ''))
    throw new TroupeError('INVALID', 'renameInvokes: each invoke needs a new ID of its own');
  return {
    up: (record) => renamed(record, up, down, actor),
    down: (record) => renamed(record, down, up, actor),
  };
}

type Ids = ReadonlyMap<string, string>;

function renamed(record: ActorRecord, ids: Ids, inverse: Ids, src: string | undefined): ActorRecord {
  const { machine, release } = record.actor;
  if (!machine?.actors) return record;
  // Another invoke that has one of the new IDs gets a vacated one, so that the renaming can be undone.
  const vacated = (id: string): string => (inverse.has(id) ? vacated(inverse.get(id)!) : id);
  const newId = (id: string) => ids.get(id) ?? vacated(id);
  const isRenamed = (ref: number) => (ref === ROOT ? src === undefined : machine.actors![ref]?.src === src);
  const withIds = <T extends StoredSnapshot>(ref: number, stored: T): T => {
    if (!isRenamed(ref) || !stored.children) return stored;
    const children = Object.entries(stored.children).map(([id, child]) => [newId(id), child]);
    return { ...stored, children: Object.fromEntries(children) };
  };
  const childOf = (child: StoredChild): StoredChild =>
    isRenamed(child.parent)
      ? { ...child, id: newId(child.id), ...(ids.has(child.id) && { code: RENAMED }) }
      : child;
  const actors = Object.entries(machine.actors).map(([ref, child]) => [
    ref,
    withIds(Number(ref), childOf(child)),
  ]);
  const declared = release?.declared?.map((key) => {
    const ref = Number.parseFloat(key);
    const prefix = invokeKey(ref, '');
    return isRenamed(ref) && key.startsWith(prefix) ? invokeKey(ref, newId(key.slice(prefix.length))) : key;
  });
  return {
    ...record,
    actor: {
      ...record.actor,
      machine: { ...withIds(ROOT, machine), actors: Object.fromEntries(actors) },
      ...(declared && { release: { ...release!, declared } }),
    },
  };
}
