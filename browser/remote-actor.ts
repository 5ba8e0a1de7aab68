// A handle on an actor behind `app.handler()`, with the `send`, `subscribe` and `getSnapshot` of an xstate actor.

import type { ProgressUpdate, TextPatch } from '../schemas/custom/page-protocol.ts';
import type { Plain } from '../schemas/custom/tagged-values.ts';
import { type Endpoint, endpointOf } from './connection.ts';
import { RemoteError } from './errors.ts';
import { methodsOf, type RemoteCalls } from './methods.ts';
import {
  ASK_OPTIONS,
  checkOptions,
  MAX_WAIT_MS,
  REMOTE_ACTOR_OPTIONS,
  type RemoteActorOptions,
} from './options.ts';
import { Post } from './post.ts';
import {
  type InternalOf,
  LOADING,
  type RemoteKind,
  type RemoteSnapshot,
  type SnapshotData,
  type StateOf,
  snapshotOf,
  type TypesOf,
} from './snapshot.ts';
import { type Observer, subscriptions } from './subscriptions.ts';
import { Turns } from './turns.ts';

type EventOf<Kind extends RemoteKind> = Plain<
  Exclude<TypesOf<Kind>['event'], { readonly type: InternalOf<Kind> }>
>;

type Answer<
  Kind extends RemoteKind,
  Type,
  Replies = NonNullable<TypesOf<Kind>['replies']>,
> = Type extends keyof Replies
  ? Replies[Type] extends (state: never) => infer Reply
    ? Plain<Reply>
    : RemoteSnapshot<Kind>
  : RemoteSnapshot<Kind>;

/**
 * Events are applied once each, in the order of the calls, which the `queries` of handlers can overtake. All errors are
 * {@link RemoteError}s.
 */
export interface RemoteActor<Kind extends RemoteKind = RemoteKind> {
  /** The last snapshot received. It changes only while the actor has a subscriber. */
  getSnapshot(): RemoteSnapshot<Kind>;
  /** The actor is followed while it has a subscriber. All handles of a page share one connection. */
  subscribe(observer: Observer<RemoteSnapshot<Kind>> | ((snapshot: RemoteSnapshot<Kind>) => void)): {
    unsubscribe(): void;
  };
  /** Resolves after the commit, to whether the current state handled the event. */
  send(event: EventOf<Kind>): Promise<boolean>;
  /**
   * Resolves to the kind's declared reply, or else to the snapshot after the event. With `until`, it waits up to
   * `withinMs` (default and maximum: 60,000) for one of these states, without delaying later events.
   */
  ask<Type extends string>(
    event: EventOf<Kind> & { readonly type: Type },
    options?: { readonly until?: StateOf<Kind> | readonly StateOf<Kind>[]; readonly withinMs?: number },
  ): Promise<Answer<Kind, Type>>;
}

/**
 * `url` is `<basePath>/<plural>/<id>`, with the ID passed through `encodeURIComponent`. No request is made until the
 * handle is used.
 *
 * @example
 * const booking = remoteActor<typeof Booking>('/actors/bookings/b1');
 * const isPaid = useSelector(booking, (snapshot) => snapshot.matches('paid'));
 * await remoteActor<typeof Room>('/actors/rooms/lobby').call.post('hello');
 */
export function remoteActor<Kind extends RemoteKind = RemoteKind>(
  url: string,
  options: RemoteActorOptions = {},
): RemoteActor<Kind> & RemoteCalls<Kind> {
  checkOptions('remoteActor', options, REMOTE_ACTOR_OPTIONS);
  const endpoint = endpointOf(url, options);
  const turns = new Turns();
  const postOf = (event: unknown) => new Post(endpoint, event, (queries) => turns.exempt(queries));
  const call = async (type: string, input: unknown) => {
    const post = postOf({ type, input });
    const { reply } = await turns.run(() => post.send(() => '/ask'), type);
    if (post.queries) return post.queries.includes(type) ? reply : (reply as { output?: unknown }).output;
    const message = 'call needs a kind of defineHandlers, and the headers Accept and Idempotency-Key';
    throw new RemoteError(0, { code: 'BAD_REQUEST', message, applied: true });
  };
  return {
    ...snapshots<Kind>(endpoint),
    call: methodsOf(call) as never,
    async send(event) {
      const post = postOf(event);
      return (await turns.run(() => post.send(() => '/send'))).handled as boolean;
    },
    async ask(event, options = {}) {
      checkOptions('ask', options, ASK_OPTIONS);
      const { until, withinMs = MAX_WAIT_MS } = options;
      const post = postOf(event);
      const states = until === undefined ? [] : ([until].flat() as string[]);
      const path = `/ask?${new URLSearchParams(states.map((state): [string, string] => ['until', state]))}`;
      // The event's turn ends at its commit. The wait is a second request with the same key.
      const headers = states.length > 0 ? { prefer: 'respond-async' } : {};
      let answer = await turns.run(() => post.send(() => path, headers), event?.type);
      if (answer.applied) answer = await post.wait(path, withinMs);
      return (answer.snapshot ? snapshotOf(answer.snapshot as SnapshotData, true) : answer.reply) as never;
    },
  };
}

const isSame = (one: unknown, other: unknown) => JSON.stringify(one) === JSON.stringify(other);

function snapshots<Kind extends RemoteKind>(
  endpoint: Endpoint,
): Pick<RemoteActor<Kind>, 'getSnapshot' | 'subscribe'> {
  let data = LOADING;
  let json = '';
  let progress: RemoteSnapshot['progress'] = {};
  /** True once the current channel has sent progress. */
  let hasProgress = false;
  /** What the subscribers have. A resumed stream can repeat it. */
  let shown = { data, progress };
  const hasChanged = () => {
    const before = shown;
    shown = { data, progress };
    if (!isSame(before.progress, progress)) return true;
    return !isSame(before.data, { ...data, revision: before.data.revision });
  };
  const [handle] = subscriptions(endpoint, {
    request(): [string, Record<string, string>] {
      hasProgress = false;
      return ['/watch', data === LOADING ? {} : { 'last-event-id': `${data.revision}` }];
    },
    receive(message) {
      if (message.event === 'progress') {
        const { texts, hasSnapshot } = JSON.parse(message.data!) as ProgressUpdate;
        progress = Object.fromEntries(
          Object.entries(texts).map(([name, { at, text }]) => [
            name,
            at ? progress[name]!.slice(0, at) + text : text,
          ]),
        );
        hasProgress = true;
        return hasSnapshot ? undefined : hasChanged();
      }
      if (message.event && message.event !== 'patch') return undefined;
      const parts: TextPatch = message.event ? JSON.parse(message.data!) : [message.data];
      json = parts.map((part) => (typeof part === 'string' ? part : json.slice(...part))).join('');
      const next: SnapshotData = JSON.parse(json);
      // A selector of the context then ignores a change of the state value alone.
      data = isSame(next.context, data.context) ? { ...next, context: data.context } : next;
      // A replica whose release has no progress would never end the texts of another.
      if (!hasProgress && Object.keys(progress).length > 0) progress = {};
      return hasChanged();
    },
    snapshot: (connected, error) =>
      snapshotOf<Kind>(error ? { ...data, status: 'error', error } : data, connected, progress),
  });
  return handle;
}
