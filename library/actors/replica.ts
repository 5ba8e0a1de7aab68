// Runs the kinds of one replica of `serve` or `hostKinds`. If the store belongs to a cluster, the replica is one of its
// services. Otherwise it is standalone, until a cluster adopts the store.
import { type KindHosts, startKindHosts } from '../../actors/cluster/definitions/kind-hosts.ts';
import { whileHosting } from '../../actors/cluster/definitions/kind-lifecycle.ts';
import { checkSameStore } from '../../actors/cluster/same-store.ts';
import { type StandaloneOptions, startStandalone } from '../../actors/cluster/standalone.ts';
import { type Host, serveHostMetrics } from '../../actors/resources/index.ts';
import { checkClusterRuns, untilClusterAnswers } from '../cluster-wait.ts';

export interface ReplicaOptions extends StandaloneOptions {
  /** The ID of the connection's limited credential, which only a cluster issues. */
  readonly credential: string | undefined;
}

type Running = Omit<KindHosts, 'crash'>;

export class Replica {
  readonly #options: ReplicaOptions;
  readonly #stopping = new AbortController();
  #running: Running;
  /** The change from standalone to service. It resolves to whether hosts are running afterwards. */
  #rejoining: Promise<boolean> | undefined;
  #stopped: Promise<void> | undefined;

  static async start(options: ReplicaOptions): Promise<Replica> {
    if (!options.credential) await checkSameStore(options.world, options.cluster);
    const standalone = options.credential ? undefined : await startStandalone(options);
    const replica = new Replica(options, standalone ?? (await joinCluster(options)));
    void standalone?.adopted.then(() => {
      if (!replica.#stopped) replica.#rejoining = whileHosting(options, () => replica.#rejoin());
    });
    return replica;
  }

  /** Joins a cluster that is known to run, in one attempt. Such a replica is never standalone. */
  static async join(options: ReplicaOptions): Promise<Replica> {
    return new Replica(options, await startService(options));
  }

  private constructor(options: ReplicaOptions, running: Running) {
    this.#options = options;
    this.#running = running;
  }

  /** The hosts of its kinds, which share one view. They are replaced when a cluster adopts the store. */
  get hosts(): readonly Host[] {
    return this.#running.hosts;
  }

  /** Hands the actors over to the other replicas. */
  stop(): Promise<void> {
    this.#stopping.abort();
    this.#stopped ??= (async () => {
      if ((await this.#rejoining) !== false) await this.#running.stop();
    })();
    return this.#stopped;
  }

  async #rejoin(): Promise<boolean> {
    const { trace } = this.#options.world;
    const { signal } = this.#stopping;
    trace.log('info', 'a cluster has adopted the store, so this replica joins it');
    await this.#running.stop().catch((error) => trace.log('warn', 'the handover failed', { error }));
    try {
      this.#running = await joinCluster(this.#options, signal);
      return true;
    } catch (error) {
      if (!signal.aborted)
        trace.log('error', 'this replica cannot join the cluster, and runs no actors', { error });
      return false;
    }
  }
}

function joinCluster(options: ReplicaOptions, signal?: AbortSignal): Promise<Running> {
  const { world, cluster, credential } = options;
  return untilClusterAnswers({ ...world, withinMs: Number.POSITIVE_INFINITY, signal }, async () => {
    if (!credential) await checkClusterRuns(world, cluster);
    return startService(options);
  });
}

async function startService(options: ReplicaOptions): Promise<Running> {
  const { name, credential } = options;
  const kinds = await startKindHosts(options);
  serveHostMetrics(kinds.hosts, credential ? `${credential}:${name}` : name);
  return kinds;
}
