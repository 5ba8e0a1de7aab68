// Runs the kinds of one replica of `serve` or `hostKinds`. If the store belongs to a cluster, the replica is one of its
// services. Otherwise it is standalone, until a cluster adopts the store.

import { checkSameStore } from '../../actors/cluster/same-store.ts';
import { type Host, hostFamilies, serveHostMetrics } from '../../actors/resources/index.ts';
import { succeedsWithin, WriteFailures } from '../../actors/runtime/index.ts';
import { type KindHosts, startKindHosts } from '../../actors/user-kinds/kind-hosts.ts';
import { answerPingsOf } from '../../actors/user-kinds/kind-lifecycle.ts';
import { type StandaloneOptions, startStandalone } from '../../actors/user-kinds/standalone.ts';
import type { Family } from '../../messaging/telemetry/metrics.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { checkClusterRuns, untilClusterAnswers } from '../cluster-wait.ts';
import type { RecordSource } from '../http/records.ts';
import type { Tier } from './tier.ts';

const LOSSES_MS = 500;

export interface ReplicaOptions extends StandaloneOptions {
  /** The ID of the connection's limited credential, which only a cluster issues. */
  readonly credential: string | undefined;
  readonly drainMs?: number;
  readonly service?: string | undefined;
  readonly hotReload?: boolean | undefined;
}

type Running = Omit<KindHosts, 'crash'> & { readonly kernel?: Host };

export class Replica implements Tier {
  readonly #options: ReplicaOptions;
  readonly #stopping = new AbortController();
  #running: Running;
  /** The change from standalone to service. It resolves to whether hosts are running afterwards. */
  #rejoining: Promise<boolean> | undefined;
  #stopped: Promise<void> | undefined;
  #joinFailure: string | undefined;

  static async start(options: ReplicaOptions): Promise<Replica> {
    if (!options.credential) await checkSameStore(options.world, options.cluster);
    const standalone = options.credential ? undefined : await startStandalone(options);
    const replica = new Replica(options, standalone ?? (await joinCluster(options)));
    void standalone?.adopted.then(() => {
      if (replica.#stopped) return;
      const stopAnswering = answerPingsOf(options);
      replica.#rejoining = replica.#rejoin().finally(stopAnswering);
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

  /** They share one view, and are replaced when a cluster adopts the store. */
  get #hosts(): readonly Host[] {
    const { kernel, hosts } = this.#running;
    return kernel ? [kernel, ...hosts] : hosts;
  }

  get source(): RecordSource {
    return this.#running.hosts[0]!;
  }

  get isReplaceable(): boolean {
    return this.#running.hosts.every((host) => host.hasPeers);
  }

  get failure(): string | undefined {
    const isReplaced = this.#hosts.some(({ replaced }) => replaced.aborted);
    return isReplaced ? `a newer replica has the name "${this.#options.name}"` : this.#joinFailure;
  }

  async opened(): Promise<void> {}

  async confirm(): Promise<void> {
    if (this.#hosts.some(({ stopped }) => stopped.aborted))
      throw new TroupeError(
        'UNAVAILABLE',
        `the replica ${this.#stopped ? 'has stopped' : 'is joining a cluster'}`,
      );
    await this.source.view.freshness.confirm();
    if (!this.#hosts.every((host) => host.hasRecentHeartbeat))
      throw new TroupeError('UNAVAILABLE', 'the replica does not receive its own heartbeats');
  }

  async warnings(): Promise<string[]> {
    const host = this.#hosts[0]!;
    // A limited credential cannot read the answer, so the cluster's hosts report it.
    if (host.objects) await succeedsWithin(host.world.clock, LOSSES_MS, host.losses.refresh());
    const ofActors = this.#hosts.flatMap(({ catalog, world }) => catalog.warnings(world.clock));
    return [WriteFailures.of(host).warning, host.losses.warning, ...ofActors].filter(
      (one) => one !== undefined,
    );
  }

  families(): Promise<Family[]> {
    return hostFamilies(this.#hosts);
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
      if (signal.aborted) return false;
      this.#joinFailure = `the replica cannot join the cluster: ${(error as Error).message}`;
      trace.log('error', 'this replica cannot join the cluster, and runs no actors', { error });
      return false;
    }
  }
}

function joinCluster(options: ReplicaOptions, signal?: AbortSignal): Promise<Running> {
  const { world, cluster, credential } = options;
  for (const option of ['historyRetention', 'factRetention'] as const)
    if (options[option] !== undefined)
      world.trace.log('warn', `${option} has no effect, because the store belongs to a cluster`);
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
