// The inventory of a private store: the streams and consumers of every account, as the servers report them. Each
// operation that copies, moves, checks or deletes a store starts from it, so none of them can omit an account.
import type { Account } from '../../messaging/jetstream.ts';
import type { NatsAdmin, ServerState, StreamReplica } from '../../messaging/nats/admin.ts';
import type { ConsumerInfo, StreamConfig, StreamInfo } from '../../messaging/nats/stream-api.ts';
import {
  accountKeys,
  applicationJwt,
  applicationSigner,
  newUser,
  privateApplicationApi,
  type Seeds,
} from '../../messaging/nats/trust.ts';
import { connectUnderEitherApi } from '../../migrations/state-directory/accounts.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { RESERVED_NAME } from '../../schemas/jetstream/reach.ts';
import { connectAdmin } from '../members/list-store.ts';
import { readSeeds } from '../nats-server/index.ts';
import { type PrivateStore, startMaintenanceServer } from './maintenance.ts';

const ACCOUNTS = ['Cluster', 'Application'] as const;

/** A stream as its leader reports it. Without a leader, the report is that of the replica with the highest sequence. */
export interface StoredStream {
  /** `Other` is an account that Troupe did not create, and for which it has no credentials. */
  readonly account: Account | 'Other';
  /** The account's public key, which is also the name of its folder. */
  readonly accountKey: string;
  readonly name: string;
  readonly config: StreamConfig;
  readonly state: StreamInfo['state'];
  readonly cluster?: StreamReplica['cluster'];
  /** The responding servers that have a replica. */
  readonly holders: readonly string[];
  /** The last sequence on each of them. */
  readonly sequences: Readonly<Record<string, number>>;
  /** The consumers that are meant to outlive their clients. */
  readonly consumers: readonly StoredConsumer[];
}

export interface StoredConsumer extends ConsumerInfo {
  readonly holders: readonly string[];
}

export type StreamId = Pick<StoredStream, 'accountKey' | 'name'>;

export const isSameStream = (a: StreamId, b: StreamId): boolean =>
  a.accountKey === b.accountKey && a.name === b.name;

/** False for the streams that hold Troupe's own data. */
export const isUserStream = ({ account, name }: Pick<StoredStream, 'account' | 'name'>): boolean =>
  account !== 'Cluster' || !RESERVED_NAME.test(name);

export const describeStream = ({ account, name }: Pick<StoredStream, 'account' | 'name'>): string =>
  `stream ${JSON.stringify(name)} of the ${account} account`;

/** Merges the servers' reports. It lacks a stream if none of the servers that have a replica responded. Pure. */
export function inventoryOf(
  servers: readonly ServerState[],
  keys: Readonly<Record<Account, string>>,
): StoredStream[] {
  const replicas = servers.flatMap(({ name, streams }) => streams.map((one) => ({ ...one, server: name })));
  return groups(replicas, ({ accountKey, config }) => `${accountKey} ${config.name}`).map((group) => {
    const { accountKey, config, state, cluster } = newest(group, (one) => one.state!.last_seq);
    const consumers = group
      .flatMap(({ server, consumer_detail = [] }) => consumer_detail.map((one) => ({ ...one, server })))
      .filter(isDurable);
    return {
      account: ACCOUNTS.find((name) => keys[name] === accountKey) ?? 'Other',
      accountKey,
      name: config.name,
      config,
      state: state!,
      cluster,
      holders: group.map(({ server }) => server),
      sequences: Object.fromEntries(group.map((one) => [one.server, one.state!.last_seq])),
      consumers: groups(consumers, ({ name }) => name).map((copies) => ({
        ...newest(copies, ({ delivered }) => delivered.stream_seq),
        holders: copies.map(({ server }) => server),
      })),
    };
  });
}

/** A consumer without a durable name is kept until it has been idle for its threshold, which defaults to 5 s. */
const LASTING_IDLE_NS = 3_600e9;

export function isDurable({ config }: ConsumerInfo): boolean {
  return Boolean(config.durable_name) || (config.inactive_threshold || LASTING_IDLE_NS) >= LASTING_IDLE_NS;
}

function groups<T>(items: readonly T[], keyOf: (item: T) => string): T[][] {
  const found = groupBy(items, keyOf);
  return [...found.keys()].sort().map((key) => found.get(key)!);
}

function newest<T extends Pick<ConsumerInfo, 'cluster'> & { readonly server: string }>(
  replicas: readonly T[],
  sequenceOf: (replica: T) => number,
): T {
  const leaders = replicas.filter(({ server, cluster }) => cluster?.leader === server);
  return (leaders.length > 0 ? leaders : replicas).reduce((a, b) => (sequenceOf(b) > sequenceOf(a) ? b : a));
}

/** Administrative access to every account of some servers. Each connection opens at its first use. */
export class StoreAccounts implements AsyncDisposable {
  readonly #store: PrivateStore;
  readonly #urls: readonly string[];
  readonly #seeds: Seeds;
  readonly #keys: Readonly<Record<Account, string>>;
  readonly #connections = new Map<string, Promise<NatsAdmin>>();

  /** Errors: `SETUP` if the store's directory does not have the cluster's keys. */
  constructor(store: PrivateStore, urls: readonly string[]) {
    const seeds = readSeeds(store.directory);
    if (!seeds) throw new TroupeError('SETUP', `the keys of the cluster are not in ${store.directory}`);
    this.#store = store;
    this.#urls = urls;
    this.#seeds = seeds;
    this.#keys = accountKeys(seeds);
  }

  /**
   * Needs no quorum. It waits for `expected` servers, by default for all. Errors: `UNAVAILABLE` if fewer than
   * `expected` respond, or none.
   */
  async inventory(expected?: number): Promise<StoredStream[]> {
    const servers = await (await this.admin('System')).servers(expected, { consumers: true });
    if (servers.length < (expected ?? 1))
      throw new TroupeError('UNAVAILABLE', 'a NATS server did not list its streams');
    return inventoryOf(servers, this.#keys);
  }

  /** The streams of one server, without their consumers. Errors: `UNAVAILABLE`. */
  async streamsOn(server: string): Promise<StoredStream[]> {
    const state = await (await this.admin('System')).server(server);
    if (!state) throw new TroupeError('UNAVAILABLE', 'a NATS server did not list its streams');
    return inventoryOf([state], this.#keys);
  }

  /** Includes the streams whose servers are down. Needs a quorum. */
  async streamNames(timeoutMs?: number): Promise<Pick<StoredStream, 'account' | 'name'>[]> {
    const streams = [];
    for (const account of ACCOUNTS)
      for (const name of await (await this.admin(account)).streamNames(timeoutMs))
        streams.push({ account, name });
    return streams;
  }

  /** The streams of which no server in the inventory has a replica. Needs a quorum. */
  async offlineStreams(
    inventory: readonly StoredStream[],
  ): Promise<Pick<StoredStream, 'account' | 'name'>[]> {
    return (await this.streamNames()).filter(
      ({ account, name }) => !inventory.some((one) => one.account === account && one.name === name),
    );
  }

  /** The caller must not close it. Errors: `SETUP` for `Other`; `UNAVAILABLE`. */
  admin(account: StoredStream['account'] | 'System'): Promise<NatsAdmin> {
    let connection = this.#connections.get(account);
    if (!connection) {
      connection = this.#connect(account);
      this.#connections.set(account, connection);
      connection.catch(() => this.#connections.delete(account));
    }
    return connection;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const connections = [...this.#connections.values()];
    this.#connections.clear();
    await Promise.allSettled(connections.map(async (one) => (await one)[Symbol.asyncDispose]()));
  }

  async #connect(account: StoredStream['account'] | 'System'): Promise<NatsAdmin> {
    if (account === 'Other')
      throw new TroupeError(
        'SETUP',
        'the store has streams of a NATS account that Troupe did not create: move or delete them first',
      );
    if (account !== 'Application')
      return connectAdmin(this.#store, this.#urls, account === 'System' ? 'system' : 'admin');
    // The user's key exists only in this process, so there is no file to rotate or revoke.
    const { publicKey, seed } = newUser();
    const claims = { name: 'admin', publicKey, permissions: undefined };
    const jwt = await applicationJwt(applicationSigner(this.#seeds), claims);
    const connect = (api?: string) => connectAdmin(this.#store, this.#urls, { jwt, seed }, api);
    return connectUnderEitherApi(connect, privateApplicationApi(this.#seeds));
  }
}

/** Opens a stopped standalone store on a temporary port. When this resolves, the server has stopped again. */
export async function withStoreAccounts<T>(
  store: PrivateStore,
  work: (accounts: StoreAccounts) => Promise<T>,
): Promise<T> {
  const server = await startMaintenanceServer(store);
  try {
    await using accounts = new StoreAccounts(store, [server.url]);
    return await work(accounts);
  } finally {
    await server.stop();
  }
}

export const readInventory = (store: PrivateStore): Promise<StoredStream[]> =>
  withStoreAccounts(store, (accounts) => accounts.inventory(1));
