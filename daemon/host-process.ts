// `troupe host`: runs a host in the foreground until it is signalled to stop. It logs to standard error, one JSON
// object per line. The log field `cure` is the suggested fix for a warning.

import type { AuditLog } from '../actors/access/audit/log.ts';
import { checkSameStore } from '../actors/cluster/same-store.ts';
import { startHost } from '../actors/host.ts';
import type { LivenessLimits } from '../actors/node/liveness.ts';
import type { HostOptions } from '../actors/resources/index.ts';
import type { Retention } from '../actors/runtime/index.ts';
import type { ServiceRanges } from '../actors/service/cluster-ranges.ts';
import { inDocker } from '../drivers/network/in-docker.ts';
import { jetStreamOf } from '../messaging/jetstream.ts';
import { withLocalCalls } from '../messaging/local-bus.ts';
import { diskGauge } from '../messaging/nats-server/disk-space.ts';
import type { Clock, Trace, World } from '../messaging/ports.ts';
import { serialQueue } from '../messaging/serial-queue.ts';
import type { Family } from '../messaging/telemetry/metrics.ts';
import { sameJson } from '../schemas/json.ts';
import { auditSettings, openAuditLog } from './audit/open.ts';
import { type ConnectedWorld, connectWithContext } from './connect.ts';
import { loadContext } from './context.ts';
import type { OpenGateway } from './gateway/open.ts';
import { serveImages } from './images/service.ts';
import { keepCredentialRenewed } from './join/renewal.ts';
import { applicationLinks } from './signing/application-links.ts';
import { startSigningHandlers } from './signing/signing-handlers.ts';
import { serveControl } from './state/control-socket.ts';
import { type ClusterPlan, readPlan, statePaths } from './state/state-directory.ts';
import { startTracing } from './tracing/start.ts';
import { untilAborted, waitAtMost } from './waits.ts';
import { workerThread } from './worker/worker-thread.ts';

/** The time limit for handing over shards. After it, another host takes them over anyway. */
const STOP_MS = 7_000;
const GATEWAY_FIRST_MS = 500;

export interface HostProcessOptions {
  readonly name: string;
  readonly contextFile: string;
  /** The state directory. If it contains the cluster's keys, this host admits joining computers. */
  readonly directory?: string;
  /** A supervisor runs this host, and tells it when the directory's plan has changed. */
  readonly isSupervised?: boolean;
  /** Without `directory`: another host's state directory, with whose keys this host serves the Kubernetes API. */
  readonly apiDirectory?: string;
  readonly syncAlways?: boolean;
  readonly apiOnly?: boolean;
  /** JetStream replicas. Default: the existing count, or as many as the servers support. */
  readonly replicas?: number;
  /** When a node is considered unreachable. Default: Kubernetes' values. */
  readonly liveness?: Partial<LivenessLimits>;
  readonly historyRetention?: Retention;
  readonly factRetention?: Retention | false;
  /** The ranges from which Service IPs and node ports are allocated. Default: the cluster's current ranges. */
  readonly services?: Partial<ServiceRanges>;
  readonly loadBalancerPool?: string;
  readonly limits?: ClusterPlan['clusterLimits'];
  /** The address of the Kubernetes API. Default: that in the directory's plan. */
  readonly apiListen?: ClusterPlan['apiListen'];
  readonly tlsSans?: ClusterPlan['tlsSans'];
  readonly audit?: ClusterPlan['audit'];
  readonly clock: Clock;
  readonly trace: Trace;
  /** Aborted to shut down gracefully. */
  readonly signal: AbortSignal;
}

/**
 * Serves until `signal` is aborted. Errors: those of connecting and starting; `SETUP` if another host has this name.
 */
export async function runHost(options: HostProcessOptions): Promise<void> {
  const { name, contextFile, directory, clock, trace, signal } = options;
  const { limits, replicas, liveness, historyRetention, factRetention, services, loadBalancerPool } = options;
  const { nats, context, ...connected } = await connectHost(options);
  const tracing = await startTracing({ role: 'host', name, cluster: context.cluster, clock, trace });
  let audit: AuditLog | undefined;
  const given = { limits, replicas, liveness, historyRetention, factRetention, services, loadBalancerPool };
  const stopping = new AbortController();
  try {
    audit = hostAuditLog(options, context.cluster, connected.world);
    const ports = { ...connected.world, tracer: tracing?.tracer, audit, worker: workerThread() };
    const { world, gatewayWorld } = withLocalCalls(ports);
    await checkSameStore(world, context.cluster);
    const host = await startHost({
      world,
      cluster: context.cluster,
      name,
      ...{ defaultStorageClass: true, hasDnsService: !options.apiOnly },
      defaultPool: inDocker()?.defaultPool,
      ...hostStoreOptions(options),
      ...{ ...given, apiOnly: options.apiOnly, computerFamilies: backupFamilies(options) },
    });
    // After a failure, the host's timers would keep the process alive, and the supervisor would never restart it.
    stopping.signal.addEventListener('abort', () => host.kernel.stopped.aborted || host.crash());
    let gateway: OpenGateway | undefined;
    const signing = startSigningHandlers({
      directory,
      host: name,
      context,
      world,
      ...{ bucket: host.kernel.bucket, view: host.kernel.view },
      advertised: nats.advertised,
      reloadGateway: async () => gateway?.reload(),
    });
    void keepCredentialRenewed({
      context,
      contextFile,
      member: { role: 'host', name },
      advertised: nats.advertised,
      bus: world.bus,
      clock,
      trace,
      // Renewal sleeps for hours, and would otherwise keep a failed process alive.
      signal: AbortSignal.any([signal, stopping.signal]),
    });
    serveImages(host.kernel);
    await logDurabilityWarnings(world);
    trace.log('info', 'host is ready', { name, cluster: context.cluster, shards: host.kernel.shardCount });
    // The gateway and its dependencies load only now, so that the host's actors start first.
    const { openGateway } = await import('./gateway/open.ts');
    const keys = { directory: directory ?? options.apiDirectory, isGuest: directory === undefined };
    const served = { ...keys, cluster: context.cluster, listen: options.apiListen, view: host.kernel.view };
    const names = options.tlsSans && { host: name, names: options.tlsSans };
    gateway = openGateway({ ...served, names, audit, world: gatewayWorld, signal: stopping.signal });
    await using _control = await followPlan(options, { gateway, audit, world, cluster: context.cluster });
    await untilAborted(AbortSignal.any([signal, host.kernel.replaced]));
    host.kernel.replaced.throwIfAborted();
    trace.log('info', 'the host is exiting');
    signing?.stop();
    const closed = gateway?.stop();
    // Stop the gateway first, because this host may have to serve its last requests.
    await waitAtMost(clock, GATEWAY_FIRST_MS, Promise.resolve(closed));
    await waitAtMost(clock, STOP_MS, Promise.all([closed, host.stop()]));
  } finally {
    stopping.abort();
    await audit?.close();
    await waitAtMost(clock, STOP_MS, nats.close());
    await tracing?.stop();
  }
}

/** A supervised host has a log without sinks, which a later plan can add. */
function hostAuditLog({ audit, isSupervised }: HostProcessOptions, cluster: string, world: World) {
  return audit || isSupervised ? openAuditLog(audit ?? {}, cluster, world) : undefined;
}

interface LiveParts {
  readonly gateway: OpenGateway | undefined;
  readonly audit: AuditLog | undefined;
  readonly world: World;
  readonly cluster: string;
}

/** At each request of the supervisor, applies the settings that need no restart, and replies when they are served. */
async function followPlan(
  { name, directory, isSupervised, trace, audit: first }: HostProcessOptions,
  { gateway, audit, world, cluster }: LiveParts,
): Promise<AsyncDisposable | undefined> {
  if (!isSupervised || directory === undefined) return undefined;
  const paths = statePaths(directory);
  const inTurn = serialQueue();
  let audited = first;
  const apply = async () => {
    const plan = readPlan(paths)!;
    const log = sameJson(plan.audit, audited) ? undefined : auditSettings(plan.audit ?? {}, cluster, world);
    const api = { listen: plan.apiListen, names: plan.tlsSans && { host: name, names: plan.tlsSans } };
    const error = !gateway && (await import('./gateway/open.ts')).missingKeysError(api);
    if (error) throw error;
    await gateway?.configure(api);
    if (log) await audit!.configure(log);
    audited = plan.audit;
  };
  return serveControl(paths.control('host'), () => inTurn(apply)).catch(
    ({ message }: Error) => void trace.log('warn', 'new flags will restart this host', { message }),
  );
}

async function logDurabilityWarnings({ store, trace }: World): Promise<void> {
  const durability = await store.durability().catch(() => undefined);
  for (const warning of durability?.warnings ?? [])
    trace.log('warn', warning, { cure: durability?.cures?.[warning] });
}

function hostStoreOptions({
  directory,
  clock,
}: HostProcessOptions): Pick<HostOptions, 'freeDiskBytes' | 'isStoreExternal'> {
  const paths = directory === undefined ? undefined : statePaths(directory);
  const plan = paths && readPlan(paths);
  return paths && plan?.privateServer
    ? { freeDiskBytes: diskGauge(paths.nats, clock) }
    : { isStoreExternal: true };
}

/** Undefined unless this computer can have a backup schedule. Its code loads at the first scrape. */
function backupFamilies({ directory, clock }: HostProcessOptions): (() => Promise<Family[]>) | undefined {
  const paths = directory === undefined ? undefined : statePaths(directory);
  if (!paths || !readPlan(paths)) return undefined;
  const startedAt = clock.now();
  let known: { readonly plan: ClusterPlan; readonly collect: () => Promise<Family[]> } | undefined;
  return async () => {
    const { backupMetrics } = await import('./store/backup-metrics.ts');
    const plan = readPlan(paths);
    if (plan && !sameJson(plan, known?.plan))
      known = { plan, collect: backupMetrics(paths, plan, clock, known ? clock.now() : startedAt) };
    return known?.collect() ?? [];
  };
}

async function connectHost(options: HostProcessOptions): Promise<ConnectedWorld> {
  const paths = options.directory === undefined ? undefined : statePaths(options.directory);
  const signer = paths && readPlan(paths)?.natsSigner;
  const own = { useSystemAccount: true, natsDirectory: paths?.nats, name: `host ${options.name}` };
  const connected = await connectWithContext({ ...options, ...own, prefersLocalServer: true });
  jetStreamOf(connected.world.store).applicationAccount = signer?.account;
  const currentContext = async () => (await loadContext(options.contextFile)) ?? connected.context;
  const connectApplication = applicationLinks(connected.world, currentContext);
  return { ...connected, world: { ...connected.world, connectApplication } };
}
