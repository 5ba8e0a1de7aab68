// A typed handle on one object of a kind from `defineKind`.

import type { UntypedObject } from '../../schemas/any.ts';
import type { Kind } from '../../schemas/kind.ts';
import type { ObjectMeta } from '../../schemas/object.ts';
import { HEADER } from '../envelope.ts';
import type { ActorId } from '../identity.ts';
import { ObjectRef, type ObjectSource } from './object-ref.ts';
import type { RawClient } from './raw-client.ts';
import type { RequestIdOption } from './types.ts';

/** A kind with the types of its objects and of the events that it accepts. */
export interface TypedKind<Own, Event> {
  readonly kind: Kind;
  /** For type inference only. It has no value. */
  readonly types?: { readonly object: Own; readonly event: Event };
}

/** Writes fail with `NO_HOST` while no service hosts the kind. */
export class ActorRef<Own extends UntypedObject, Event> extends ObjectRef<Own> {
  readonly #rawClient: RawClient;
  readonly #kind: Kind;

  /** @internal */
  constructor(client: ObjectSource & { readonly raw: RawClient }, kind: Kind, id: ActorId) {
    super(client, kind, id);
    this.#rawClient = client.raw;
    this.#kind = kind;
  }

  /** Creates the object, or updates its spec. Errors: `INVALID`. */
  async apply(
    spec: Own['spec'],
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
  async send(event: Event, options?: RequestIdOption): Promise<boolean> {
    const { headers } = await this.#rawClient.ask('send', this.id, { body: event, options });
    return headers[HEADER.result] !== 'unchanged';
  }

  /** Resolves to the object after the event. Errors: `NOT_FOUND`; `CONFLICT` when the state does not handle it. */
  async ask(event: Event, options?: RequestIdOption): Promise<Own> {
    return (await this.#rawClient.ask('ask', this.id, { body: event, options })).value as Own;
  }
}
