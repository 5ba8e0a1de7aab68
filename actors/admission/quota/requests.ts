// A host's messages to quotas. One request for reservations is in flight to each quota, and the writes that arrive
// meanwhile share the next one, and so its commit.
import { idOfKey } from '../../../messaging/identity.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { AdmissionHost } from '../../resources/index.ts';
import type { Charge, QuotaReserve, ReserveAnswer, Verdict } from './events.ts';
import { MAX_RESERVATIONS } from './ledger.ts';

/** The maximum wait of a write for a busy quota. */
export const BUSY_MS = 10_000;
/** The stored writes of this period share one release. */
const GATHER_MS = 100;
/** By then the quota has counted the writes, so their release needs a commit only if an object was deleted first. */
const RELEASE_AFTER_MS = 200;
const SENDER = { from: 'host' };

interface Waiting {
  readonly charge: Charge;
  readonly sinceMs: number;
  resolve(verdict: Verdict): void;
  reject(error: unknown): void;
}

const byHost = new WeakMap<object, QuotaRequests>();

export function quotaRequestsOf(host: AdmissionHost): QuotaRequests {
  if (!byHost.has(host.router)) byHost.set(host.router, new QuotaRequests(host));
  return byHost.get(host.router)!;
}

class QuotaRequests {
  readonly #host: AdmissionHost;
  /** By the key of each quota that has a request in flight. An actor has at most one write here. */
  readonly #waiting = new Map<string, Waiting[]>();
  /** The tokens to release, by the key of their quota. */
  readonly #released = new Map<string, string[]>();

  constructor(host: AdmissionHost) {
    this.#host = host;
  }

  /** Errors: those of the router. The charge may have been reserved even so. */
  reserve(quota: string, charge: Charge): Promise<Verdict> {
    return new Promise((resolve, reject) => {
      const write = { charge, sinceMs: this.#host.world.clock.monotonic(), resolve, reject };
      const waiting = this.#waiting.get(quota);
      if (waiting) waiting.push(write);
      else void this.#sendAll(quota, [write]);
    });
  }

  release(quota: string, token: string, isStored: boolean): void {
    if (!isStored) return void this.#sendReleases(quota, [token]);
    if (this.#released.get(quota)?.push(token)) return;
    const { clock } = this.#host.world;
    const tokens = [token];
    this.#released.set(quota, tokens);
    clock.after(GATHER_MS, () => this.#released.delete(quota));
    clock.after(RELEASE_AFTER_MS, () => this.#sendReleases(quota, tokens));
  }

  async #sendAll(quota: string, waiting: Waiting[]): Promise<void> {
    this.#waiting.set(quota, waiting);
    while (waiting.length > 0) {
      const writes = waiting.splice(0, MAX_RESERVATIONS);
      try {
        const verdicts = await this.#send(quota, writes);
        for (const [at, verdict] of verdicts.entries()) writes[at]!.resolve(verdict);
        waiting.unshift(...writes.slice(verdicts.length));
      } catch (error) {
        const isTemporary = hasCode(error, 'NOT_FOUND', 'TOO_MANY_REQUESTS');
        for (const { resolve, reject } of writes) {
          if (isTemporary) resolve({ granted: false });
          else reject(error);
        }
      }
    }
    this.#waiting.delete(quota);
  }

  async #send(quota: string, writes: readonly Waiting[]): Promise<Verdict[]> {
    const { router, world } = this.#host;
    const withinMs = writes.at(-1)!.sinceMs + BUSY_MS - world.clock.monotonic();
    if (withinMs <= 0) return writes.map(() => ({ granted: false }));
    const [first, ...others] = writes.map(({ charge }) => charge);
    const event: QuotaReserve = { type: 'quota.reserve', ...first!, more: others };
    const { value } = await router.ask(idOfKey(quota), event, { ...SENDER, withinMs });
    const { more = [], ...verdict } = value as ReserveAnswer;
    return [verdict, ...more];
  }

  #sendReleases(quota: string, tokens: string[]): void {
    // A reservation that is not released expires.
    this.#host.router.ask(idOfKey(quota), { type: 'quota.release', tokens }, SENDER).catch(() => {});
  }
}
