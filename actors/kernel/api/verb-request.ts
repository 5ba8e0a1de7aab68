// The write verbs of the API, and a request for one.
import type { PatchType } from '../../../schemas/patch/patched.ts';

/** Events that every actor understands; the kernel turns them into `object.created`, `.changed`, `.deleted`. */
export const VERBS = ['create', 'apply', 'replace', 'patch', 'delete'] as const;
export type Verb = (typeof VERBS)[number];

export interface VerbRequest {
  readonly verb: Verb;
  readonly body: unknown;
  readonly options: {
    readonly fieldValidation?: 'Strict' | 'Warn' | 'Ignore';
    readonly dryRun?: boolean;
    readonly resourceVersion?: string;
    /** `status`: a patch is for the object's status alone. */
    readonly subresource?: string;
    /** The format of a patch. Default `merge`. */
    readonly patchType?: PatchType;
    /** `apply` as one of several who each own fields. */
    readonly serverSide?: boolean;
    /** Who changes the object, and whether he takes over what others own. */
    readonly fieldManager?: string;
    readonly force?: boolean;
  };
}
