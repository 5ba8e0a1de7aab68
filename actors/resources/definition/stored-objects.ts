// The objects in records: their types by plural name, and the form in which the API returns them.
import type { Kinds, PlainKinds } from '../../../schemas/kind-types.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { ActorRecord } from '../../runtime/index.ts';

declare module '../../runtime/store/record/record.ts' {
  interface ObjectTypes extends Kinds, PlainKinds {}
}

/** The stored object as the API returns it. */
export function presentRecord(record: ActorRecord, revision: number): KubeObject {
  return withResourceVersion(record.object, record.actor.objectRevision ?? revision);
}

/** The object with a resourceVersion. */
export function withResourceVersion(object: KubeObject, revision: number): KubeObject {
  return { ...object, metadata: { ...object.metadata, resourceVersion: String(revision) } };
}
