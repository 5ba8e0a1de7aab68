// A handle on an actor behind `app.handler()`, with the `send`, `subscribe` and `getSnapshot` of an xstate actor.
import type { Plain } from '../schemas/custom/tagged-values.ts';
import { REMOTE_ACTOR_OPTIONS, type RemoteActorOptions, warnOfUnknown } from './options.ts';
import { type Fetch, type Follower, follow, poster, RemoteError } from './requests.ts';
import {
  LOADING,
  type RemoteKind,
  type RemoteSnapshot,
  type SnapshotData,
  type StateOf,
  snapshotOf,
  type TypesOf,
} from './snapshot.ts';

interface Observer<Snapshot> {
  next?(snapshot: Snapshot): void;
  error?(error: unknown): void;
}

type Answer<
  Kind extends RemoteKind,
  Type,
  Replies = NonNullable<TypesOf<Kind>['replies']>,
> = Type extends keyof Replies
  ? Replies[Type] extends (state: never) => infer Reply
    ? Plain<Reply>
    : RemoteSnapshot<Kind>
  : RemoteSnapshot<Kind>;

/** Events are applied once each, in the order of the calls. All errors are {@link RemoteError}s. */
export interface RemoteActor<Kind extends RemoteKind = RemoteKind> {
  /** The last snapshot received. It changes only while the actor has a subscriber. */
  getSnapshot(): RemoteSnapshot<Kind>;
  /** The first subscriber opens the stream, and the last one to leave closes it. */
  subscribe(observer: Observer<RemoteSnapshot<Kind>> | ((snapshot: RemoteSnapshot<Kind>) => void)): {
    unsubscribe(): void;
  };
  /** Resolves after the commit, to whether the current state handled the event. */
  send(event: Plain<TypesOf<Kind>['event']>): Promise<boolean>;
  /**
   * Resolves to the kind's declared reply, or else to the snapshot after the event. With `until`, it waits up to
   * `withinMs` (default and maximum: 60,000) for one of these states, without delaying later events.
   */
  ask<Type extends string>(
    event: Plain<TypesOf<Kind>['event']> & { readonly type: Type },
    options?: { readonly until?: StateOf<Kind> | readonly StateOf<Kind>[]; readonly withinMs?: number },
  ): Promise<Answer<Kind, Type>>;
}

/** The events that may wait for their turn, as while the page is offline. */
const MAX_WAITING = 1_000;
const MAX_WAIT_MS = 60_000;

/**
 * `url` is `<basePath>/<plural>/<id>`, with the ID passed through `encodeURIComponent`. No request is made until the
 * handle is used.
 *
 * @example
 * const booking = remoteActor<typeof Booking>('/actors/bookings/b1');
 * const isPaid = useSelector(booking, (snapshot) => snapshot.matches('paid'));
 */
export function remoteActor<Kind extends RemoteKind = RemoteKind>(
  url: string,
  options: RemoteActorOptions = {},
): RemoteActor<Kind> {
  warnOfUnknown('remoteActor', options, Object.keys(REMOTE_ACTOR_OPTIONS));
  const { fetch: given = (...args) => fetch(...args) } = options;
  const request: Fetch = (path, init) => given(url + path, init);
  let previous: Promise<unknown> = Promise.resolve();
  let waiting = 0;
  const inTurn = <T>(work: () => Promise<T>): Promise<T> => {
    if (waiting >= MAX_WAITING)
      throw new RemoteError(0, { code: 'TOO_MANY_REQUESTS', message: `${waiting} events are waiting` });
    waiting += 1;
    const result = previous.then(work).finally(() => (waiting -= 1));
    previous = result.catch(() => {});
    return result;
  };
  return {
    ...subscriptions<Kind>(request),
    async send(event) {
      const post = poster(request, event);
      return (await inTurn(() => post(() => '/send'))).handled as boolean;
    },
    async ask(event, { until, withinMs = MAX_WAIT_MS, ...others } = {}) {
      warnOfUnknown('ask', others, ['until', 'withinMs']);
      if (!(withinMs > 0 && withinMs <= MAX_WAIT_MS))
        throw new RemoteError(0, {
          code: 'BAD_REQUEST',
          message: `withinMs must be from 1 to ${MAX_WAIT_MS}`,
        });
      const post = poster(request, event);
      const states = until === undefined ? [] : ([until].flat() as string[]);
      const path = `/ask?${new URLSearchParams(states.map((state): [string, string] => ['until', state]))}`;
      // The event's turn ends at its commit. The wait is a second request with the same key.
      let answer = await inTurn(() => post(() => path, states.length > 0 ? { prefer: 'respond-async' } : {}));
      if (answer.applied) {
        const endsAt = Date.now() + withinMs;
        const waitPath = () => `${path}&withinMs=${Math.max(1, Math.ceil(endsAt - Date.now()))}`;
        answer = await post(waitPath, {}, withinMs);
      }
      return (answer.snapshot ? snapshotOf(answer.snapshot as SnapshotData, true) : answer.reply) as never;
    },
  };
}

function subscriptions<Kind extends RemoteKind>(
  request: Fetch,
): Pick<RemoteActor<Kind>, 'getSnapshot' | 'subscribe'> {
  const observers = new Set<{ readonly observer: Observer<RemoteSnapshot<Kind>> }>();
  let data = LOADING;
  let snapshot = snapshotOf<Kind>(data, false);
  let stream: AbortController | undefined;
  const publish = (connected: boolean, error?: Error) => {
    snapshot = snapshotOf(error ? { ...data, status: 'error', error } : data, connected);
    for (const { observer } of [...observers]) {
      try {
        if (snapshot.error && observer.error) observer.error(snapshot.error);
        else observer.next?.(snapshot);
      } catch (thrown) {
        // As in xstate, one observer's exception is reported and does not affect the others.
        setTimeout(() => {
          throw thrown;
        });
      }
    }
  };
  const follower: Follower = {
    revision: () => (data === LOADING ? undefined : data.revision),
    next(received) {
      data = received ?? data;
      if (received || !snapshot.connected) publish(true);
    },
    disconnected: () => snapshot.connected && publish(false),
  };
  return {
    getSnapshot: () => snapshot,
    subscribe(given) {
      const entry = { observer: typeof given === 'function' ? { next: given } : given };
      observers.add(entry);
      if (!stream) {
        stream = new AbortController();
        follow(request, follower, stream.signal).catch((error: Error) => {
          stream = undefined;
          publish(false, error);
        });
      }
      const unsubscribe = () => {
        if (!observers.delete(entry) || observers.size > 0 || !stream) return;
        stream.abort();
        stream = undefined;
        publish(false);
      };
      return { unsubscribe };
    },
  };
}
