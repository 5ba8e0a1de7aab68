// Sends one copy of an outbox message to its actor or subject, and classifies the response.
import { Attempts } from '../../../messaging/attempts.ts';
import { asTroupeError, HEADER, type Reply, statusOf } from '../../../messaging/envelope.ts';
import { type ActorId, idOfKey } from '../../../messaging/identity.ts';
import { letterOf, withoutFinal, withoutLetter } from '../../../messaging/outcome.ts';
import { hasCode, orElse, type Status, TroupeError } from '../../../schemas/errors.ts';
import type { Publication } from '../../runtime/index.ts';
import {
  type ActorMessage,
  type EventMessage,
  isOvertaken,
  NAMED,
  type NewMessage,
  type OutboxMessage,
  type Runtime,
  type Sender,
  senderOf,
  stampOf,
  storedRefusal,
  UNSTORED,
} from '../../runtime/index.ts';
import { bytesOf, isPlainEvent, MAX_REPLY_BYTES } from '../record/stored-outbox.ts';
import { digestOfCause } from '../xstate/causes.ts';
import { missingKind, unfitStream } from './destinations.ts';
import { bodyOf, publishOnce } from './publisher.ts';
import { invocationOfRun } from './runs.ts';
import { StreamFinder } from './stream-finder.ts';

/** Returns the object of a user's actor. */
export const READ = 'actor.read';

export type TransportHost = Pick<Runtime, 'world' | 'limits' | 'subjects' | 'router' | 'acks' | 'owns'>;

/** The definite outcome of a message. */
export interface Receipt {
  /** The receiver keeps the outcome until it gets an ack. */
  readonly isHeld: boolean;
  /** The receiver has stored the sender's key, so it can recover a lost ack. */
  readonly isNamed?: boolean;
  readonly refusal?: Status;
  /** The receiver keeps the failed call as a dead letter, unless the sender confirms the refusal with this. */
  readonly letter?: string;
  /** For a failure: its caller has got the error, and cannot continue its run. */
  readonly endsRun?: boolean;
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
  'QUARANTINED',
] as const;

/** Methods reject if the outcome is not known yet, and the caller tries again. */
export class Transport {
  private readonly host: TransportHost;
  private readonly sender: { readonly id: ActorId; readonly key: string };

  constructor(host: TransportHost, sender: { readonly id: ActorId; readonly key: string }) {
    this.host = host;
    this.sender = sender;
  }

  /** `since` is a revision that the store had reached while the message was still in the outbox of `uid`. */
  async send(
    message: OutboxMessage,
    uid: string,
    since: number,
    isDeleted?: true,
    refuseIfBusy?: string,
  ): Promise<Receipt> {
    const id = `${uid}-${message.sequence}`;
    try {
      if (!('to' in message)) return { isHeld: false, refusal: await publishOnce(this.host, message, id) };
      const acks = this.host.acks.carry(message.to);
      const { onRefused, call } = message;
      const how = {
        ...this.numbered(uid, message.sequence, since),
        id: eventId(message, uid),
        options: {
          ...deliveryOptions(message, isDeleted),
          refuseIfBusy,
          acks,
          onRefused,
          confirms: call && true,
          ...(message.run && optionsOfRun(message.run)),
        },
      };
      const { to, event, traceparent } = message;
      const response = await this.host.router.ask(idOfKey(to), event, { ...how, traceparent });
      this.host.acks.confirm(to, acks, response);
      const delivery = response.headers[HEADER.delivery];
      return {
        isHeld: !delivery?.includes(UNSTORED),
        isNamed: delivery?.includes(NAMED),
        response: response.value,
      };
    } catch (thrown) {
      const error = asTroupeError(thrown);
      // An earlier activation has sent ahead (outbox.ts). The later message leads to the ack.
      if (isPlainEvent(message) && isOvertaken(error)) return { isHeld: false };
      // An earlier activation may have sent the message, so only an outcome that the receiver has stored is definite.
      const outcome = Attempts.resumed().outcomeOf(error);
      if (outcome === 'applied') return { isHeld: true };
      if (outcome === 'rejected') {
        const { [UNSTORED]: isUnstored, ...details } = withoutLetter(withoutFinal(error)).details;
        const refusal = new TroupeError(error.code, error.message, { details });
        const status = statusOf(refusal);
        const isKeptWhole = (isThrownByHandler(error) || details.run) && bytesOf(status) <= MAX_REPLY_BYTES;
        return {
          isHeld: !isUnstored,
          refusal: isKeptWhole ? status : storedRefusal(refusal),
          letter: letterOf(error),
        };
      }
      // The host that relays for a limited service does not know the kind.
      if (error.code === 'UNSUPPORTED')
        return { isHeld: false, refusal: storedRefusal(new TroupeError('NOT_FOUND', error.message)) };
      // The refusal is not stored. Once the receiver has forgotten the sender, it rejects any late copy.
      if (hasCode(error, ...UNSTORED_REFUSALS))
        return { isHeld: 'to' in message, refusal: storedRefusal(error) };
      throw error;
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

  /** Resolves to false if an operator has retried the call. */
  async confirm(to: string, letter: string): Promise<boolean> {
    const how = { from: this.sender.key, hasShardGroup: true, options: deliveryOptions({}) };
    const { value } = await this.host.router.ask(idOfKey(to), { type: READ, letter }, how);
    return (value as Reply).value !== false;
  }

  /** Sends a probe of call-cycles.ts once. A lost one is followed by the next. */
  probe(to: string, probe: object): void {
    const { host, sender } = this;
    const how = {
      from: sender.key,
      hasShardGroup: true,
      callerRetries: true,
      withinMs: host.limits.attemptTimeoutMs,
    };
    host.router
      .ask(idOfKey(to), { type: READ, probe }, { ...how, options: deliveryOptions({}) })
      .catch(() => {});
  }

  /** The refusal to report if the cluster confirms that the message cannot be delivered. Never rejects. */
  async missingDestination(message: Pick<EventMessage, 'to'> | NewMessage): Promise<Status | undefined> {
    const { world, limits, subjects } = this.host;
    const request = (subject: string, data: Uint8Array = new Uint8Array()) =>
      world.bus.request(subject, data, { timeoutMs: limits.attemptTimeoutMs });
    const unfit = async (published: Publication) => {
      const stream = published.stream ?? (await StreamFinder.of(world).streamOf(published.subject));
      if (typeof stream !== 'string') return undefined;
      return unfitStream(request, { ...published, stream }, bodyOf(published).length);
    };
    try {
      const error = await ('to' in message ? missingKind(request, subjects, message.to) : unfit(message));
      return error ? storedRefusal(error) : undefined;
    } catch {
      return undefined;
    }
  }

  private numbered(uid: string, sequence: number, since: number): Sender {
    const { host, sender } = this;
    return {
      from: sender.key,
      identity: stampOf([senderOf(uid), sequence, since]),
      hasShardGroup: true,
      callerRetries: true,
      withinMs: host.limits.attemptTimeoutMs,
      shouldContinue: () => host.owns(sender.id),
    };
  }
}

export function isThrownByHandler({ code, details }: TroupeError): boolean {
  return code === 'STEP_FAILED' && details.name !== undefined;
}

/** The options with which the repeat of a call continues its failed run (handlers/failed-runs.ts). */
export function optionsOfRun(run: string): { readonly run?: string; readonly callCount?: number } {
  const { ref, callCount } = orElse({}, () => JSON.parse(run) ?? {});
  return { run: ref && run, callCount };
}

/** The receiver derives its idempotency keys from this. A message's number can be issued again, but not a ref. */
function eventId({ cause, call, sequence }: EventMessage & OutboxMessage, uid: string): string {
  if (!call) return digestOfCause(uid, cause ?? sequence);
  const { run, name, index } = call;
  return digestOfCause(uid, cause ?? run, name, index, invocationOfRun(run) === undefined && sequence);
}

/** The options of a message from an outbox. */
export function deliveryOptions(
  { wants }: Pick<EventMessage, 'wants'>,
  isSenderDeleted?: true,
): ActorMessage['options'] {
  return { mustHandle: true, wants: wants ?? 'nothing', isSenderDeleted };
}
