// Remembers that the server refused a subscription. NATS reports this apart from any request, and keeps the connection
// open, so the only other symptom is that messages do not arrive.
import { setImmediate } from 'node:timers/promises';
import type { PermissionViolationError } from '@nats-io/transport-node';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { SERVICE_SUBSCRIPTION } from '../user-subjects.ts';
import type { NatsOptions } from './options.ts';
import { forbidden } from './wire.ts';

/** How long a refusal fails flushes and new watches. The limit or the permissions may change afterwards. */
const RECENT_MS = 10_000;
const LIMIT =
  'NATS refused a subscription, because the connection has reached its subscription limit. Raise ' +
  '"max_subscriptions" of the server, account or user ("subs" in a JWT): ';
const HOST_NEEDS = 'about 200, and 70 more for each kind from defineKind';
const TOKEN_LIMIT =
  'NATS refused a subscription, because its subject has too many tokens. Raise "max_subscription_tokens" of the server';

type Ports = Pick<NatsOptions, 'clock' | 'trace' | 'subscriptionsNeeded'>;

export class SubscriptionErrors {
  readonly #ports: Ports;
  readonly #credential: string | undefined;
  #last: { readonly error: TroupeError; readonly atMs: number } | undefined;
  /** Set during {@link countRefusals}. */
  #refusals: number | undefined;

  constructor(ports: Ports, credential: string | undefined) {
    this.#ports = ports;
    this.#credential = credential;
  }

  /** Called with every error that the server sends. */
  observe(reported: Error): void {
    const { operation, subject } = reported as PermissionViolationError;
    if (/maximum subscriptions exceeded/i.test(reported.message)) this.#onLimit();
    else if (/too many tokens/i.test(reported.message))
      this.#record(new TroupeError('FORBIDDEN', TOKEN_LIMIT));
    else if (this.#credential && operation === 'subscription' && SERVICE_SUBSCRIPTION.test(subject))
      this.#record(forbidden('subscribe', subject, '. Grant what "troupe credential create" has printed.'));
  }

  /** Counts the subscriptions of `trial` that exceed the limit, without reporting them. It must end with a flush. */
  async countRefusals(trial: () => Promise<void>): Promise<number> {
    this.#refusals = 0;
    try {
      await trial();
      await setImmediate();
      return this.#refusals;
    } finally {
      this.#refusals = undefined;
    }
  }

  /** Errors: `FORBIDDEN`. */
  throwIfRecent(): void {
    if (this.#recent) throw this.#recent;
  }

  /** The server sends a refusal before it answers a flush, but the client reports it a few microtasks later. */
  async afterFlush(): Promise<void> {
    await setImmediate();
    this.throwIfRecent();
  }

  /** Adds the likely cause to the error of a request that got no reply. */
  explain(error: unknown): unknown {
    if (!this.#recent || !hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return error;
    return new TroupeError(error.code, `${error.message}. ${this.#recent.message}`);
  }

  get #recent(): TroupeError | undefined {
    return this.#last && this.#ports.clock.monotonic() - this.#last.atMs < RECENT_MS
      ? this.#last.error
      : undefined;
  }

  #onLimit(): void {
    const needed = this.#ports.subscriptionsNeeded;
    const advice = needed
      ? `this app needs at least ${needed}. With a cluster, it needs ${HOST_NEEDS}`
      : `a host needs ${HOST_NEEDS}`;
    if (this.#refusals === undefined) this.#record(new TroupeError('FORBIDDEN', LIMIT + advice));
    else this.#refusals += 1;
  }

  #record(error: TroupeError): void {
    if (!this.#recent) this.#ports.trace.log('error', error.message);
    this.#last = { error, atMs: this.#ports.clock.monotonic() };
  }
}
