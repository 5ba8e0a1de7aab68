// What an object has to have for itself alone, such as an address: claimed before the change that needs it is stored.
// Whoever creates the key of a claim has it, so that uniqueness needs nobody who coordinates. A claim whose change was
// never stored is no harm: it names its object, and is swept up when that does not come to have it.

import type { ActorId } from '../../../messaging/identity.ts';
import type { Admitted, Claiming } from '../registry/admission.ts';
import type { ActorDefinition } from '../registry/definition.ts';
import { type Decision, isVerb, type Loaded } from './decide.ts';
import type { Mail } from './mailbox.ts';

/** What the change that was decided on needs for the object alone; undefined when it needs nothing. */
export async function claimedFor(
  { id, definition }: { readonly id: ActorId; readonly definition: ActorDefinition },
  { event }: Mail,
  { record, remove }: Decision,
  loaded: Loaded | undefined,
  { bucket, view, world }: Pick<Claiming, 'bucket' | 'view' | 'world'>,
): Promise<Admitted | undefined> {
  if (!definition.claim || !record || remove || !isVerb(event)) return undefined;
  return definition.claim({
    id,
    before: loaded?.record.object,
    after: record.object,
    bucket,
    view,
    world,
  });
}
