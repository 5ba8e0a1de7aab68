// Follows an actor or its log while a handle has subscribers, and resumes after failures.
import { type Endpoint, EVENTS_TYPE, type Message, runChannel } from './connection.ts';
import { asRemoteError, backOff, check, isTransient } from './errors.ts';

export interface Observer<Snapshot> {
  next?(snapshot: Snapshot): void;
  error?(error: unknown): void;
}

interface Status {
  readonly connected: boolean;
  readonly error?: Error | undefined;
}

interface Source<Snapshot> {
  /** Resumes after what has been received. */
  request(): [path: string, headers: Record<string, string>];
  /** Gets each message with data. Returns whether the snapshot has changed, or undefined if it is not whole yet. */
  receive(message: Message): boolean | undefined;
  snapshot(connected: boolean, error?: Error): Snapshot;
  /** Returns true to try again after a refusal. */
  recovers?(status: number, failures: number): boolean;
}

export function subscriptions<Snapshot extends Status>(endpoint: Endpoint, source: Source<Snapshot>) {
  const observers = new Set<{ readonly observer: Observer<Snapshot> }>();
  let snapshot = source.snapshot(false);
  let following: AbortController | undefined;
  const publish = (connected: boolean, error?: Error) => {
    snapshot = source.snapshot(connected, error);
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
  const follow = async (signal: AbortSignal) => {
    // Not retry(): the browser's bundle has no Clock.
    for (let failures = 0; !signal.aborted; await backOff(failures++)) {
      try {
        const [path, headers] = source.request();
        const refusal = await runChannel(endpoint, path, { headers, signal }, (message) => {
          failures = 0;
          const hasChanged = message.data ? source.receive(message) : false;
          if (hasChanged || (hasChanged === false && !snapshot.connected)) publish(true);
        });
        if (refusal) await check(refusal, EVENTS_TYPE);
      } catch (thrown) {
        if (signal.aborted) return;
        const error = asRemoteError(thrown);
        const { status } = error;
        if (!isTransient(error) && status < 500 && !source.recovers?.(status, failures)) {
          following = undefined;
          return publish(false, error);
        }
        if (snapshot.connected) publish(false);
      }
    }
  };
  const handle = {
    getSnapshot: () => snapshot,
    subscribe(given: Observer<Snapshot> | ((snapshot: Snapshot) => void)) {
      const entry = { observer: typeof given === 'function' ? { next: given } : given };
      observers.add(entry);
      if (!following) {
        following = new AbortController();
        void follow(following.signal);
      }
      const unsubscribe = () => {
        if (!observers.delete(entry) || observers.size > 0 || !following) return;
        following.abort();
        following = undefined;
        publish(false);
      };
      return { unsubscribe };
    },
  };
  return [handle, publish] as const;
}
