// The requests of one event. They have one idempotency key, so together they apply it once.
import { type CarriedResponse, PAGE } from '../schemas/custom/page-protocol.ts';
import { type Endpoint, JSON_TYPE, runChannel } from './connection.ts';
import { asRemoteError, backOff, check, isTransient, mayBeApplied, outcomes, RemoteError } from './errors.ts';

/** An actor remembers the key of a page for two minutes, so no attempt starts later than this after the first. */
const RETRY_MS = 90_000;
/** An attempt that the server does not hold is given up after this long. */
const ATTEMPT_MS = 10_000;
/** How long the server waits for an actor's answer. */
const PENDING_MS = 30_000;

type Answer = Record<string, unknown>;

export class Post {
  readonly #endpoint: Endpoint;
  readonly #body: string;
  readonly #onQueries: (queries: readonly unknown[]) => void;
  // `randomUUID` is missing on pages that are not served over HTTPS.
  readonly #key = crypto.getRandomValues(new Uint32Array(4)).join('-');
  #endsAt: number | undefined;
  #applied = false;
  /** Those of the kind. Set once a replica has answered that has shared streams. */
  queries: readonly unknown[] | undefined;

  constructor(endpoint: Endpoint, event: unknown, onQueries: (queries: readonly unknown[]) => void) {
    this.#endpoint = endpoint;
    this.#body = JSON.stringify(event, checkedValue);
    this.#onQueries = onQueries;
  }

  async send(path: () => string, headers: object = {}, holdMs = 0): Promise<Answer> {
    this.#endsAt ??= Date.now() + RETRY_MS;
    const applied = this.#applied;
    let cause: RemoteError | undefined;
    let isUnknown = false;
    // Not retry(): the browser's bundle has no Clock.
    for (let failures = 0; Date.now() < this.#endsAt; ) {
      try {
        const answer = await this.#attempt(path(), headers, holdMs);
        if (!answer.pending) {
          this.#applied = true;
          return answer;
        }
        isUnknown = true;
        holdMs ||= PENDING_MS;
      } catch (thrown) {
        cause = asRemoteError(thrown);
        if (outcomes.has(cause)) throw cause;
        if (isTransient(cause) || (holdMs && cause.status === 500)) isUnknown ||= mayBeApplied(cause);
        else if (isUnknown && !applied) break;
        else throw new RemoteError(cause.status, { ...cause, message: cause.message, applied });
        await backOff(failures++);
      }
    }
    const message = `the event may have been applied: ${cause?.message ?? 'the page was suspended'}`;
    throw Object.assign(new RemoteError(0, { code: 'TIMEOUT', message, applied }), { cause });
  }

  /** Waits for a state, after the event has been applied. */
  wait(path: string, withinMs: number): Promise<Answer> {
    const endsAt = Date.now() + withinMs;
    const pathNow = () => `${path}&withinMs=${Math.max(1, Math.ceil(endsAt - Date.now()))}`;
    return this.send(pathNow, {}, withinMs);
  }

  async #attempt(path: string, more: object, holdMs: number): Promise<Answer> {
    const headers = {
      accept: `${JSON_TYPE}, ${PAGE}`,
      'content-type': JSON_TYPE,
      'idempotency-key': this.#key,
      ...more,
    };
    const init = {
      method: 'POST',
      headers,
      body: this.#body,
      signal: AbortSignal.timeout(ATTEMPT_MS + holdMs),
    };
    let carried: Response | undefined;
    const direct = await (holdMs && this.queries
      ? runChannel(this.#endpoint, path, init, ({ data }) => {
          if (!data) return;
          const { status, body } = JSON.parse(data) as CarriedResponse;
          carried = new Response(JSON.stringify(body), { status, headers: { 'content-type': JSON_TYPE } });
        })
      : this.#endpoint.fetch(path, init));
    const response = carried ?? direct;
    if (!response) throw new Error('the stream has ended');
    await check(response, JSON_TYPE);
    const answer = (await response.json()) as Answer;
    if (Array.isArray(answer.queries)) {
      this.queries = answer.queries;
      this.#onQueries(answer.queries);
    }
    return answer;
  }
}

/** Refuses a value that JSON would empty. One with `toJSON`, such as a Date, is sent in that form. */
function checkedValue(key: string, value: unknown): unknown {
  const isLost =
    typeof value === 'object'
      ? value &&
        !Array.isArray(value) &&
        Object.getPrototypeOf(Object.getPrototypeOf(value) ?? Object.prototype)
      : typeof value === 'function' || (typeof value === 'number' && !Number.isFinite(value));
  if (!isLost) return value;
  throw new RemoteError(0, { code: 'BAD_REQUEST', message: `the field "${key}" cannot be sent as JSON` });
}
