// A typed handle on one object of a kind from `defineKind`.

import { checkedLogQuery, type LogEntryOf, type LogQuery, type LogRange } from '../messaging/actor-log.ts';
import type {
  ActorEdit,
  RepairOptions,
  RepairResult,
  StoredActorState,
} from '../messaging/actor-operations.ts';
import { HEADER, isReply } from '../messaging/envelope.ts';
import type { ActorId } from '../messaging/identity.ts';
import { appliedWithoutResult } from '../messaging/outcome.ts';
import { checkSentOnce } from '../messaging/system/repeated-work.ts';
import { waitForActor } from '../messaging/system/waiter.ts';
import { checkedOptions } from '../messaging/verb-options.ts';
import { retryWarnings } from '../schemas/custom/failure-text.ts';
import { eventJson, type Plain } from '../schemas/custom/tagged-values.ts';
import type { Kind } from '../schemas/kind.ts';
import type { KubeObject, ObjectMeta } from '../schemas/object.ts';
import { askUntil } from './ask-until.ts';
import { callerError } from './caller-error.ts';
import { confirmedError } from './confirm-error.ts';
import { type ActorDiagnosis, diagnoseActor } from './diagnosis.ts';
import { withClientOptions } from './event-options.ts';
import { type FollowLogOptions, followLog } from './follow-log.ts';
import { ObjectRef, type ObjectSource } from './object-ref.ts';
import type { RawClient } from './raw-client.ts';
import type { AskOptions, EventOptions, RequestIdOption } from './types.ts';

/** A kind with the types of its objects, of the events that it accepts, of its `replies` option and of its states. */
export interface TypedKind<Own, Event, Replies = unknown, State extends string = string> {
  readonly kind: Kind;
  /** For type inference only. It has no value. */
  readonly types?: {
    readonly object: Own;
    readonly event: Event;
    readonly replies?: Replies;
    readonly state?: State;
  };
}

/** A client gets the plain form of values such as a `Date`. */
type ClientReply<Replies, Type, Own> = Type extends keyof Replies ? Plain<ReplyTo<Replies, Type, Own>> : Own;

/** The declared reply to events of this type, or `Otherwise`. */
export type ReplyTo<Replies, Type, Otherwise> = Type extends keyof Replies
  ? Replies[Type] extends (state: never) => infer Reply
    ? Reply
    : Otherwise
  : Otherwise;

/**
 * Events are applied in the order of the calls. Events and writes fail with `NO_HOST` while no service hosts the kind.
 * `pause`, `resume`, `edit`, `forceDelete` and `erase` need no service.
 */
export class ActorRef<
  Own extends KubeObject<unknown, unknown>,
  Event,
  Replies = unknown,
  State extends string = string,
> extends ObjectRef<Own> {
  readonly #rawClient: RawClient;
  readonly #clock: ObjectSource['clock'];
  readonly #kind: Kind;

  /** @internal */
  constructor(client: ObjectSource & { readonly raw: RawClient }, kind: Kind, id: ActorId) {
    super(client, kind, id);
    this.#rawClient = client.raw;
    this.#clock = client.clock;
    this.#kind = kind;
  }

  /** Creates the object, or updates its spec. Errors: `INVALID`. */
  async apply(
    spec: SpecInputOf<Own>,
    metadata: Pick<ObjectMeta, 'labels' | 'annotations'> = {},
    options: RequestIdOption = {},
  ): Promise<Own> {
    const { apiVersion, kind } = this.#kind;
    const request = {
      body: { apiVersion, kind, metadata, spec },
      options: { fieldValidation: 'Strict', ...options },
    };
    return (await this.#rawClient.ask('apply', this.id, request)).value as Own;
  }

  /** Resolves after the commit, to whether the current state handled the event. Errors: `NOT_FOUND`. */
  async send(event: Event, options?: EventOptions): Promise<boolean> {
    try {
      checkSentOnce(Object(event).type, options?.requestId);
      const { headers } = await this.#rawClient.ask('send', this.id, {
        body: event,
        options,
        isMinimal: true,
      });
      return headers[HEADER.result] !== 'unchanged';
    } catch (error) {
      throw callerError(withClientOptions(error, false), this.#kind.kind, this.id, Object(event).type);
    }
  }

  /**
   * Resolves to the kind's declared reply, or else to the object after the event. Errors: `NOT_FOUND`; `CONFLICT` when
   * the state refuses the event or does not handle it.
   *
   * With `until`, the reply or the object is that of the commit in which the actor reaches the state. Further errors,
   * after the event was applied: `UNREACHABLE`, and `TIMEOUT` after `withinMs`.
   */
  ask<Type extends string>(
    event: Event & { readonly type: Type },
    options?: AskOptions<State>,
  ): Promise<ClientReply<Replies, Type, Own>> {
    const isQuery = this.#kind.functions?.get(event?.type) === 'query';
    return waitForActor(() => this.#ask(event, options), isQuery ? undefined : this.id.plural);
  }

  async #ask<Type extends string>(
    event: Event & { readonly type: Type },
    options?: AskOptions<State>,
  ): Promise<ClientReply<Replies, Type, Own>> {
    const called = this.#kind.functions?.get(event?.type);
    const [isQuery, isCall] = [called === 'query', called === 'handler'];
    try {
      if (!isQuery && !this.#kind.queries?.includes(event?.type))
        checkSentOnce(event?.type, options?.requestId);
      const { value } =
        options?.until === undefined
          ? await this.#rawClient.ask('ask', this.id, { body: event, options, isQuery, isCall })
          : await askUntil(this.#rawClient.requester, this.id, event, options, isCall);
      if (isReply(value) && value.isTicket)
        throw appliedWithoutResult('its first attempt had until; repeat it with that');
      return (isReply(value) ? value.value : value) as ClientReply<Replies, Type, Own>;
    } catch (error) {
      if (error === options?.signal?.reason) throw error;
      const confirmed = isCall ? await confirmedError(this.#rawClient.requester, this.id, error) : error;
      const explained = withClientOptions(confirmed, options?.until !== undefined);
      throw callerError(explained, this.#kind.kind, this.id, event?.type);
    }
  }

  /** Reads a range of the actor's log; its `next` reads the rest. It needs no service. Errors: `NOT_FOUND`, `GONE`. */
  async readLog(query?: LogQuery): Promise<LogRange<LogEntryOf<Own>>> {
    const body = { ...checkedLogQuery(query) };
    const { value } = await this.#rawClient.ask('readlog', this.id, { body });
    return value as never;
  }

  /**
   * Yields a first range as soon as the actor exists, and then each later entry once and in order, unless it is trimmed
   * first. A range with `droppedAfter` takes entries back. It continues after an outage.
   * Errors: `GONE` if the actor is deleted, or the store goes back.
   */
  followLog(options?: FollowLogOptions): AsyncGenerator<LogRange<LogEntryOf<Own>>> {
    return followLog(this.#rawClient.requester, this.id, options) as never;
  }

  /** What is wrong with the actor, and what it waits for, as `troupe why` prints it. Errors: `NOT_FOUND`. */
  async why(): Promise<ActorDiagnosis> {
    return diagnoseActor(
      { raw: this.#rawClient, clock: this.#clock },
      this.#kind,
      (await this.get()) as KubeObject,
    );
  }

  /**
   * Stops the actor's steps. Until `resume`, timers and results wait, and events and writes are refused with
   * `UNAVAILABLE`, which their senders retry. Errors: `NOT_FOUND`.
   */
  pause(): Promise<Own>;
  async pause(options?: object): Promise<Own> {
    checkedOptions('pause', options);
    return (await this.#rawClient.ask('pause', this.id)).value as Own;
  }

  /** Continues a paused actor. Errors: `NOT_FOUND`. */
  resume(): Promise<Own>;
  async resume(options?: object): Promise<Own> {
    checkedOptions('resume', options);
    return (await this.#rawClient.ask('resume', this.id)).value as Own;
  }

  /**
   * Changes the stored state or context without an event, and resolves to both. An empty edit only reads them. Errors:
   * `NOT_FOUND`, `CONFLICT`; `INVALID` if a running replica finds that its machine could not continue.
   */
  async edit(edit: ActorEdit<State>, options?: { readonly dryRun?: boolean }): Promise<StoredActorState> {
    return (await this.#rawClient.ask('edit', this.id, { body: eventJson(edit, 'edit'), options }))
      .value as StoredActorState;
  }

  /**
   * Continues the actor's failed work with the same idempotency keys, and redelivers the dead letters that are
   * addressed to it in their order. It changes nothing if nothing has failed. Errors: `STEP_FAILED` if the machine
   * throws on a dead letter again, which is kept with those after it; `CONFLICT` if the work cannot continue;
   * `NOT_FOUND` if there is neither such an actor nor a dead letter for it.
   */
  async retry(options?: RepairOptions): Promise<RepairResult> {
    const ask = async (body?: object, given = options) =>
      (await this.#rawClient.ask('retry', this.id, { body, options: given })).value as RepairResult;
    let total = await ask();
    while (total.continue !== undefined) {
      const next = await ask({ continue: total.continue }, { dryRun: options?.dryRun });
      const counts = { messages: total.messages + next.messages, skipped: total.skipped + next.skipped };
      const callerLeft = (total.callerLeft ?? 0) + (next.callerLeft ?? 0);
      total = { ...next, work: total.work, ...counts, ...(callerLeft > 0 && { callerLeft }) };
    }
    for (const text of retryWarnings(total)) this.#rawClient.requester.onWarning(text);
    return total;
  }

  /**
   * Gives up the actor's failed or hanging work. An invocation takes its `onError`, and a handler's call fails. Dead
   * letters are kept. Errors: `NOT_FOUND`.
   */
  async cancel(options?: RepairOptions): Promise<RepairResult> {
    return (await this.#rawClient.ask('cancel', this.id, { options })).value as RepairResult;
  }

  /** Removes the actor at once, without its machine, finalizers, admission or outbox. Errors: `NOT_FOUND`. */
  forceDelete(): Promise<void>;
  async forceDelete(options?: object): Promise<void> {
    checkedOptions('forceDelete', options);
    await this.#rawClient.ask('forcedelete', this.id);
  }

  /**
   * Removes the actor as `forceDelete` does, and with it its history, log, stored replies, facts and dead letters. It
   * also erases an actor that was deleted, so repeat it after an error. Resolves to false if it has found no actor,
   * history or dead letter with this ID.
   */
  async erase(options?: RequestIdOption): Promise<boolean> {
    const { headers } = await this.#rawClient.ask('erase', this.id, { options });
    return headers[HEADER.result] !== 'unchanged';
  }
}

/** A Standard Schema may fill in defaults, so `defineKind` adds its input type to the object's, without a value. */
type SpecInputOf<Own extends KubeObject<unknown, unknown>> = Own['~specInput'] extends
  | { readonly type: infer Input }
  | undefined
  ? unknown extends Input
    ? Own['spec']
    : Input
  : Own['spec'];
