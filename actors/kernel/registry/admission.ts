// What other objects say about one that is about to be made: fields that its kind fills in by them, before it
// is stored for the first time. Asked where the actor is, so that it holds for every way in which an object
// comes to be.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Bucket, World } from '../../../messaging/ports.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Mail } from '../activation/mailbox.ts';
import { decodeRecord } from '../store/record.ts';
import type { View } from '../store/view.ts';

/** Other objects, for reading. */
export interface Others {
  /** As this process sees it, or else as it is stored: it may have been made a moment ago. */
  find(id: ActorId): Promise<KubeObject | undefined>;
  /** All of a kind that this process sees. */
  all(plural: string): Iterable<KubeObject>;
}

/** Fields of the spec; throws FORBIDDEN. The body is as it was sent: nothing of it is sure to have the right type. */
export type Admit = (body: unknown, others: Others) => Promise<Admitted>;

export type Admitted = Readonly<Record<string, unknown>>;

export interface Admission {
  readonly admit: Admit;
  /** The fields that it sets, which stay as they were when a change leaves them out. */
  readonly fields: readonly string[];
}

/** The fields for the object that this message makes; undefined when there is nothing to ask. */
export async function admissionOf(
  { admission }: { readonly admission?: Admission },
  { event }: Mail,
  { view, bucket }: { readonly view: View; readonly bucket: Bucket },
): Promise<Admitted | undefined> {
  if (!admission || (event.type !== 'object.create' && event.type !== 'object.apply')) return undefined;
  return admission.admit(event.body, {
    async find(id) {
      const key = keyOf(id);
      const seen = view.get(key);
      if (seen) return seen.record.object;
      const entry = await bucket.get(key);
      return entry?.operation === 'put' ? decodeRecord(entry.value, key).object : undefined;
    },
    *all(plural) {
      for (const { record } of view.all(plural)) yield record.object;
    },
  });
}

/** A change that leaves out what was filled in keeps it. */
export function keepAdmitted(
  admission: Admission | undefined,
  before: KubeObject,
  after: KubeObject,
): KubeObject {
  if (!admission || typeof after.spec !== 'object' || after.spec === null) return after;
  const [was, is] = [before.spec ?? {}, after.spec] as Record<string, unknown>[];
  const missing = admission.fields.filter((field) => is![field] === undefined && was![field] !== undefined);
  if (missing.length === 0) return after;
  return { ...after, spec: { ...is, ...Object.fromEntries(missing.map((field) => [field, was![field]])) } };
}

export interface Claiming {
  readonly id: ActorId;
  /** As it is stored; undefined when it is about to be made. */
  readonly before: KubeObject | undefined;
  /** As the change makes it: checked, with its uid. */
  readonly after: KubeObject;
  readonly bucket: Bucket;
  readonly view: View;
  readonly world: World;
}

/**
 * Claims what the object needs and resolves to the fields of its spec that say so; undefined when it needs nothing.
 * Safe to repeat. Throws INVALID when it asks for what another has, INTERNAL when nothing is left.
 */
export type Claim = (claiming: Claiming) => Promise<Admitted | undefined>;
