// Finds the streams that belong in a backup, and connects to their accounts. With the cluster's keys, the servers are
// Troupe's, and every stream belongs to the cluster. On others, only the streams that it uses do.
import { dirname } from 'node:path';
import { APPLICATION_API } from '../../messaging/application-account.ts';
import type { Account } from '../../messaging/jetstream.ts';
import { NatsAdmin } from '../../messaging/nats/admin.ts';
import { ELECTION_MS, isFailoverError } from '../../messaging/nats/failover.ts';
import { isJetStreamError, JS_ERROR } from '../../messaging/nats/jetstream-errors.ts';
import type { NatsOptions } from '../../messaging/nats/options.ts';
import type { StreamConfig } from '../../messaging/nats/stream-api.ts';
import { applicationJwt, newUser } from '../../messaging/nats/trust.ts';
import { retry } from '../../messaging/retry.ts';
import { bucketsOf, factStreamOf, imageStreamOf } from '../../messaging/subjects.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { ownerIn } from '../../schemas/jetstream/ownership.ts';
import { listStream } from '../members/list-store.ts';
import { type NatsServer, readSeeds } from '../nats-server/index.ts';
import { readSigningKey } from '../signing/application-signing.ts';
import type { ClusterPlan } from '../state/state-directory.ts';
import { StoreAccounts } from './inventory.ts';
import type { PrivateStore } from './maintenance.ts';
import type { StreamName } from './saved-stream.ts';

const ACCOUNTS = ['Cluster', 'Application'] as const;
const ELECTION = { delayMs: 500, withinMs: 15_000 };

export interface ListedStream extends StreamName {
  /** Absent if no server that has the stream responded. */
  readonly config?: StreamConfig;
}

export interface Listing {
  readonly streams: readonly ListedStream[];
  readonly excluded: readonly ExcludedStream[];
}

export interface ExcludedStream {
  readonly name: string;
  /** A clause that says why it is left out. */
  readonly because: string;
  /** True if it is, or may be, a stream of the cluster. */
  readonly isGap?: boolean;
}

type Servers = Pick<NatsServer, 'url' | 'credentials'>;

export class BackupAccounts implements AsyncDisposable {
  /** The listed streams that this NATS user may not read. On shared servers, those of others are among them. */
  readonly denied = new Set<string>();
  readonly #store: Pick<PrivateStore, 'cluster' | 'clock'>;
  readonly #servers: Servers;
  readonly #signer: ClusterPlan['natsSigner'];
  readonly #own: StoreAccounts | undefined;
  readonly #connections = new Map<Account, NatsAdmin>();

  constructor(
    store: Pick<PrivateStore, 'cluster' | 'clock'>,
    servers: Servers,
    signer?: ClusterPlan['natsSigner'],
  ) {
    this.#store = store;
    this.#servers = servers;
    this.#signer = signer;
    // The administrator's credentials are in the directory of the keys.
    const directory = servers.credentials.creds && dirname(servers.credentials.creds);
    if (directory && readSeeds(directory))
      this.#own = new StoreAccounts({ ...store, directory }, servers.url.split(','));
  }

  /** Errors: `FORBIDDEN` if this computer has no key of the account; `UNAVAILABLE`. */
  async admin(account: Account): Promise<NatsAdmin> {
    if (this.#own) return this.#own.admin(account);
    if (!this.#connections.has(account))
      this.#connections.set(
        account,
        await this.#connect(account === 'Cluster' ? {} : await this.#applicationUser()),
      );
    return this.#connections.get(account)!;
  }

  /** Errors: `FORBIDDEN` if the user may not list streams; `UNAVAILABLE`; `TIMEOUT`. */
  list(): Promise<Listing> {
    return retry({ ...ELECTION, clock: this.#store.clock, retryIf: isFailoverError }, undefined, () =>
      this.#own ? this.#listAll(this.#own) : this.#listUsed(),
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const one of [this.#own, ...this.#connections.values()]) await one?.[Symbol.asyncDispose]();
  }

  async #listAll(accounts: StoreAccounts): Promise<Listing> {
    const inventory = await accounts.inventory();
    const streams: ListedStream[] = [];
    for (const account of ACCOUNTS) {
      const stored = inventory.filter((one) => one.account === account);
      for (const name of await this.#names(account))
        streams.push({ account, name, config: stored.find((one) => one.name === name)?.config });
    }
    const foreign = inventory.filter(({ account }) => account === 'Other');
    return {
      streams,
      excluded: foreign.map(({ name }) => ({ name, because: 'Troupe did not create their account' })),
    };
  }

  async #listUsed(): Promise<Listing> {
    const { cluster, clock } = this.#store;
    const streams: ListedStream[] = [];
    const excluded: ExcludedStream[] = [];
    // Streams that elect a leader share one wait, so that many offline streams cannot delay a backup for long.
    let untilMs: number | undefined;
    const retryIf = (error: unknown) => {
      if (!isFailoverError(error)) return false;
      untilMs ??= clock.monotonic() + ELECTION_MS;
      return clock.monotonic() < untilMs;
    };
    const read = <T>(request: () => Promise<T>) => retry({ ...ELECTION, clock, retryIf }, undefined, request);
    for (const account of this.#signer ? ACCOUNTS : (['Cluster'] as const)) {
      const admin = await this.admin(account);
      for (const name of await this.#names(account)) {
        let config: StreamConfig | undefined;
        try {
          config = (await read(() => admin.info(name))).config;
          if (await read(() => isUsedBy(cluster, admin, config!))) streams.push({ account, name, config });
          else excluded.push({ name, because: 'they are not declared, and feed no actors' });
        } catch (error) {
          if (isJetStreamError(error, JS_ERROR.streamNotFound)) continue;
          if (!config && hasCode(error, 'FORBIDDEN')) {
            this.denied.add(name);
            excluded.push({ name, because: 'this NATS user may not read them' });
          } else excluded.push({ name, because: 'they could not be read', isGap: true });
        }
      }
    }
    // JetStream has just answered, so a failure now means that there is no import.
    const unsigned = this.#signer ? [] : await this.#importedNames();
    return {
      streams,
      excluded: [...unsigned.map((name) => ({ name, because: NO_KEY, isGap: true })), ...excluded],
    };
  }

  async #names(account: Account): Promise<string[]> {
    const names = await (await this.admin(account)).streamNames();
    return names.filter((name) => !isStoreStream(this.#store.cluster, { account, name }));
  }

  /** The import of the application account's API can list its streams, but does not deliver snapshots. */
  async #importedNames(): Promise<string[]> {
    await using admin = await this.#connect({ jsDomain: undefined, jsApiPrefix: APPLICATION_API });
    return await admin.streamNames().catch(() => []);
  }

  async #applicationUser(): Promise<Partial<NatsOptions>> {
    if (!this.#signer) throw new TroupeError('FORBIDDEN', NO_KEY);
    const signer = readSigningKey(this.#signer, { server: this.#servers.url, ...this.#servers.credentials });
    const { publicKey, seed } = newUser();
    const jwt = await applicationJwt(signer, { name: 'backup', publicKey, permissions: undefined });
    return { creds: undefined, jsApiPrefix: undefined, signedUser: { jwt, seed } };
  }

  #connect(options: Partial<NatsOptions>): Promise<NatsAdmin> {
    const { url, credentials } = this.#servers;
    const ports = { clock: this.#store.clock, random: systemRandom(), trace: silentTrace };
    return NatsAdmin.connect({
      ...credentials,
      servers: url.split(','),
      name: 'troupe-store',
      ...ports,
      ...options,
    });
  }
}

const NO_KEY = 'this machine has no key of the application account';

/** True for the buckets of the objects, leases, Events and members, and for the kept images. */
function isStoreStream(cluster: string, { account, name }: { account: string; name: string }): boolean {
  const names = [
    listStream(cluster),
    imageStreamOf(cluster),
    ...Object.values(bucketsOf(cluster)).map((bucket) => `KV_${bucket}`),
  ];
  return account === 'Cluster' && names.includes(name);
}

async function isUsedBy(
  cluster: string,
  admin: NatsAdmin,
  { name, description }: StreamConfig,
): Promise<boolean> {
  if (name === factStreamOf(cluster) || ownerIn(description)?.cluster === cluster) return true;
  return feedsActors(cluster, await admin.consumers(name));
}

/** JetStream lists a consumer that has no leader as `missing`. */
export function feedsActors(
  cluster: string,
  { consumers, missing }: Awaited<ReturnType<NatsAdmin['consumers']>>,
): boolean {
  const names = [...consumers.map(({ config }) => config.durable_name), ...missing];
  return names.some((name) => name?.startsWith(`troupe_${cluster}_`));
}
