// A handle on one object: read, patch or delete it, or watch it until a condition holds.

import type { ActorId } from '../messaging/identity.ts';
import { waitForActor } from '../messaging/system/waiter.ts';
import { checkedOptions } from '../messaging/verb-options.ts';
import { hasCode, TroupeError } from '../schemas/errors.ts';
import type { KubeObject } from '../schemas/object.ts';
import { atLeast, checkArgument, fields, must, ofType } from '../schemas/options.ts';
import type { CauseSource } from './causes.ts';
import type { Client } from './client.ts';
import type { Patch } from './kind-types.ts';
import { CLIENT_LIMITS } from './limits.ts';
import { recentEvents } from './recent-events.ts';
import { type KindName, qualifiedKindName } from './target.ts';
import type { DeleteOptions, PatchOptions, UntilOptions, WatchEvent, WatchOptions } from './types.ts';
import { WaitFailure } from './wait-failure.ts';

export const UNTIL_OPTIONS = fields<UntilOptions>({
  withinMs: atLeast(0),
  timeoutMs: atLeast(0),
  expected: ofType('string'),
  signal: must('an AbortSignal', (signal) => signal instanceof AbortSignal),
});
const GONE_OPTIONS = fields({ ...UNTIL_OPTIONS.fields, uid: ofType('string') });

export type ObjectSource = Pick<Client, 'get' | 'patch' | 'delete' | 'watch' | 'clock'>;

/** A handle on a named object, which need not exist. */
export class ObjectRef<T extends KubeObject<unknown, unknown>> {
  protected readonly id: ActorId;
  readonly #client: ObjectSource;
  readonly #kindName: string;
  readonly #singular: string;
  /** Undefined for an actor, which has `why()`. */
  readonly #causes: CauseSource | undefined;

  /** @internal */
  constructor(client: ObjectSource, kind: KindName, id: ActorId, causes?: CauseSource) {
    this.#client = client;
    this.#causes = causes;
    this.#kindName = qualifiedKindName(kind);
    this.#singular = kind.singular;
    this.id = id;
  }

  /** Errors: `NOT_FOUND`. */
  async get(): Promise<T> {
    return (await this.#client.get(this.#kindName, this.path)) as T;
  }

  /** Applies a JSON merge patch. Unknown fields are refused by default. Errors: `NOT_FOUND`, `INVALID`, `CONFLICT`. */
  async patch(patch: Patch<T>, options: PatchOptions = {}): Promise<T> {
    return (await this.#client.patch(this.#kindName, this.path, patch, {
      fieldValidation: 'Strict',
      ...options,
    })) as T;
  }

  /** The object if it exists, then each revision of it, without bookmarks. */
  watch(options: Pick<WatchOptions, 'resourceVersion' | 'signal'> = {}): AsyncIterable<WatchEvent<T>> {
    checkedOptions('watch', options, ['resourceVersion', 'signal']);
    return withoutBookmarks<T>(this.#watch(options));
  }

  /**
   * Resolves with the object as soon as `predicate` is true; `undefined`, as from `?.`, counts as false. Survives
   * lost hosts and server restarts. Errors: `TIMEOUT`, with the expected condition, the last observed state, its cause
   * and recent Events; also when `signal` aborts, with its reason as the `cause`.
   */
  async until(predicate: (object: T) => boolean | undefined, options: UntilOptions = {}): Promise<T> {
    checkArgument(UNTIL_OPTIONS, options, 'until: options');
    const expected = options.expected ?? sourceOf(predicate);
    const found = await this.#wait((object) => object !== undefined && predicate(object), expected, options);
    return found!;
  }

  /**
   * As `until`, but a deletion of the object fails the wait.
   * @internal
   */
  async untilFinal(predicate: (object: T) => boolean, awaited: string, options: UntilOptions): Promise<T> {
    checkArgument(UNTIL_OPTIONS, options, 'untilComplete: options');
    let hasExisted = false;
    const isTrue = (object: T | undefined): boolean => {
      if (!object && hasExisted)
        throw new TroupeError('INVALID', `${this.#singular} ${this.path} was deleted`);
      hasExisted = object !== undefined;
      return object !== undefined && predicate(object);
    };
    return (await this.#wait(isTrue, options.expected ?? awaited, options))!;
  }

  /** Resolves when the object is deleted or replaced by another of the same name. `uid` selects the instance. */
  async untilGone(options: UntilOptions & { readonly uid?: string } = {}): Promise<void> {
    checkArgument(GONE_OPTIONS, options, 'untilGone: options');
    const { uid, expected = 'deleted' } = options;
    await this.#wait(
      (object) => object === undefined || (uid ?? object.metadata.uid) !== object.metadata.uid,
      expected,
      options,
    );
  }

  /** Resolves when the deletion is stored; the object may still be terminating. Errors: `NOT_FOUND`, `CONFLICT`. */
  delete(options?: DeleteOptions): Promise<KubeObject> {
    return this.#client.delete(this.#kindName, this.path, options);
  }

  protected get path(): string {
    return `${this.id.namespace}/${this.id.name}`;
  }

  #watch(options: WatchOptions): AsyncIterable<WatchEvent> {
    const { namespace, name } = this.id;
    return this.#client.watch(this.#kindName, {
      ...options,
      namespace,
      fieldSelector: `metadata.name=${name.replace(/[\\,=]/g, '\\$&')}`,
    });
  }

  #wait(
    isTrue: (object: T | undefined) => boolean | undefined,
    expected: string,
    options: UntilOptions,
  ): Promise<T | undefined> {
    return waitForActor(() => this.#watchUntil(isTrue, expected, options), this.id.plural);
  }

  async #watchUntil(
    isTrue: (object: T | undefined) => boolean | undefined,
    expected: string,
    options: UntilOptions,
  ): Promise<T | undefined> {
    const { timeoutMs = CLIENT_LIMITS.untilMs, withinMs = timeoutMs, signal } = options;
    const { name } = this.id;
    const ended = new AbortController();
    const end = () => ended.abort();
    if (signal?.aborted) end();
    signal?.addEventListener('abort', end);
    const timer = this.#client.clock.after(withinMs, end);
    let object: T | undefined;
    let synced = false;
    let failure: WaitFailure | undefined;
    try {
      for await (const { type, object: changed } of this.#watch({ signal: ended.signal })) {
        if (type === 'BOOKMARK') synced = true;
        else if (changed.metadata.name !== name) continue;
        else object = type === 'DELETED' ? undefined : (changed as T);
        if ((object !== undefined || synced) && isTrue(object)) return object;
      }
    } catch (error) {
      if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) {
        const message = `${this.#describeWait(object, synced, expected)}: ${error.message}`;
        throw new TroupeError(error.code, message, { cause: error });
      }
      if (!(error instanceof WaitFailure)) throw error;
      failure = error;
    } finally {
      timer.cancel();
      signal?.removeEventListener('abort', end);
    }
    if (failure) throw new TroupeError(failure.code, failure.message + (await this.#evidence(object!)));
    const limit = ended.signal.aborted ? `timed out after ${withinMs} ms` : 'the client was closed';
    const why = signal?.aborted ? 'the wait was aborted' : limit;
    const isTimeout = signal?.aborted ? signal.reason?.name === 'TimeoutError' : ended.signal.aborted;
    const events = object && isTimeout ? await this.#evidence(object) : '';
    throw new TroupeError('TIMEOUT', `${why}: ${this.#describeWait(object, synced, expected)}${events}`, {
      cause: signal?.reason,
    });
  }

  /** Lines for the error of a wait. A test's teardown deletes what they are read from. */
  async #evidence(object: T): Promise<string> {
    const events = await recentEvents(this.#client, object);
    if (!this.#causes) return events;
    const { causeText } = await import('./causes.ts');
    return events + (await causeText(this.#causes, object as KubeObject));
  }

  /** Summarizes the object's state in one line, for a timeout error. */
  protected summary(object: T): string {
    const { conditions, ...fields } = (object as KubeObject).status ?? {};
    const { deletionTimestamp, finalizers = [] } = object.metadata;
    const states = (Array.isArray(conditions) ? conditions : []).map(
      (one) => `${one?.type}=${one?.status}${one?.reason ? ` (${one.reason})` : ''}`,
    );
    const deletion = deletionTimestamp ? [`terminating with finalizers [${finalizers.join(', ')}]`] : [];
    return [...deletion, `status ${JSON.stringify(fields).slice(0, 500)}`, ...states]
      .join(', ')
      .slice(0, 1_000);
  }

  #describeWait(object: T | undefined, synced: boolean, expected: string): string {
    const absent = synced ? `there is no such ${this.#singular}` : 'no response from the cluster';
    const actual = object ? this.summary(object) : absent;
    const phase = object ? (object as KubeObject).status?.phase : 'none';
    const name = (object?.metadata ?? this.id).namespace ? this.path : this.id.name;
    return `${this.#singular} ${name}: ${phase ? `phase ${phase}; ` : ''}expected ${expected}; actual: ${actual}`;
  }
}

/** A bookmark carries no object of the kind, so typed watches omit it. */
export async function* withoutBookmarks<T extends KubeObject<unknown, unknown>>(
  events: AsyncIterable<WatchEvent>,
): AsyncIterable<WatchEvent<T>> {
  for await (const event of events) if (event.type !== 'BOOKMARK') yield event as WatchEvent<T>;
}

function sourceOf(predicate: (object: never) => unknown): string {
  const text = predicate.toString().replace(/\s+/g, ' ');
  return text.length <= 160 ? text : `${text.slice(0, 160)}…`;
}
