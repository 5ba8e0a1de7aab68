// A write verb of the API. Admission turns it into `object.created`, `.changed` or `.deleted` for the machine.
import type { PatchType } from '../../../schemas/patch/apply-patch.ts';
import type { Verb } from '../../runtime/index.ts';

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
