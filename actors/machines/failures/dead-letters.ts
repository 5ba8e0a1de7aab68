// Stores the messages that a service gives up on, as DeadLetter objects. Their names follow from the IDs of the
// messages, so storing one again after a crash changes nothing.

import type { AnyEventObject } from 'xstate';
import { asTroupeError } from '../../../messaging/envelope.ts';
import { type ActorId, fromToken, keyOf } from '../../../messaging/identity.ts';
import { wasApplied } from '../../../messaging/outcome.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import { type DeadLetterSpec, deadLetterKind } from '../../../schemas/dead-letter.ts';
import { hasCode, type TroupeError } from '../../../schemas/errors.ts';
import { type ActorMessage, CREATE, type Publication, type Runtime } from '../../runtime/index.ts';
import { ROOT } from '../record/stored-machine.ts';
import { textIfJson } from '../xstate/json.ts';
import { REPORT, type ReportEvent } from '../xstate/protocol.ts';

/** Any message of an outbox fits. */
const MAX_CONTENT_BYTES = 256 * 1024;
const MAX_TEXT_LENGTH = 512;
/** The dead letters of one host that nothing waits for. Further ones are only logged. */
const MAX_UNAWAITED = 256;

export type DeadLetterHost = Pick<Runtime, 'world' | 'router'>;

export interface FailedMessage extends Pick<DeadLetterSpec, 'origin' | 'sender' | 'streamMessage'> {
  readonly id: string;
  /** The actor that gives up on the message. The dead letter is in its namespace, and counts for its kind. */
  readonly owner: ActorId;
  readonly to?: ActorId;
  readonly event?: AnyEventObject;
  readonly publication?: Publication;
  readonly error: TroupeError;
}

const unawaited = new WeakMap<DeadLetterHost, number>();

/** Rejects while the cluster cannot store it, and the caller tries again. If the cluster refuses it, that is logged. */
export async function storeDeadLetter(host: DeadLetterHost, failed: FailedMessage): Promise<void> {
  try {
    await create(host, failed, MAX_CONTENT_BYTES).catch((error: unknown) => {
      if (!hasCode(error, 'TOO_LARGE')) throw error;
      return create(host, failed, 0);
    });
  } catch (thrown) {
    const error = asTroupeError(thrown);
    if (error.code === 'ALREADY_EXISTS' || wasApplied(error)) return;
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS')) throw error;
    logUnstored(host, failed, thrown);
  }
}

/** Stores a client's event on which the machine threw, or an invocation's event that is dropped. Never throws. */
export function storeIfDropped(
  host: DeadLetterHost,
  owner: ActorId,
  message: ActorMessage,
  error: TroupeError,
): void {
  const dropped = droppedEvent(owner, message, error);
  if (dropped)
    void storeInBackground(host, { ...dropped, id: `${keyOf(owner)} ${message.id}`, owner, error });
}

export function originOfSender(from: string | undefined): FailedMessage['origin'] {
  if (from === undefined || from === 'api') return 'client';
  return from.startsWith('stream.') ? 'stream' : 'actor';
}

/** Never rejects. A dead letter that cannot be stored is logged. */
export async function storeInBackground(host: DeadLetterHost, failed: FailedMessage): Promise<void> {
  const count = (change: number) => unawaited.set(host, (unawaited.get(host) ?? 0) + change);
  if ((unawaited.get(host) ?? 0) >= MAX_UNAWAITED) {
    logUnstored(host, failed, 'too many are being stored');
    return;
  }
  count(1);
  await storeDeadLetter(host, failed)
    .catch((fault) => logUnstored(host, failed, fault))
    .finally(() => count(-1));
}

function droppedEvent(
  self: ActorId,
  message: ActorMessage,
  { code }: TroupeError,
): Pick<FailedMessage, 'origin' | 'to' | 'event'> | undefined {
  if (message.from === 'api' && code === 'STEP_FAILED' && !RESERVED_EVENT.test(message.event.type))
    return { origin: 'client', to: self, event: message.event };
  const report = (message.event as ReportEvent)[REPORT];
  if (!report || !('event' in report) || !['STEP_FAILED', 'TOO_LARGE', 'CONFLICT'].includes(code))
    return undefined;
  return { origin: 'invocation', to: report.to === ROOT ? self : undefined, event: report.event };
}

function create(
  { router }: DeadLetterHost,
  failed: FailedMessage,
  maxContentBytes: number,
): Promise<unknown> {
  const { apiVersion, kind, plural } = deadLetterKind;
  const { owner, id } = failed;
  const name = `${owner.plural.split('_')[0]}-${sha256(id).slice(0, 16)}`;
  const namespace = owner.namespace || 'default';
  const body = { apiVersion, kind, metadata: { name, namespace }, spec: specOf(failed, maxContentBytes) };
  return router.ask({ plural, namespace, name }, { type: CREATE, body }, { from: keyOf(owner) });
}

function specOf(failed: FailedMessage, maxContentBytes: number): DeadLetterSpec {
  const { owner, origin, sender, to, error, streamMessage } = failed;
  const [event, publication] = [failed.event, failed.publication].map(textIfJson);
  const [keptEvent, keptPublication, data] = [event, publication, streamMessage?.data].map((text) =>
    text !== undefined && Buffer.byteLength(text) <= maxContentBytes ? text : undefined,
  );
  const isWhole =
    !failed.event === !keptEvent && publication === keptPublication && streamMessage?.data === data;
  return {
    kind: fromToken(owner.plural),
    origin,
    code: error.code,
    message: error.message.slice(0, MAX_TEXT_LENGTH),
    sender,
    receiver: to && { kind: fromToken(to.plural), namespace: to.namespace || undefined, name: to.name },
    type: (failed.event?.type ?? failed.publication?.subject)?.slice(0, MAX_TEXT_LENGTH),
    event: keptEvent,
    publication: keptPublication,
    streamMessage: streamMessage && { ...streamMessage, data },
    truncated: isWhole ? undefined : true,
  };
}

function logUnstored({ world }: DeadLetterHost, { owner, event }: FailedMessage, cause: unknown): void {
  const fields = { key: keyOf(owner), event: event?.type, message: asTroupeError(cause).message };
  world.trace.log('error', 'failed to store a dead letter', fields);
}
