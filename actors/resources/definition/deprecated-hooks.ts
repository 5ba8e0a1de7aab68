// COMPAT(0.2.0): the former write hooks of a definition. convert-hooks.ts converts them.

import type { ActorId } from '../../../messaging/identity.ts';
import type { KubeObject, UntypedObject } from '../../../schemas/object.ts';
import type { ObjectIn } from '../../runtime/index.ts';
import type { Admission, AdmissionHost } from './admission.ts';

type SpecFields = Readonly<Record<string, unknown>>;

interface ObjectReader {
  find<Plural extends string>(id: ActorId<Plural>): Promise<ObjectIn<Plural> | undefined>;
  all<Plural extends string>(plural: Plural): Iterable<ObjectIn<Plural>>;
}

interface AllocationRequest<Own> extends Pick<AdmissionHost, 'bucket' | 'view' | 'world'> {
  readonly id: ActorId;
  readonly before: Own | undefined;
  readonly after: Own;
  readonly dryRun?: boolean;
}

/** @deprecated Use `admission: { mutate }`. */
export interface DeprecatedAdmission {
  readonly admit: (body: unknown, others: ObjectReader) => Promise<SpecFields>;
  readonly fields: readonly string[];
}

/** @deprecated Use an object of `{ update, validate }`. */
// Untyped: programs of that release read any field of the objects.
export type DeprecatedSubresources = ReadonlyMap<string, DeprecatedSubresource<UntypedObject>>;

interface DeprecatedSubresource<Own> {
  // biome-ignore lint/suspicious/noExplicitAny: programs of that release read any field of the body.
  readonly update: (before: Own, body: any) => Own;
  readonly checkUpdate: (before: Own, after: Own) => void;
}

export interface DeprecatedWriteHooks<Own> {
  /** @deprecated Use `admission.mutate`. */
  readonly carry?: (before: Own, wanted: KubeObject) => KubeObject;
  /** @deprecated Use `admission.reserve`. */
  readonly claim?: (request: AllocationRequest<Own>) => Promise<SpecFields | undefined>;
  /** @deprecated Use `admission.validate`. */
  readonly checkUpdate?: (before: Own, after: Own) => void;
  /** @deprecated Use `admission.validate`, where `request.subresource` is `status`. */
  readonly checkStatus?: (before: Own, after: Own, context?: Record<string, unknown>) => void;
  /** @deprecated Use `admission.validate`. */
  readonly checkLimits?: (
    before: Own | undefined,
    after: Own,
    host: Pick<AdmissionHost, 'limits' | 'view'>,
  ) => void;
  /** @deprecated Use `admission.validate` with `operations: ['DELETE']`. */
  readonly checkDelete?: (object: Own) => void;
  /** @deprecated List them in `admission`, with `kinds: '*'` for all kinds. */
  readonly plugins?: readonly Admission[];
}
