// Connects a program to a running cluster: as a client, or as a service that hosts its own kinds.

import { checkSameStore, existingObjects, findObjects } from '../actors/cluster/same-store.ts';
import type { ActorDefinition } from '../actors/resources/index.ts';
import type { Client } from '../client/index.ts';
import { chooseContext } from '../daemon/context.ts';
import { connectNats, type NatsOptions } from '../messaging/nats/index.ts';
import { hasIdentity } from '../messaging/nats/settings.ts';
import type { Trace, World } from '../messaging/ports.ts';
import { systemClock, systemRandom } from '../messaging/system/index.ts';
import { programPackage } from '../messaging/system/program-package.ts';
import { TroupeError } from '../schemas/errors.ts';
import {
  checkArgument,
  checkedLater,
  described,
  fields,
  hidden,
  ofType,
  target,
  text,
  withMethods,
} from '../schemas/options.ts';
import { areKinds, drainMsOf, SERVE_OPTIONS, type ServeOptions } from './actors/options.ts';
import { Replica } from './actors/replica.ts';
import { checkClusterRuns, untilClusterAnswers } from './cluster-wait.ts';
import { DashboardClient } from './dashboard-client.ts';
import { type Logger, traceOf, warningHandler } from './logger.ts';
import { NATS_TARGET, type NatsTarget, resolveTarget } from './nats-target.ts';
import { PodConnection } from './pod/connection.ts';
import { podIdentityFor } from './pod/identity.ts';
import { applicationTracing } from './tracing.ts';

/** Without `servers`, `context` or `connection`, the target is found as by `troupe`, but KUBECONFIG is not read. */
export interface ConnectOptions extends NatsTarget {
  /** Troupe logs to this pino-compatible logger. By default, warnings and errors go to standard error as JSON lines. */
  readonly logger?: Logger;
  /** Gets each warning of the API, such as one about an unsupported field. By default, warnings are only logged. */
  readonly onWarning?: (warning: string) => void;
  /**
   * The client reads its settings from this `context.json`, which `troupe up --directory` writes, or from a user's
   * kubeconfig. By default, unless you name a server, it uses its pod's identity or finds the cluster as commands do.
   */
  readonly contextFile?: string;
  /** The client connects to the cluster of this name. Default: the context's cluster, or else `dev`. */
  readonly cluster?: string;
}

export interface HostKindsOptions
  extends ConnectOptions,
    Pick<ServeOptions, 'service' | 'drain' | 'onError'> {
  /** This process runs the actors of these kinds, which are results of `defineKind` or `defineHandlers`. */
  readonly definitions: readonly ActorDefinition[];
  /**
   * Identifies the replica, so no two running replicas may share it. One that restarts with the same name gets its
   * actors back at once. Default: a random name.
   */
  readonly name?: string;
  /** Receives the log in place of `logger`. Default: none. */
  readonly trace?: Trace;
  /**
   * The call waits this long for NATS, and for the cluster to be created and to answer. It can be `Infinity`. By
   * default, it waits without a limit if NATS is reachable and the cluster exists, and otherwise fails.
   */
  readonly withinMs?: number;
}

const CONNECTION = fields<ConnectOptions>({
  cluster: SERVE_OPTIONS.fields.cluster,
  contextFile: target(text),
  logger: withMethods('debug', 'info', 'warn', 'error'),
  onWarning: ofType('function'),
  ...NATS_TARGET.fields,
}).fields;

const UNLISTED = {
  nats: target(
    described(hidden, (value, path, findings) =>
      findings.invalid(path, value, 'unknown option; pass servers, context or connection directly'),
    ),
  ),
};

export const CONNECT_OPTIONS = fields({ ...CONNECTION, ...UNLISTED, trace: hidden });

export const HOST_KINDS_OPTIONS = fields<HostKindsOptions>({
  definitions: SERVE_OPTIONS.fields.kinds,
  service: SERVE_OPTIONS.fields.service,
  name: text,
  drain: SERVE_OPTIONS.fields.drain,
  onError: SERVE_OPTIONS.fields.onError,
  withinMs: checkedLater('a number that is not negative'),
  trace: withMethods('log', 'with'),
  ...CONNECTION,
  ...UNLISTED,
});

/**
 * Connects to a running cluster over NATS. Errors: `BAD_REQUEST` for an invalid or unknown option; `UNAVAILABLE` when
 * no server answers; `UNAUTHORIZED`.
 *
 * @example
 * ```ts
 * await using cluster = await connect({ servers: 'nats://127.0.0.1:4222' });
 * for await (const fact of cluster.facts()) console.log(fact.type, fact.subject);
 * ```
 */
export async function connect(options: ConnectOptions = {}): Promise<DashboardClient> {
  checkArgument(CONNECT_OPTIONS, options, 'connect: options');
  const { world, cluster, onWarning, close } = await open(options);
  const tracing = await applicationTracing(cluster, world.trace);
  return new ConnectedClient({ ...world, cluster, onWarning, traceparent: tracing?.traceparent }, close);
}

/**
 * Joins a running cluster and hosts the actors of these kinds, and of no others. Replicas of the program share the
 * actors. Closing the returned client hands them over. While the cluster's hosts are down or slow, it waits.
 *
 * Errors: those of {@link connect}; `CONFLICT` when a CustomResourceDefinition already has the name of a kind, or a
 * kind belongs to another service; `INVALID` when stored actors need an upgrade that a kind lacks;
 * `FORBIDDEN` when a credential from `troupe credential create` does not cover the kinds;
 * `SETUP` when the connection does not reach the cluster's store, as on a leaf node without `jsDomain`.
 *
 * @example
 * ```ts
 * await using cluster = await hostKinds({ definitions: [Order] });
 * await cluster.actor(Order, 'first').apply({ cents: 1200, payWithinSeconds: 900 });
 * ```
 */
export async function hostKinds({ withinMs, ...options }: HostKindsOptions): Promise<DashboardClient> {
  const { definitions } = options;
  if (!areKinds(definitions))
    throw new TroupeError('INVALID', 'hostKinds: definitions must list one or more results of defineKind');
  if (withinMs !== undefined && !(typeof withinMs === 'number' && withinMs >= 0))
    throw new TroupeError('BAD_REQUEST', 'hostKinds: withinMs must be a number that is not negative');
  checkArgument(HOST_KINDS_OPTIONS, options, 'hostKinds: options');
  const wait = { clock: systemClock(), trace: traceOf(options), withinMs };
  return untilClusterAnswers(wait, (onExists) => connectAndJoin(options, onExists));
}

async function connectAndJoin(
  { definitions, name: given, service, drain, onError, ...options }: HostKindsOptions,
  onExists: () => void,
): Promise<DashboardClient> {
  const { world, cluster, onWarning, close, credential } = await open(options);
  try {
    if (credential || (await findObjects(world.store, cluster))) onExists();
    if (!credential) {
      // Fails when there is no such cluster, before a bucket is created for it.
      await checkClusterRuns(world, cluster);
      await existingObjects(world, cluster);
      await checkSameStore(world, cluster);
    }
    const name = given ?? `service-${world.random.token(8)}`;
    const tracing = await applicationTracing(cluster, world.trace);
    const traced = { ...world, onError, tracer: tracing?.tracerOf(name) };
    const replica = await Replica.join({
      world: traced,
      cluster,
      definitions,
      name,
      credential,
      service: service ?? programPackage(),
      drainMs: drainMsOf(drain),
    });
    const client = { ...world, cluster, onWarning, traceparent: tracing?.traceparent };
    return new ConnectedClient(client, () => replica.stop().finally(close));
  } catch (error) {
    await close();
    throw error;
  }
}

async function open({
  contextFile,
  cluster,
  logger,
  trace,
  onWarning,
  ...given
}: ConnectOptions & { trace?: Trace }) {
  const ports = { clock: systemClock(), random: systemRandom(), trace: traceOf({ logger, trace }) };
  const nats = await dial(given, { cluster, contextFile }, { ...ports, name: 'troupe-client' });
  const world: World = { ...ports, bus: nats.bus, store: nats.store };
  return {
    world,
    onWarning: warningHandler(ports.trace, onWarning),
    cluster: cluster ?? nats.cluster ?? 'dev',
    credential: nats.credential,
    close: () => nats.close(),
  };
}

async function dial(
  given: NatsTarget,
  { cluster, contextFile }: Pick<ConnectOptions, 'cluster' | 'contextFile'>,
  ports: Pick<NatsOptions, 'clock' | 'random' | 'trace' | 'name'>,
) {
  const namesServer = contextFile || (!given.servers && process.env.TROUPE_SERVER);
  const identity = !namesServer && podIdentityFor(given);
  if (identity) return PodConnection.open(identity, ports);
  const { servers, context, connection } = given;
  const isExplicit = (servers || context || connection) && !contextFile;
  const local = isExplicit
    ? undefined
    : await chooseContext({ cluster, contextFile, context }, process.env, true);
  const resolved = await resolveTarget(given, local);
  const signedUser = hasIdentity(given) ? undefined : local?.signedUser;
  return { ...(await connectNats({ ...resolved, signedUser, ...ports })), cluster: resolved.cluster };
}

class ConnectedClient extends DashboardClient {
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
