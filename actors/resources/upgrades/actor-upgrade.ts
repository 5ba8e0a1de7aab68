// Asks the owner of one actor to upgrade it. Any message would do that, so this one changes nothing else.

import { type ActorId, fromToken, keyOf } from '../../../messaging/identity.ts';
import { definitionKind } from '../../../schemas/custom/definition.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { noChange, RECONCILE, storing, withFields } from '../../machines/index.ts';
import {
  type ActorHandle,
  type ActorMessage,
  type Decision,
  type Runtime,
  UPGRADE,
  type View,
} from '../../runtime/index.ts';

const CAUSE = 'upgrade';
const OWNER_MS = 2_000;

export function definitionId(plural: string): ActorId {
  return { plural: definitionKind.plural, namespace: '', name: fromToken(plural) };
}

export function storedDefinition(view: View, plural: string): KubeObject | undefined {
  return view.get(keyOf(definitionId(plural)))?.record.object;
}

/** With `mustStore`, the owner also stores an upgraded record again, in the newest version. Errors: the router's. */
export async function askToUpgrade(
  { router, name }: Pick<Runtime, 'router' | 'name'>,
  id: ActorId,
  { mustStore, onNoResponders }: { mustStore?: boolean; onNoResponders?: () => Promise<void> },
): Promise<void> {
  const sender = { from: `host/${name}`, withinMs: OWNER_MS, callerRetries: true, onNoResponders };
  await router.ask(id, { type: RECONCILE, cause: CAUSE, mustStore }, sender);
}

export function asksToUpgrade({ event }: ActorMessage): boolean {
  return event.type === RECONCILE && event.cause === CAUSE;
}

/** For a message with `mustStore`. No step is taken, so no effect runs again. */
export function decideRewrite(message: ActorMessage, actor: ActorHandle): Decision {
  if (!actor.current) return noChange();
  const record = withFields(actor.current.record, { event: { id: message.id, type: UPGRADE } });
  return storing(actor.versioned(record));
}
