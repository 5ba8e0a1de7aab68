// The hooks with which a kind fills in the spec of its own objects: from other objects, or by claiming a resource.

import type { ActorId } from '../../../messaging/identity.ts';
import type { Bucket, World } from '../../../messaging/ports.ts';
import type { Kind } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { findObject } from '../admission/objects.ts';
import type { AdmissionPlugin } from '../admission/plugin.ts';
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

/** The mutating plugin that a definition's `admission` stands for. */
export function pluginOf({ kind, plural }: Kind, admission: Admission): AdmissionPlugin {
  return {
    name: kind,
    kinds: [plural],
    operations: ['CREATE'],
    async mutate({ body, object }, host) {
      const fields = await admission.admit(body, {
        find: (id) => findObject(host, id),
        *all(plural) {
          for (const { record } of host.view.all(plural)) yield record.object;
        },
      });
      object.spec = Object.assign({}, object.spec, fields);
    },
  };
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
  /** Finds out what would be claimed, and writes nothing. */
  readonly dryRun?: boolean;
  readonly bucket: Bucket;
  readonly view: View;
  readonly world: World;
}

/**
 * Claims what the object needs and resolves to the fields of its spec that say so; undefined when it needs nothing.
 * Safe to repeat. Throws INVALID when it asks for what another has, INTERNAL when nothing is left. A claim
 * whose write is never committed names its object, and is freed later.
 */
export type Claim = (claiming: Claiming) => Promise<Admitted | undefined>;
