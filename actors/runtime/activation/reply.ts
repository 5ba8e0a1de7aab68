// The reply to a message that was decided.

import type { Decision, LoadedRecord } from '../../machines/decisions/decide.ts';
import { withResourceVersion } from '../store/record.ts';
import type { ActorReply } from './mailbox.ts';

/** `current` is the record after the decision. A deletion leaves none, so its `revision` is passed. */
export function replyOf(
  { object, value, headers }: Decision,
  current: LoadedRecord | undefined,
  revision = current?.revision ?? 0,
): ActorReply {
  const version = current?.record.actor.objectRevision ?? revision;
  const shown = object && version > 0 ? withResourceVersion(object, version) : object;
  return { ok: true, value: shown ?? value, headers };
}
