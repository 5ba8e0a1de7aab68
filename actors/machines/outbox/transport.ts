// Sends one copy of an outbox message to its actor or subject, and classifies the response.
import { Attempts } from '../../../messaging/attempts.ts';
import { asTroupeError, decode, decodeReply, encode, statusOf } from '../../../messaging/envelope.ts';
import { type ActorId, idOfKey } from '../../../messaging/identity.ts';
import { JS_ERROR } from '../../../messaging/nats/jetstream-errors.ts';
import { withoutFinal } from '../../../messaging/outcome.ts';
import type { Message, World } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { sha256 } from '../../../messaging/system/digest.ts';
import { hasCode, type Status, TroupeError } from '../../../schemas/errors.ts';
import {
  type ActorMessage,
  FORGET,
  type Router,
  type RuntimeLimits,
  type Sender,
  storedRefusal,
} from '../../runtime/index.ts';
import type { EventMessage, NewMessage, OutboxMessage, Publication } from '../record/stored-outbox.ts';

/** Returns the object of a user's actor. */
export const READ = 'actor.read';

export interface TransportHost {
  readonly world: World;
  readonly limits: RuntimeLimits;
  readonly subjects: Subjects;
  readonly router: Router;
  owns(id: ActorId): boolean;
}

/** The definite outcome of a message. */
export interface Receipt {
  /** The receiver keeps the outcome until it is asked to forget it. */
  readonly isHeld: boolean;
  readonly refusal?: Status;
  /** The response of an actor; undefined if it applied the event and no longer has the response. */
  readonly response?: unknown;
}

const UNSTORED_REFUSALS = [
  'FORBIDDEN',
  'TOO_LARGE',
  'BAD_REQUEST',
  'INVALID',
  'NOT_FOUND',
  'CONFLICT',
] as const;

interface StreamResponse {
  readonly error?: { readonly code: number; readonly err_code?: number; readonly description?: string };
  readonly stream?: string;
}

/** Methods reject if the outcome is not known yet, and the caller tries again. */
export class Transport {
  private readonly host: TransportHost;
  private readonly sender: { readonly id: ActorId; readonly key: string };

  constructor(host: TransportHost, sender: { readonly id: ActorId; readonly key: string }) {
    this.host = host;
    this.sender = sender;
  }

  /** `since` is a revision that the store had reached while the message was still in the outbox of `uid`. */
  async send(message: OutboxMessage, uid: string, since: number, isDeleted?: true): Promise<Receipt> {
    const id = `${uid}-${message.sequence}`;
    try {
      if (!('to' in message)) return await this.publish(message, id);
      const how = {
        ...this.numbered(uid, message.sequence, since),
        id,
        options: deliveryOptions(message, isDeleted),
      };
      const { to, event, traceparent } = message;
      const { value } = await this.host.router.ask(idOfKey(to), event, { ...how, traceparent });
      return { isHeld: true, response: value };
    } catch (thrown) {
      const error = asTroupeError(thrown);
      // An earlier activation may have sent the message, so only an outcome that the receiver has stored is definite.
      const outcome = Attempts.resumed().outcomeOf(error);
      if (outcome === 'applied') return { isHeld: true };
      if (outcome === 'rejected') return { isHeld: true, refusal: storedRefusal(withoutFinal(error)) };
      // NATS refused it, or a receiver of release 0.2.0 did. Once it has forgotten the sender, it rejects any late
      // copy.
      if (hasCode(error, ...UNSTORED_REFUSALS))
        return { isHeld: 'to' in message, refusal: storedRefusal(error) };
      throw error;
    }
  }

  /** `revision` is that of a commit that no longer has the message. */
  async forget(to: string, uid: string, sequence: number, revision: number): Promise<void> {
    try {
      await this.host.router.ask(idOfKey(to), { type: FORGET }, this.numbered(uid, sequence, revision));
    } catch (error) {
      // COMPAT(0.2.0): such a receiver has no entry, and refuses the event.
      if (!hasCode(error, 'FORBIDDEN', 'BAD_REQUEST', 'INVALID', 'NOT_FOUND')) throw error;
    }
  }

  /** Sends an event once without an outbox, for an effect whose object no longer exists. */
  async sendDirectly(message: EventMessage): Promise<unknown> {
    const how = { from: this.sender.key, hasShardGroup: true, options: deliveryOptions(message) };
    return (await this.host.router.ask(idOfKey(message.to), message.event, how)).value;
  }

  /** The current object of an actor. */
  async read(to: string): Promise<unknown> {
    const how = { from: this.sender.key, hasShardGroup: true, options: deliveryOptions({ wants: 'object' }) };
    return (await this.host.router.ask(idOfKey(to), { type: READ }, how)).value;
  }

  /** The refusal to report if the cluster confirms that the kind or the stream does not exist. Never rejects. */
  async missingDestination(message: Pick<EventMessage, 'to'> | NewMessage): Promise<Status | undefined> {
    const { subjects } = this.host;
    try {
      if ('to' in message) decodeReply(await this.request(subjects.api('get', idOfKey(message.to))));
      else if (message.stream) {
        const info = await this.request(`$JS.API.STREAM.INFO.${message.stream}`);
        if ((decode(info.data) as StreamResponse).error?.err_code === JS_ERROR.streamNotFound)
          return statusOf(new TroupeError('NOT_FOUND', `stream "${message.stream}" not found`));
      }
    } catch (error) {
      if (hasCode(error, 'UNSUPPORTED')) return statusOf(new TroupeError('NOT_FOUND', error.message));
    }
    return undefined;
  }

  private numbered(uid: string, sequence: number, since: number): Sender {
    const { host, sender } = this;
    const session = sha256(uid).slice(0, 14);
    return {
      from: sender.key,
      identity: { session, sequence, floor: sequence, since, isRetry: true, isFromOutbox: true },
      hasShardGroup: true,
      callerRetries: true,
      withinMs: host.limits.attemptTimeoutMs,
      shouldContinue: () => host.owns(sender.id),
    };
  }

  private async publish({ subject, data, headers, stream }: Publication, id: string): Promise<Receipt> {
    const body = typeof data === 'string' ? Buffer.from(data) : encode(data);
    const expected = stream && { 'Nats-Expected-Stream': stream };
    const response = this.request(subject, body, { 'Nats-Msg-Id': id, ...headers, ...expected });
    if (stream) return streamReceipt(await response, stream);
    // Subscribers need not respond. It is a request only because NATS reports a denied subject before the flush ends.
    const { bus } = this.host.world;
    let denied: unknown;
    response.catch((error: unknown) => {
      if (hasCode(error, 'FORBIDDEN', 'TOO_LARGE') || bus.status !== 'connected') denied = error;
    });
    await bus.flush();
    await this.host.world.clock.sleep(0);
    if (denied) throw denied;
    return { isHeld: false };
  }

  private async request(
    subject: string,
    data: Uint8Array = new Uint8Array(),
    headers = {},
  ): Promise<Message> {
    return this.host.world.bus.request(subject, data, {
      timeoutMs: this.host.limits.attemptTimeoutMs,
      headers,
    });
  }
}

/** A core subscriber of the subject may respond with anything before the stream does. */
function responseIn(data: Uint8Array): StreamResponse {
  try {
    return decode(data) ?? {};
  } catch {
    return {};
  }
}

/** A stream that is full or has no leader answers 503, and gets the message again. */
function streamReceipt({ data }: Message, stream: string): Receipt {
  const { error, stream: storedIn } = responseIn(data);
  if (!error && storedIn === stream) return { isHeld: false };
  const text = `stream "${stream}": ${error?.description ?? 'the response is not an acknowledgement'}`;
  if (error?.code === 400) return { isHeld: false, refusal: statusOf(new TroupeError('BAD_REQUEST', text)) };
  throw new TroupeError('UNAVAILABLE', text);
}

/** The options of a message from an outbox. */
export function deliveryOptions(
  { wants }: Pick<EventMessage, 'wants'>,
  isSenderDeleted?: true,
): ActorMessage['options'] {
  return { mustHandle: true, wants: wants ?? 'nothing', isSenderDeleted };
}
