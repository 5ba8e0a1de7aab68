// One request of the call contract, what its caller sees, and the way in which the library makes it.
import type { App } from 'troupe/actors';

/** The end user of each request whose sender can name one. Actors, streams and the CLI cannot. */
export const USER = 'ada';

export interface Call {
  readonly kind: 'Bill' | 'Wallet' | 'Till';
  readonly id: string;
  readonly event: { readonly type: string; readonly input?: unknown; readonly call?: string };
  readonly key: string;
  readonly user?: string;
  readonly until?: string;
  /** The caller gives up after this long, if it has such an option. */
  readonly withinMs?: number;
}

export interface Seen {
  readonly result?: any;
  readonly code?: string;
  /** All that the error shows. */
  readonly text?: string;
  readonly applied?: boolean;
}

export function libraryCall(app: Pick<App, 'actor'>, kinds: Record<string, any>, call: Call): Promise<Seen> {
  const { kind, id, event, key: requestId, until, withinMs } = call;
  return seenOf(
    (app.actor(kinds[kind], id) as any).ask(event, {
      requestId,
      caller: call.user,
      ...(until && { until, withinMs }),
    }),
  );
}

export function seenOf(asked: Promise<unknown>): Promise<Seen> {
  return asked.then(
    (result) => ({ result }),
    ({ code, message, details }) => ({ code, text: message, applied: details?.applied === true }),
  );
}
