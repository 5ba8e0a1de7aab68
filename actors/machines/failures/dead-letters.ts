// Stores the messages that a service gives up on, as DeadLetter objects. Their names follow from the IDs of the
// messages, so storing one again after a crash changes nothing.

import { deflateRawSync, inflateRawSync } from 'node:zlib';
import type { AnyEventObject } from 'xstate';
import { asTroupeError } from '../../../messaging/envelope.ts';
import { type ActorId, fromToken, keyOf } from '../../../messaging/identity.ts';
import { wasApplied } from '../../../messaging/outcome.ts';
import { exponential, retryUntilAborted } from '../../../messaging/retry.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { RESERVED_EVENT } from '../../../messaging/user-event.ts';
import {
  COPY,
  DEAD_LETTER_RETENTION,
  type DeadLetterSpec,
  deadLetterKind,
  type NamedCalls,
  partNames,
} from '../../../schemas/dead-letter.ts';
import { type ErrorCode, orElse, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import {
  type ActorMessage,
  type CallNotes,
  CREATE,
  type Publication,
  type Runtime,
} from '../../runtime/index.ts';
import type { DurableDefinition, DurableOwner } from '../definition/definition.ts';
import { appliedCalls, namedCalls } from '../record/applied-calls.ts';
import { ROOT } from '../record/stored-machine.ts';
import { bytesOf } from '../record/stored-outbox.ts';
import { framesOf } from '../record/stored-stuck.ts';
import { failedRunIn } from '../xstate/causes.ts';
import { textIfJson } from '../xstate/json.ts';
import { REPORT, type ReportEvent } from '../xstate/protocol.ts';
import { callerOf } from '../xstate/step-caller.ts';

/** For the content of a dead letter that only repeats a caller's error. */
const MAX_COPY_BYTES = 256 * 1024;
const MAX_EVENT_BYTES = 16 * 2 ** 20;
/** For the spec of one object. The rest of the object and of its NATS message needs the reserve. */
const MAX_SPEC_BYTES = 2 ** 20;
const RESERVE_BYTES = 16 * 1024;
const MAX_PART_BYTES = 256 * 1024;
const MAX_TEXT_LENGTH = 512;
/** The copies that one host stores at once. Further ones are only logged. */
const MAX_UNAWAITED = 256;
const TRANSIENT: readonly ErrorCode[] = ['UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS'];
const RETRY_DELAY = exponential(250, 10_000);

export type DeadLetterHost = Pick<Runtime, 'world' | 'router'>;

export interface FailedMessage
  extends Pick<
    DeadLetterSpec,
    | 'origin'
    | 'sender'
    | 'caller'
    | 'streamMessage'
    | 'final'
    | 'handled'
    | 'run'
    | 'stack'
    | 'release'
    | 'type'
    | 'review'
    | 'calls'
    | 'moreCalls'
  > {
  readonly id: string;
  /** The actor that gives up on the message. The dead letter is in its namespace, and counts for its kind. */
  readonly owner: ActorId;
  readonly to?: ActorId;
  /** The UID of `owner`. */
  readonly uid?: string;
  readonly event?: AnyEventObject;
  readonly notes?: CallNotes;
  readonly publication?: Publication;
  /** Its `details` can have the `stack` and the `release` of the receiver. */
  readonly error: TroupeError;
  /** It has the limits of copies. See {@link limitsRefusals}. */
  readonly isLimited?: boolean;
}

type SentCall = { readonly from?: string; readonly notes?: CallNotes };
type Content = Pick<DeadLetterSpec, 'event' | 'packedEvent' | 'publication' | 'streamMessage' | 'truncated'>;

const unawaited = new WeakMap<DeadLetterHost, number>();

/** Rejects while the cluster cannot store it. The caller then keeps the message, and tries again. */
export async function storeDeadLetter(host: DeadLetterHost, failed: FailedMessage): Promise<void> {
  const parts = partsOf(host, failed);
  const error = await (parts ? createInParts(host, failed, parts) : createWhole(host, failed));
  if (!error) return;
  if (TRANSIENT.includes(error.code)) throw error;
  if (failed.final === 'Answered') return logUnstored(host, failed, error);
  throw new TroupeError('UNAVAILABLE', `its dead letter cannot be stored: ${error.message}`, {
    cause: error,
  });
}

/** For a message that only this process has. It tries until the host stops, and never rejects. */
export async function storeUntilStopped(
  host: DeadLetterHost & Pick<Runtime, 'stopped'>,
  failed: FailedMessage,
): Promise<void> {
  const onRetry = (error: unknown) => logUnstored(host, failed, error);
  const policy = { clock: host.world.clock, delayMs: RETRY_DELAY, onRetry };
  await retryUntilAborted(policy, host.stopped, () => storeDeadLetter(host, failed));
}

/**
 * Stores a client's event on which the machine threw, or an invocation's event that is dropped. Returns a promise,
 * which never rejects, if the sender's next message must wait for that.
 */
export function storeIfDropped(
  { host, actor, definition }: DurableOwner,
  message: ActorMessage,
  error: TroupeError,
): Promise<void> | undefined {
  const { id, from, event } = message;
  const { id: owner, key } = actor;
  const common = () => ({
    id: `${key} ${id}`,
    owner,
    error,
    caller: callerOf(message),
    release: definition.announced().id,
  });
  if (from === 'api' && error.code === 'STEP_FAILED' && !RESERVED_EVENT.test(event.type))
    return void storeCopy(host, { ...common(), origin: 'client', final: 'Answered', to: owner, event });
  const report = (event as ReportEvent)[REPORT];
  if (!report || !('event' in report) || !['STEP_FAILED', 'TOO_LARGE', 'CONFLICT'].includes(error.code))
    return undefined;
  const uid = actor.current?.record.object.metadata.uid;
  const to = report.to === ROOT ? owner : undefined;
  const failed = { ...common(), origin: 'invocation', sender: key, uid, to, event: report.event } as const;
  return storeUntilStopped(host, failed).finally(actor.begin());
}

export function originOfSender(from: string | undefined): FailedMessage['origin'] {
  if (from === undefined || from === 'api') return 'client';
  return from.startsWith('stream.') ? 'stream' : 'actor';
}

/** True if this sender's refused messages are copies. A kind that has asked for a retention keeps them that long. */
export function limitsRefusals(
  { crd }: DurableDefinition & { readonly crd?: KubeObject },
  from: string | undefined,
): boolean {
  return originOfSender(from) === 'client' && !crd?.metadata.annotations?.[DEAD_LETTER_RETENTION];
}

/** A receiver names only itself as `sender`, since the erasure of a sender removes the dead letter. */
export function partiesOf(
  key: string,
  uid: string | undefined,
  call: SentCall,
): Pick<FailedMessage, 'sender' | 'uid'> {
  if (call.notes?.sentBy === 'unknown') return {};
  return { uid, sender: isOwnCall(key, call) ? key : undefined };
}

/** True if the actor with this key has sent the call to itself. */
export function isOwnCall(key: string, { from, notes }: SentCall): boolean {
  return from === key || notes?.sentBy === 'self';
}

/** The applied calls of a failed run, if it has any. */
export function callsOfRun(run: string | undefined): NamedCalls | undefined {
  return run === undefined
    ? undefined
    : orElse(undefined, () => namedCalls(appliedCalls(failedRunIn(run).calls)));
}

/** The JSON in a `packedEvent`. Throws if there is none. */
export function unpackEvent(packed: string): string {
  return inflateRawSync(Buffer.from(packed, 'base64'), { maxOutputLength: MAX_EVENT_BYTES }).toString();
}

async function storeCopy(host: DeadLetterHost, failed: FailedMessage): Promise<void> {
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

/** False if a caller has got the error, or if the event is also in a stream or was never stored. */
function mustKeepEvent({ origin, final, error, isLimited, review }: FailedMessage): boolean {
  const isAnswer = final === 'Answered' || error.details.refused || isLimited || review;
  return !isAnswer && origin !== 'stream' && origin !== 'invocation';
}

function packed(event: string): string {
  return deflateRawSync(event).toString('base64');
}

/** Undefined unless the event must be kept, and one object cannot hold it in any form. */
function partsOf({ world }: DeadLetterHost, failed: FailedMessage): string[] | undefined {
  const event = mustKeepEvent(failed) ? textIfJson(failed.event) : undefined;
  if (event === undefined) return undefined;
  const specBytes = Math.min(MAX_SPEC_BYTES, world.bus.maxPayloadBytes) - RESERVE_BYTES;
  const room = specBytes - bytesOf(specOf(failed));
  if (bytesOf(event) <= room) return undefined;
  const text = packed(event);
  if (text.length <= room) return undefined;
  const size = Math.min(MAX_PART_BYTES, specBytes);
  const length = Math.ceil(text.length / size);
  return Array.from({ length }, (_, index) => text.slice(index * size, (index + 1) * size));
}

/** The dead letter comes first, so a part without it can be deleted. Resolves to the first error. */
async function createInParts(
  host: DeadLetterHost,
  failed: FailedMessage,
  parts: readonly string[],
): Promise<TroupeError | undefined> {
  const { name } = deadLetterIdOf(failed);
  const spec = specOf(failed);
  const { kind, origin, code, caller } = spec;
  let error = await create(host, failed, name, { ...spec, packedEvent: '', parts: parts.length });
  // An erasure finds a part by its sender. Without a receiver, no `retry` does.
  const common = { kind, origin, code, caller, sender: keyOf(failed.to ?? failed.owner), partOf: name };
  for (const [index, part] of partNames(name, parts.length).entries())
    error ??= await create(host, failed, part, { ...common, packedEvent: parts[index] });
  return error;
}

async function createWhole(host: DeadLetterHost, failed: FailedMessage): Promise<TroupeError | undefined> {
  let error: TroupeError | undefined;
  for (const content of contentsOf(failed)) {
    error = await create(host, failed, deadLetterIdOf(failed).name, { ...specOf(failed), ...content });
    if (error?.code !== 'TOO_LARGE') break;
  }
  return error;
}

/** The forms to try, the most complete first. */
function* contentsOf(failed: FailedMessage): Generator<Content> {
  const { final, streamMessage } = failed;
  const [event, publication] = [failed.event, failed.publication].map(textIfJson);
  const isCopy = final === 'Answered' || failed.review !== undefined;
  const position = streamMessage && { ...streamMessage, data: undefined, headers: undefined };
  if (!isCopy || Buffer.byteLength(event ?? '') <= MAX_COPY_BYTES)
    yield { event, publication, streamMessage, truncated: failed.event && !event ? true : undefined };
  if (event && !isCopy) yield { packedEvent: packed(event), streamMessage: position };
  if (!mustKeepEvent(failed)) yield { streamMessage: position, truncated: true };
}

/** The address of the dead letter of a message. */
export function deadLetterIdOf({ owner, id }: Pick<FailedMessage, 'owner' | 'id'>): ActorId {
  const name = `${owner.plural.split('_')[0]}-${sha256(id).slice(0, 16)}`;
  return { plural: deadLetterKind.plural, namespace: owner.namespace || 'default', name };
}

/**
 * Two owners of an actor can store the same dead letter. With a request ID, which outlasts a deletion, the later one
 * does not bring back what has been redelivered or withdrawn. A stream can rightly deliver its message again.
 */
function identityOf({ final, uid }: FailedMessage, spec: DeadLetterSpec) {
  if (spec.streamMessage || final === 'Answered') return undefined;
  const form = spec.truncated ? 'truncated' : spec.packedEvent === undefined ? 'whole' : 'packed';
  return { id: `${form}-${uid ?? ''}`, identity: 'key' } as const;
}

/** Resolves to the error, unless the object has been created. */
async function create(
  { router }: DeadLetterHost,
  failed: FailedMessage,
  name: string,
  spec: DeadLetterSpec,
): Promise<TroupeError | undefined> {
  const { apiVersion, kind } = deadLetterKind;
  const { plural, namespace } = deadLetterIdOf(failed);
  const metadata = { name, namespace, ...(failed.isLimited && { annotations: { [COPY]: 'true' } }) };
  const body = { apiVersion, kind, metadata, spec };
  const error = await router
    .ask(
      { plural, namespace, name },
      { type: CREATE, body },
      { from: keyOf(failed.owner), ...identityOf(failed, spec) },
    )
    .then(() => undefined, asTroupeError);
  return error && error.code !== 'ALREADY_EXISTS' && !wasApplied(error) ? error : undefined;
}

function specOf(failed: FailedMessage): DeadLetterSpec {
  const { owner, origin, sender, to, error, run, final } = failed;
  const told = (value: unknown) => (typeof value === 'string' ? value : undefined);
  const isForOwner = to && keyOf(to) === keyOf(owner) && origin !== 'client' && origin !== 'stream';
  return {
    kind: fromToken(owner.plural),
    origin,
    code: error.code,
    message: error.message.slice(0, MAX_TEXT_LENGTH),
    stack: failed.stack ?? told(error.details.stack) ?? framesOf(error.cause),
    release: told(error.details.release) ?? failed.release,
    // What an actor has sent to itself would end with it, but its calls stay applied.
    sender: failed.calls ? undefined : sender,
    caller: failed.caller,
    receiver: to && {
      kind: fromToken(to.plural),
      namespace: to.namespace || undefined,
      name: to.name,
      uid: isForOwner ? failed.uid : undefined,
    },
    type: (failed.type ?? failed.event?.type ?? failed.publication?.subject)?.slice(0, MAX_TEXT_LENGTH),
    run,
    dueAt: failed.notes?.dueAt,
    onRefused: failed.notes?.onRefused,
    handled: failed.handled,
    review: failed.review,
    calls: failed.calls,
    moreCalls: failed.moreCalls,
    callerLeft: final ? undefined : failed.notes?.callerLeft,
    final: final ?? (error.details.refused ? 'Refused' : undefined),
  };
}

function logUnstored({ world }: DeadLetterHost, { owner, event }: FailedMessage, cause: unknown): void {
  const fields = { key: keyOf(owner), event: event?.type, message: asTroupeError(cause).message };
  world.trace.log('error', 'failed to store a dead letter', fields);
}
