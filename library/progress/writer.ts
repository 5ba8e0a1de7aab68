// `progressOf`: text that a running invocation shows to the followers of its actor, without commits.
import type { AnyActorRef } from 'xstate';
import { type EffectScope, refOf, scopeOfInvocation } from '../../actors/machines/index.ts';
import { backgroundOf } from '../../messaging/background-clock.ts';
import { encode } from '../../messaging/envelope.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { Timer } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { refuse } from '../../schemas/options.ts';
import { PROGRESS_LIMITS as LIMITS, type ProgressPiece } from './protocol.ts';

/** A text that followers see while its invocation runs. It is never stored. */
export interface Progress {
  /** The text so far. */
  readonly text: string;
  append(text: string): void;
  /** Replaces the text. */
  set(text: string): void;
}

const byInvocation = new WeakMap<object, Map<string, Progress>>();

/**
 * The progress with this name of the invocation whose `self` is given. It starts empty, which replaces the text of an
 * earlier run. If the kind has `publicProgress`, a page sees it in `snapshot.progress`. Errors: `BAD_REQUEST`.
 *
 * @example
 * ```ts
 * const write = fromPromise(async ({ self }) => {
 *   const answer = progressOf(self, 'answer');
 *   for (const token of ['Hello', ', world']) answer.append(token);
 *   return answer.text;
 * });
 * ```
 */
export function progressOf(self: Pick<AnyActorRef, 'sessionId'>, name: string): Progress {
  if (typeof self?.sessionId !== 'string') refuse('progressOf', 'takes the `self` of an invocation');
  if (typeof name !== 'string' || name === '' || name.length > 256)
    refuse('progress', 'the name must be a string of 1 to 256 characters');
  const all = byInvocation.get(self) ?? new Map<string, Progress>();
  byInvocation.set(self, all);
  if (!all.has(name)) {
    if (all.size >= LIMITS.texts) refuse('progress', `an invocation can have at most ${LIMITS.texts} names`);
    const scope = scopeOfInvocation(self);
    all.set(
      name,
      progressTo(scope?.signal.aborted === false ? new Publisher(scope, refOf(self)!, name) : undefined),
    );
  }
  return all.get(name)!;
}

function progressTo(publisher: Publisher | undefined): Progress {
  let text = '';
  const checked = (given: unknown) =>
    typeof given === 'string' ? given : refuse('progress', `the text must be a string, not ${typeof given}`);
  return {
    get text() {
      return text;
    },
    append(more) {
      text += checked(more);
      publisher?.update(text, false);
    },
    set(whole) {
      const isReplaced = !checked(whole).startsWith(text);
      text = whole;
      publisher?.update(text, isReplaced);
    },
  };
}

/** Publishes one text until its invocation stops. A failure to publish never fails the invocation. */
class Publisher {
  readonly #scope: EffectScope;
  readonly #subject: string;
  readonly #source: Pick<ProgressPiece, 'uid' | 'ref' | 'name'>;
  readonly #timers: { batch?: Timer; resend?: Timer; heartbeat?: Timer } = {};
  readonly #warned = new Set<string>();
  #edition: ProgressPiece['edition'];
  #text = '';
  #sent = 0;

  constructor(scope: EffectScope, ref: number, name: string) {
    const { bus, clock } = scope.world;
    const subjects = subjectsOf(scope.cluster);
    this.#scope = scope;
    this.#subject = subjects.progress(scope.self);
    this.#source = { uid: scope.uid, ref, name };
    this.#edition = [scope.fence, clock.now(), 0];
    const requests = bus.subscribe(subjects.progressRequest(scope.self), () => {
      this.#timers.resend ??= clock.after(LIMITS.resendMs, () => {
        this.#timers.resend = undefined;
        this.#sent = 0;
        this.#publish();
      });
    });
    scope.signal.addEventListener('abort', () => {
      requests.unsubscribe();
      for (const timer of Object.values(this.#timers)) timer?.cancel();
    });
    this.#heartbeat();
  }

  update(text: string, isReplaced: boolean): void {
    if (this.#scope.signal.aborted) return;
    this.#text = text;
    if (isReplaced) {
      const [revision, startedAt, counter] = this.#edition;
      this.#edition = [revision, startedAt, counter + 1];
      this.#sent = 0;
    }
    this.#timers.batch ??= this.#scope.world.clock.after(LIMITS.batchMs, () => {
      this.#timers.batch = undefined;
      this.#publish();
    });
  }

  #heartbeat(): void {
    this.#publish();
    this.#timers.heartbeat = backgroundOf(this.#scope.world.clock).after(LIMITS.heartbeatMs, () =>
      this.#heartbeat(),
    );
  }

  #publish(): void {
    const end = Math.min(this.#text.length, LIMITS.length);
    if (end < this.#text.length) this.#warn(`followers get only the first ${end} characters of progress`);
    try {
      do {
        const at = this.#sent;
        const text = this.#text.slice(at, Math.min(end, at + LIMITS.pieceLength));
        const piece: ProgressPiece = { ...this.#source, edition: this.#edition, at, text };
        this.#scope.world.bus.publish(this.#subject, encode(piece));
        this.#sent += text.length;
      } while (this.#sent < end);
    } catch (error) {
      this.#warn('progress cannot be published', { message: String(error) });
    }
  }

  #warn(text: string, fields: object = {}): void {
    if (this.#warned.has(text)) return;
    this.#warned.add(text);
    this.#scope.world.trace.log('warn', text, {
      key: keyOf(this.#scope.self),
      name: this.#source.name,
      ...fields,
    });
  }
}
