// The inputs of a write verb besides its request.
import type { ActorId } from '../../../messaging/identity.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { ActorState } from '../../runtime/index.ts';
import type { ActorDefinition } from '../definition/definition.ts';

export interface VerbContext {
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
