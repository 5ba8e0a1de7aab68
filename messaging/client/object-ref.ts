// A handle on one object: read it, delete it, or wait for a condition by a watch.
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { groupOf, type Kind } from '../../schemas/kind.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { ActorId } from '../identity.ts';
import type { Client } from './client.ts';
import { CLIENT_LIMITS } from './limits.ts';
import type { DeleteOptions, UntilOptions } from './types.ts';

export type ObjectSource = Pick<Client, 'get' | 'delete' | 'watch' | 'clock'>;

/** An object by its name. It need not exist. */
export class ObjectRef<T extends KubeObject<any, any>> {
  protected readonly id: ActorId;
  readonly #client: ObjectSource;
  readonly #word: string;
  readonly #singular: string;

  /** @internal */
  constructor(client: ObjectSource, kind: Kind, id: ActorId) {
    this.#client = client;
    this.#word = kind.resource ? `${kind.resource}.${groupOf(kind)}` : kind.plural;
    this.#singular = kind.singular;
    this.id = id;
  }

  /** Errors: `NOT_FOUND`. */
  async get(): Promise<T> {
    return (await this.#client.get(this.#word, this.path)) as T;
  }

  /**
   * Resolves with the object as soon as `predicate` is true. Survives lost hosts and server restarts. Errors:
   * `TIMEOUT`, with the phase, the expected condition and the last observed state.
   */
  async until(predicate: (object: T) => boolean, options: UntilOptions = {}): Promise<T> {
    const expected = options.expected ?? sourceOf(predicate);
    const found = await this.#wait((object) => object !== undefined && predicate(object), expected, options);
    return found!;
  }

  /** Resolves when the object is deleted or replaced by another of the same name. `uid` selects the instance. */
  async untilGone(options: UntilOptions & { readonly uid?: string } = {}): Promise<void> {
    const { uid, expected = 'deleted' } = options;
    await this.#wait(
      (object) => object === undefined || (uid ?? object.metadata.uid) !== object.metadata.uid,
      expected,
      options,
    );
  }

  /** Resolves when the deletion is stored; the object may still be terminating. Errors: `NOT_FOUND`, `CONFLICT`. */
  delete(options?: DeleteOptions): Promise<KubeObject> {
    return this.#client.delete(this.#word, this.path, options);
  }

  protected get path(): string {
    return `${this.id.namespace}/${this.id.name}`;
  }

  async #wait(
    isTrue: (object: T | undefined) => boolean,
    expected: string,
    options: UntilOptions,
  ): Promise<T | undefined> {
    const { withinMs = CLIENT_LIMITS.untilMs, signal } = options;
    const { namespace, name } = this.id;
    const ended = new AbortController();
    const end = () => ended.abort();
    if (signal?.aborted) end();
    signal?.addEventListener('abort', end);
    const timer = this.#client.clock.after(withinMs, end);
    let object: T | undefined;
    let synced = false;
    try {
      const criteria = { namespace, fieldSelector: `metadata.name=${name}`, signal: ended.signal };
      for await (const { type, object: changed } of this.#client.watch(this.#word, criteria)) {
        if (type === 'BOOKMARK') synced = true;
        else if (changed.metadata.name !== name) continue;
        else object = type === 'DELETED' ? undefined : (changed as T);
        if ((object !== undefined || synced) && isTrue(object)) return object;
      }
    } catch (error) {
      if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
      throw new TroupeError(error.code, `${this.#waited(object, synced, expected)}: ${error.message}`, {
        cause: error,
      });
    } finally {
      timer.cancel();
      signal?.removeEventListener('abort', end);
    }
    const why = signal?.aborted ? 'the wait was aborted' : `timed out after ${withinMs} ms`;
    throw new TroupeError('TIMEOUT', `${why}: ${this.#waited(object, synced, expected)}`);
  }

  /** The state of the object in one line, for the error of a timeout. */
  protected summary(object: T): string {
    return JSON.stringify(object.status ?? {}).slice(0, 500);
  }

  #waited(object: T | undefined, synced: boolean, expected: string): string {
    const absent = synced ? `there is no such ${this.#singular}` : 'no response from the cluster';
    const actual = object ? this.summary(object) : absent;
    const phase = object?.status?.phase ?? 'none';
    return `${this.#singular} ${this.path}: phase ${phase}; expected ${expected}; actual: ${actual}`;
  }
}

function sourceOf(predicate: (object: never) => boolean): string {
  const text = predicate.toString().replace(/\s+/g, ' ');
  return text.length <= 160 ? text : `${text.slice(0, 160)}…`;
}
