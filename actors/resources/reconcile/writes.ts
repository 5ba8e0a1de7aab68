// The kernel's `writeObjects` effect: brings the objects that an actor manages up to date. The actor does not
// reconcile again until the view shows the writes, and it repeats them for as long as they are still needed.
import { idOfKey, keyOf } from '../../../messaging/identity.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { KubeObject, ObjectMeta } from '../../../schemas/object.ts';
import type { EffectScope } from '../../machines/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';

export const WRITE_OBJECTS = 'writeObjects';

/** Creates come first, so a replacement exists before the object that it replaces is deleted. */
const ORDER = ['object.create', 'object.apply', 'object.replace', 'object.patch', 'object.delete'] as const;
const BATCH = 50;

export interface Write {
  readonly key: string;
  readonly type: (typeof ORDER)[number];
  readonly body: unknown;
  readonly options?: Readonly<Record<string, unknown>>;
}

/** The objects that the actor manages differ from their desired state. */
export interface DependentsOutdated {
  readonly type: 'dependents.outdated';
  readonly writes: readonly Write[];
}

export function outdated(writes: readonly Write[]): DependentsOutdated | undefined {
  return writes.length > 0 ? { type: 'dependents.outdated', writes } : undefined;
}

export function createObject({ plural }: Kind, body: KubeObject): Write {
  const { namespace = '', name } = body.metadata;
  return { key: keyOf({ plural, namespace, name }), type: 'object.create', body };
}

export function deleteObject({ key, record }: ViewEntry): Write {
  return { key, type: 'object.delete', body: { preconditions: { uid: record.object.metadata.uid } } };
}

/** Applies at the observed revision only: a merge patch replaces whole lists, and would undo a concurrent change. */
export function patchMetadata(
  { key, revision }: ViewEntry,
  metadata: { [Field in keyof ObjectMeta]?: ObjectMeta[Field] | null },
): Write {
  return { key, type: 'object.patch', body: { metadata }, options: { resourceVersion: String(revision) } };
}

export async function writeObjects(
  { writes }: Pick<DependentsOutdated, 'writes'>,
  scope: EffectScope,
): Promise<undefined> {
  const errors: unknown[] = [];
  let revision = 0;
  const send = async ({ key, type, body, options }: Write) => {
    const { metadata } = (await scope.ask(idOfKey(key), { type, body }, { options })) as KubeObject;
    revision = Math.max(revision, Number(metadata.resourceVersion ?? 0));
  };
  for (const type of ORDER) {
    const sameType = writes.filter((write) => write.type === type);
    for (let from = 0; from < sameType.length && errors.length === 0; from += BATCH) {
      await Promise.all(
        sameType.slice(from, from + BATCH).map((write) => send(write).catch((error) => errors.push(error))),
      );
    }
  }
  await scope.view.reach(revision);
  // These three errors mean that the view was stale.
  const fault = errors.find((error) => !hasCode(error, 'CONFLICT', 'NOT_FOUND', 'ALREADY_EXISTS'));
  if (fault) throw fault;
}
