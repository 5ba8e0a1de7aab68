// The inputs of a write verb besides its request.
import type { ActorId } from '../../../messaging/identity.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { ActorState } from '../../runtime/index.ts';
import type { ActorDefinition } from '../definition/definition.ts';

/** Where the verbs of a user's kind differ from Kubernetes. */
export interface VerbRules {
  /** A deletion has a grace period even if the schema declares none. */
  readonly hasGracePeriod: boolean;
  /** A deletion raises the generation. */
  readonly countsDeletion: boolean;
  /** A JSON patch can store `null` in a custom resource. */
  readonly keepsNull: boolean;
}

export const KUBERNETES_VERB_RULES: VerbRules = {
  hasGracePeriod: false,
  countsDeletion: true,
  keepsNull: true,
};
export const USER_VERB_RULES: VerbRules = { hasGracePeriod: true, countsDeletion: false, keepsNull: false };

export interface VerbContext {
  readonly rules: VerbRules;
  readonly id: ActorId;
  readonly definition: ActorDefinition;
  /** The stored object and its revision; undefined when there is none. */
  readonly current:
    | { readonly object: KubeObject; readonly revision: number; readonly actor?: ActorState }
    | undefined;
  /** RFC 3339 with seconds, as Kubernetes writes times. */
  readonly now: string;
  /** Epoch milliseconds of `now`. */
  readonly nowMs: number;
  readonly uid: string;
}
