// Connects a program to a running cluster: as a client, or as a service that hosts its own kinds.
import { startKindHosts } from '../actors/cluster/custom/kind-hosts.ts';
import type { ActorDefinition } from '../actors/kernel/registry/definition.ts';
import { chooseContext } from '../daemon/context.ts';
import { Client } from '../messaging/client/index.ts';
import { connectNats } from '../messaging/nats/index.ts';
import type { Trace, World } from '../messaging/ports.ts';
import { silentTrace, systemClock, systemRandom } from '../messaging/system/index.ts';
import { TroupeError } from '../schemas/errors.ts';

export interface ConnectOptions {
  /** `nats://host:port`, one or more. Default: the cluster that the `troupe` command would use. */
  readonly servers?: string | readonly string[];
  readonly user?: string;
  readonly pass?: string;
  readonly token?: string;
  /** Path of a `.creds` file. */
  readonly creds?: string;
  /** PEM certificate of the servers' authority. With it, the connection requires TLS. */
  readonly ca?: string;
  /** The `context.json` of a cluster that `troupe up --directory` started. */
  readonly contextFile?: string;
  /** Name of the cluster. Default `dev`. */
  readonly cluster?: string;
}

export interface HostKindsOptions extends ConnectOptions {
  /** Results of `defineKind`. */
  readonly definitions: readonly ActorDefinition[];
  /** Unique among the replicas. A replica that restarts under its name takes its actors back at once. */
  readonly name?: string;
  /** Receives the log. Default: none. */
  readonly trace?: Trace;
}

/**
 * Connects to a running cluster over NATS. Errors: `UNAVAILABLE` when no server answers, `UNAUTHORIZED`.
 *
 * @example
 * ```ts
 * await using cluster = await connect({ servers: 'nats://127.0.0.1:4222' });
 * for await (const fact of cluster.facts()) console.log(fact.type, fact.subject);
 * ```
 */
export async function connect(options: ConnectOptions = {}): Promise<Client> {
  const { world, cluster, close } = await open(options, silentTrace);
  return new ConnectedClient({ ...world, cluster }, close);
}

/**
 * Joins a running cluster and hosts the actors of these kinds, and of no others. Replicas of the program share the
 * actors. Closing the returned client hands them over.
 *
 * Errors: those of {@link connect}; `CONFLICT` when a CustomResourceDefinition already has the name of a kind.
 *
 * @example
 * ```ts
 * await using cluster = await hostKinds({ definitions: [Order] });
 * await cluster.actor(Order, 'default/first').apply({ cents: 1200, payWithinSeconds: 900 });
 * ```
 */
export async function hostKinds({
  definitions,
  name: given,
  trace = silentTrace,
  ...target
}: HostKindsOptions): Promise<Client> {
  if (!definitions?.length || !definitions.every((definition) => definition?.crd)) {
    throw new TroupeError('INVALID', 'hostKinds: definitions must list one or more results of defineKind');
  }
  const { world, cluster, close } = await open(target, trace);
  try {
    // Fails when there is no such cluster, before a bucket is created for it.
    await new Client({ ...world, cluster }).list('crd', { limit: 1 });
    const hosts = await startKindHosts({
      world,
      cluster,
      definitions,
      name: given ?? `service-${world.random.token(8)}`,
    });
    return new ConnectedClient({ ...world, cluster }, () => hosts.stop().finally(close));
  } catch (error) {
    await close();
    throw error;
  }
}

async function open({ servers, contextFile, cluster, ...credentials }: ConnectOptions, trace: Trace) {
  const context =
    servers && !contextFile ? undefined : await chooseContext({ cluster, contextFile }, process.env);
  const { user, pass, creds, ca } = context ?? {};
  const ports = { clock: systemClock(), random: systemRandom(), trace };
  const target = { user, pass, creds, ca, ...credentials, servers: servers ?? context!.server.split(',') };
  const nats = await connectNats({ ...target, ...ports, name: 'troupe-client' });
  const world: World = { ...ports, bus: nats.bus, store: nats.store };
  return { world, cluster: context?.cluster ?? cluster ?? 'dev', close: () => nats.close() };
}

class ConnectedClient extends Client {
  readonly #disconnect: () => Promise<void>;

  constructor(options: ConstructorParameters<typeof Client>[0], disconnect: () => Promise<void>) {
    super(options);
    this.#disconnect = disconnect;
  }

  override async close(): Promise<void> {
    await super.close();
    await this.#disconnect();
  }
}
