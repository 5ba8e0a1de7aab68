// The write verbs of the API and their request type.
import type { PatchType } from '../../../schemas/patch/apply-patch.ts';

/** Every actor accepts these verbs. The kernel turns them into `object.created`, `.changed` and `.deleted`. */
export const VERBS = ['create', 'apply', 'replace', 'patch', 'delete'] as const;
export type Verb = (typeof VERBS)[number];

export interface VerbRequest {
  readonly verb: Verb;
  readonly body: unknown;
  readonly options: {
    readonly fieldValidation?: 'Strict' | 'Warn' | 'Ignore';
    readonly dryRun?: boolean;
    readonly resourceVersion?: string;
    /** With `status`, a patch applies only to the object's status. */
    readonly subresource?: string;
    /** The format of a patch. Default `merge`. */
    readonly patchType?: PatchType;
    /** Makes `apply` a server-side apply, which tracks field ownership. */
    readonly serverSide?: boolean;
    /** The name of the field manager. `force` takes over fields that other managers own. */
    readonly fieldManager?: string;
    readonly force?: boolean;
  };
}
