// Keeps writes within the account's quota on servers before 2.10.11. They store a write that exceeds it and then
// remove it, so a watcher can see a rejected write. Before 2.9.16 they also lose track of the key's current value.
import { storeFull } from '../buckets.ts';
import { freeInAccount } from './account-quota.ts';
import { supports } from './features.ts';
import type { Link } from './link.ts';
import type { AccountInfo, StreamApi, StreamConfig } from './stream-api.ts';
import { RAISE_QUOTA } from './write-outcome.ts';

/** An account without a quota is queried again after this time. */
const RECHECK_MS = 10_000;

export class QuotaGuard {
  readonly #link: Link;
  readonly #api: StreamApi;
  #unlimitedUntil = Number.NEGATIVE_INFINITY;
  #hasSeenQuota = false;
  #query: Promise<AccountInfo | undefined> | undefined;
  /** The size of the admitted writes that the account may not show yet. */
  #admittedBytes = 0;
  #finishedBytes = 0;

  constructor(link: Link, api: StreamApi) {
    this.#link = link;
    this.#api = api;
  }

  /** True if a write of this process found such a server with a quota. */
  get hasSeenQuota(): boolean {
    return this.#hasSeenQuota;
  }

  /** False if the server checks first, or the account is known to have no quota. */
  appliesTo({ storage }: StreamConfig): boolean {
    const { clock, serverVersion } = this.#link;
    if (storage !== 'file' || clock.monotonic() < this.#unlimitedUntil) return false;
    if (!supports(serverVersion, 'earlyQuotaCheck')) return true;
    this.#unlimitedUntil = clock.monotonic() + RECHECK_MS;
    return false;
  }

  /** Calls `write` if `bytes` fit. Errors: those of `write`; `UNAVAILABLE` if they do not fit. */
  async admit<T>(config: StreamConfig, bytes: number, write: () => Promise<T>): Promise<T> {
    const freeBytes = freeInAccount(config, await this.#account());
    this.#hasSeenQuota ||= freeBytes !== undefined;
    if (freeBytes === undefined) this.#unlimitedUntil = this.#link.clock.monotonic() + RECHECK_MS;
    else if (this.#admittedBytes + bytes > freeBytes)
      throw storeFull(`resource limits exceeded for account. Delete objects, or ${RAISE_QUOTA}`);
    this.#admittedBytes += bytes;
    try {
      return await write();
    } finally {
      this.#finishedBytes += bytes;
    }
  }

  /** Concurrent writes share a query, which keeps their order. Its reply includes every write that finished before. */
  #account(): Promise<AccountInfo | undefined> {
    if (this.#query) return this.#query;
    this.#admittedBytes -= this.#finishedBytes;
    this.#finishedBytes = 0;
    // If the query fails, the write reports what is wrong.
    this.#query = this.#api
      .account()
      .catch(() => undefined)
      .finally(() => {
        this.#query = undefined;
      });
    return this.#query;
  }
}
