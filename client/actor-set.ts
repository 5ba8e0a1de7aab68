// A typed handle on the actors that a selector or a cause selects. Each of its methods runs a BulkOperation.
import type { ActorEdit } from '../messaging/actor-operations.ts';
import { type BulkVerb, MAX_RATE } from '../schemas/bulk-operation.ts';
import { eventJson } from '../schemas/custom/tagged-values.ts';
import { TroupeError } from '../schemas/errors.ts';
import type { Kind } from '../schemas/kind.ts';
import { checkArgument, fields, integer, must, ofType, refuse, text } from '../schemas/options.ts';
import {
  type BulkProgress,
  bulkOperationId,
  type FollowOptions,
  followOperation,
  startOperation,
} from './bulk-operations.ts';
import type { Requester } from './request.ts';
import { DEFAULT_NAMESPACE, qualifiedKindName } from './target.ts';

/** An actor must match all that is given. To select every actor, set `all`. */
export interface ActorSelector {
  /** Only actors with these labels are selected, as in `tier=gold`. Default: any labels. */
  readonly labelSelector?: string;
  /**
   * Only actors with these fields are selected, as in `state=held`. It takes the same fields as a list. Default: any
   * values.
   */
  readonly fieldSelector?: string;
  /** Only actors that have failed with this cause are selected. `failures` gives its ID. Default: none. */
  readonly cause?: string;
  /**
   * Selects every actor, and cannot be combined with a selector or a cause. It is required without them, so that
   * you do not change all actors by accident.
   */
  readonly all?: true;
  /** Actors are selected in this namespace. Default: `default`, or the namespace of the pod. */
  readonly namespace?: string;
  /** If true, actors are selected in all namespaces. Default: false. */
  readonly allNamespaces?: boolean;
}

export interface BulkOptions extends FollowOptions {
  /** If true, the operation only counts the actors, and changes none. Default: false. */
  readonly dryRun?: boolean;
  /** The operation takes at most this many actors a second, to leave room for other callers. Default: 200. */
  readonly rate?: number;
  /**
   * While an operation of this name exists, a repeated call follows it instead of starting another. Default: a new
   * name.
   */
  readonly name?: string;
}

const selection = must('a non-empty string', (value) => typeof value === 'string' && /[^\s,]/.test(value));

export const ACTOR_SELECTOR = fields<ActorSelector>({
  labelSelector: selection,
  fieldSelector: selection,
  cause: selection,
  all: must('true', (value) => value === true),
  namespace: text,
  allNamespaces: ofType('boolean'),
});

export const BULK_OPTIONS = fields<BulkOptions>({
  dryRun: ofType('boolean'),
  rate: integer(1, MAX_RATE),
  name: text,
  onProgress: ofType('function'),
  signal: must('an AbortSignal', (signal) => signal instanceof AbortSignal),
});

/**
 * Each method applies the method of `ActorRef` with that name once to each selected actor, and resolves at the end.
 * The operation is stored, so it goes on if this process or a replica exits. Errors: `CONFLICT` if it has failed for
 * any actor, with its last progress in the error's `result`; `BAD_REQUEST`, `INVALID`, `FORBIDDEN`.
 */
export class ActorSet<Event, State extends string = string> {
  readonly #requester: Requester;
  readonly #kind: Kind;
  readonly #selector: ActorSelector;

  /** @internal */
  constructor(requester: Requester, kind: Kind, selector: ActorSelector) {
    if (!kind?.resource) refuse('actors: kind', 'must be a result of defineKind or defineHandlers');
    checkArgument(ACTOR_SELECTOR, selector, 'actors: selector');
    const { labelSelector, fieldSelector, cause, all } = selector;
    if (((labelSelector ?? fieldSelector ?? cause) === undefined) !== (all === true))
      refuse('actors: selector', 'must have a labelSelector, a fieldSelector or a cause, or else all: true');
    this.#requester = requester;
    this.#kind = kind;
    this.#selector = { ...selector };
  }

  /** Continues failed work, and redelivers dead letters in their order, also to actors that do not exist yet. */
  retry(options?: BulkOptions): Promise<BulkProgress> {
    return this.#apply('retry', options);
  }

  /** Gives failed work up. */
  cancel(options?: BulkOptions): Promise<BulkProgress> {
    return this.#apply('cancel', options);
  }

  async edit(edit: Omit<ActorEdit<State>, 'revision'>, options?: BulkOptions): Promise<BulkProgress> {
    return this.#apply('edit', options, eventJson(edit, 'edit'));
  }

  /** An actor whose state does not handle the event counts as `unchanged`, and a call that throws as `failed`. */
  async send(event: Event, options?: BulkOptions): Promise<BulkProgress> {
    return this.#apply('send', options, eventJson(event));
  }

  pause(options?: BulkOptions): Promise<BulkProgress> {
    return this.#apply('pause', options);
  }

  resume(options?: BulkOptions): Promise<BulkProgress> {
    return this.#apply('resume', options);
  }

  delete(options?: BulkOptions): Promise<BulkProgress> {
    return this.#apply('delete', options);
  }

  forceDelete(options?: BulkOptions): Promise<BulkProgress> {
    return this.#apply('forcedelete', options);
  }

  erase(options?: BulkOptions): Promise<BulkProgress> {
    return this.#apply('erase', options);
  }

  async #apply(verb: BulkVerb, options?: BulkOptions, body?: unknown): Promise<BulkProgress> {
    const result = await this.run(verb, options, body);
    const { name, phase, message, actors, failed, failures } = result;
    if (phase !== 'Failed' && failed === 0) return result;
    const reasons = [
      failed > 0 &&
        `failed for ${failed} of ${actors} actors, such as "${failures[0]?.name}": ${failures[0]?.message}`,
      phase === 'Failed' && message !== undefined && `could not go on: ${message}`,
    ];
    const text = `bulk operation "${name}" ${reasons.filter(Boolean).join('; it ')}`;
    throw Object.assign(new TroupeError('CONFLICT', text), { result });
  }

  /** @internal It resolves also if the operation has failed. */
  async run(verb: BulkVerb, options: BulkOptions = {}, body?: unknown): Promise<BulkProgress> {
    checkArgument(BULK_OPTIONS, options, `${verb}: options`);
    options.signal?.throwIfAborted();
    const requester = this.#requester;
    const { namespace = DEFAULT_NAMESPACE, allNamespaces, ...criteria } = this.#selector;
    const { dryRun, rate, name = `${verb}-${this.#kind.resource}-${requester.random.token(8)}` } = options;
    const id = bulkOperationId(namespace, name);
    await startOperation(requester, id, {
      kind: qualifiedKindName(this.#kind),
      verb,
      body: JSON.stringify(body),
      ...criteria,
      allNamespaces: allNamespaces || undefined,
      dryRun: dryRun || undefined,
      rate,
    });
    return followOperation(requester, id, options);
  }
}
