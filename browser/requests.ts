// The HTTP requests of a remote actor: events that are repeated under one idempotency key, and the stream of snapshots.
import { KEEP_ALIVE_MS, type PublicSnapshot } from '../schemas/custom/public-snapshot.ts';

/**
 * `code` is one of Troupe's error codes. After `TIMEOUT` or `INTERNAL` without `applied`, the outcome of an event is
 * unknown. The `cause` of such a `TIMEOUT` is the error of the last attempt, such as a 401.
 */
export class RemoteError extends Error {
  override readonly name = 'RemoteError';
  readonly code: string;
  /** The HTTP status, or 0 if there was no response. */
  readonly status: number;
  /** True if the event is known to be applied. */
  readonly applied: boolean;

  constructor(status: number, problem: { code: string; message: string; applied?: boolean }) {
    super(problem.message);
    this.status = status;
    this.code = problem.code;
    this.applied = problem.applied === true;
  }
}

/** Requests a path below the actor's URL. */
export type Fetch = (path: string, init: RequestInit) => Promise<Response>;

/** An actor remembers a key for two minutes, so no attempt starts later than this after the first. */
const RETRY_MS = 90_000;
/** An attempt that the server does not hold for a state is given up after this long. */
const ATTEMPT_MS = 10_000;

/** Statuses of the handler and of proxies after which the same request may succeed. */
const isTransient = ({ status, applied }: RemoteError): boolean =>
  !applied && [0, 408, 429, 502, 503, 504].includes(status);

/** The handler has not applied an event that it answers with 503. A proxy, whose errors have no code, may have. */
const mayBeApplied = ({ status, code }: RemoteError): boolean =>
  status !== 429 && (status !== 503 || code === 'INTERNAL');

/** The errors that the server has marked as the outcome of the event. Any other describes only its own attempt. */
const outcomes = new WeakSet<RemoteError>();

async function errorOf(response: Response): Promise<RemoteError> {
  const { status } = response;
  const problem = (await response.json().catch(() => {})) as RemoteError | undefined;
  const known: Record<number, string> = { 401: 'UNAUTHORIZED', 403: 'FORBIDDEN', 404: 'NOT_FOUND' };
  const foreign = { code: known[status] ?? 'INTERNAL', message: `the server answered ${status}` };
  if (typeof problem?.code !== 'string') return new RemoteError(status, foreign);
  const error = new RemoteError(status, problem);
  if (typeof problem.applied === 'boolean') outcomes.add(error);
  return error;
}

/** A server that answers every path with its page would otherwise be asked again and again. */
async function check(response: Response, type: string): Promise<void> {
  if (!response.ok) throw await errorOf(response);
  if (!response.headers.get('content-type')?.startsWith(type))
    throw new RemoteError(response.status, {
      code: 'BAD_REQUEST',
      message: 'the URL is not that of an actor',
    });
}

function asRemoteError(error: unknown): RemoteError {
  return error instanceof RemoteError ? error : new RemoteError(0, { code: 'TIMEOUT', message: `${error}` });
}

function backOff(failures: number): Promise<void> {
  const fullMs = Math.min(100 * 2 ** failures, 5_000);
  return new Promise((resolve) => setTimeout(resolve, (fullMs * (1 + Math.random())) / 2));
}

/** Returns a function that posts this event. All its calls and their attempts together apply the event once. */
export function poster(fetch: Fetch, event: unknown) {
  const body = JSON.stringify(event);
  // `randomUUID` is missing on pages that are not served over HTTPS.
  const key = crypto.getRandomValues(new Uint32Array(4)).join('-');
  let endsAt: number | undefined;
  let applied = false;
  return async (path: () => string, headers: object = {}, holdMs = 0): Promise<Record<string, unknown>> => {
    endsAt ??= Date.now() + RETRY_MS;
    let cause: RemoteError | undefined;
    let isUnknown = false;
    // Not retry(): the browser's bundle has no Clock.
    for (let failures = 0; Date.now() < endsAt; await backOff(failures++)) {
      try {
        const response = await fetch(path(), {
          method: 'POST',
          headers: { 'content-type': 'application/json', 'idempotency-key': key, ...headers },
          body,
          signal: AbortSignal.timeout(ATTEMPT_MS + holdMs),
        });
        await check(response, 'application/json');
        const answer = (await response.json()) as Record<string, unknown>;
        applied = true;
        return answer;
      } catch (thrown) {
        cause = asRemoteError(thrown);
        if (outcomes.has(cause)) throw cause;
        if (isTransient(cause)) isUnknown ||= mayBeApplied(cause);
        else if (isUnknown && !applied) break;
        else throw Object.assign(cause, { applied });
      }
    }
    const message = `the event may have been applied: ${cause?.message ?? 'the page was suspended'}`;
    throw Object.assign(new RemoteError(0, { code: 'TIMEOUT', message, applied }), { cause });
  };
}

export interface Follower {
  /** The revision to resume after, if any. */
  revision(): number | undefined;
  /** Undefined means that the stream is open, and that the last snapshot is still current. */
  next(snapshot: PublicSnapshot | undefined): void;
  disconnected(): void;
}

/** Follows the snapshots until `signal` is aborted. Rejects when the server refuses the stream. */
export async function follow(fetch: Fetch, follower: Follower, signal: AbortSignal): Promise<void> {
  // Not retry(): the browser's bundle has no Clock.
  for (let failures = 0; !signal.aborted; await backOff(failures++)) {
    const attempt = new AbortController();
    const abort = () => attempt.abort();
    let idle = setTimeout(abort, 2.5 * KEEP_ALIVE_MS);
    signal.addEventListener('abort', abort);
    try {
      const revision = follower.revision();
      const headers: Record<string, string> = { accept: 'text/event-stream' };
      if (revision !== undefined) headers['last-event-id'] = `${revision}`;
      const response = await fetch('/watch', { headers, signal: attempt.signal });
      await check(response, 'text/event-stream');
      await readMessages(response, (data) => {
        if (signal.aborted) return;
        failures = 0;
        clearTimeout(idle);
        idle = setTimeout(abort, 2.5 * KEEP_ALIVE_MS);
        follower.next(data === undefined ? undefined : JSON.parse(data));
      });
    } catch (thrown) {
      const error = asRemoteError(thrown);
      if (!signal.aborted && !isTransient(error)) throw error;
      if (!signal.aborted) follower.disconnected();
    } finally {
      clearTimeout(idle);
      signal.removeEventListener('abort', abort);
      abort();
    }
  }
}

/** The handler writes each message with at most one line of data. A keep-alive has none. */
async function readMessages(
  response: Response,
  onMessage: (data: string | undefined) => void,
): Promise<void> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const messages = (rest + part.value).split('\n\n');
    rest = messages.pop()!;
    for (const message of messages) onMessage(message.split('\ndata: ')[1]);
  }
}
