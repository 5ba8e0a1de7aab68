// Connects an app, starts its tier, and ends both at `close` or at a signal.
import { clientOf } from '../../client/index.ts';
import { jetStreamOf } from '../../messaging/jetstream.ts';
import { seededRandom } from '../../messaging/memory/index.ts';
import type { World } from '../../messaging/ports.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { systemClock, systemRandom } from '../../messaging/system/index.ts';
import { standardErrorTrace } from '../../messaging/system/standard-error.ts';
import { onTermination } from '../../messaging/system/termination.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { ClusterStreams } from '../cluster-streams.ts';
import { traceOf, warningHandler } from '../logger.ts';
import { Projections } from '../projection/projections.ts';
import { applicationTracing, type Tracing } from '../tracing.ts';
import { VirtualTime } from '../virtual-time.ts';
import { App } from './app.ts';
import { AppClient } from './app-client.ts';
import { type Connection, connect } from './connection.ts';
import { DurabilityMonitor } from './durability-monitor.ts';
import { FoldedLog } from './folded-log.ts';
import { drainMsOf, isDurable, type ServeOptions } from './options.ts';
import type { ReplicaOptions } from './replica.ts';
import { SkippingClock } from './skipping-clock.ts';
import { healthOf, metricsOf, type Tier, withWarnings } from './tier.ts';

const DRAIN_CUT_OFF =
  'the process exits before the drain has finished, so running work will start again: await app.close() ' +
  'before process.exit(), or set NEXT_MANUAL_SIG_HANDLE=true for "next start"';

export type StartTier = (options: ReplicaOptions) => Promise<Tier>;

/** Shared by the apps that replace each other in a hot reload. It is empty once the newest is closed. */
export interface Slot {
  newest?: {
    readonly connection: Connection;
    readonly tier: Tier;
    readonly durability: DurabilityMonitor | undefined;
    /** Leaves the signals to a successor. */
    retire(): void;
    close(): Promise<void>;
  };
}

interface Started extends ReturnType<typeof surroundingsOf> {
  readonly connection: Connection;
  readonly cluster: string;
  readonly tracing: Tracing | undefined;
  readonly tier: Tier;
}

export async function openApp(options: ServeOptions, start: StartTier, slot: Slot = {}): Promise<App> {
  const surroundings = surroundingsOf(options);
  const { ports, time, inTime, log } = surroundings;
  const name = options.name ?? `service-${ports.random.token(8)}`;
  const earlier = slot.newest;
  // The earlier app must not close the connection while its successor starts.
  slot.newest = earlier && { ...earlier };
  let connection = earlier?.connection;
  try {
    await earlier?.tier.stop().catch((error) => ports.trace.log('warn', 'the handover failed', { error }));
    connection ??= await connect(options, ports, name);
    const { bus, store, credential, freeDiskBytes } = connection;
    const cluster = options.cluster ?? connection.cluster ?? 'dev';
    const tracing = await applicationTracing(cluster, ports.trace);
    const world: World = { ...ports, bus, store, tracer: tracing?.tracerOf(name), isSimulated: time && true };
    const tier = await inTime(
      start({ world, cluster, name, definitions: options.kinds, credential, freeDiskBytes }),
    );
    earlier?.retire();
    return appOf(options, { ...surroundings, connection, cluster, tracing, tier }, slot);
  } catch (error) {
    slot.newest = earlier;
    if (connection && !earlier) await inTime(connection.close());
    log.close();
    throw withOptionNames(error);
  }
}

function surroundingsOf({ time: mode, seed, logger }: ServeOptions) {
  const skipping = mode === 'virtual' ? new SkippingClock() : undefined;
  const time = skipping && VirtualTime.of(skipping);
  const clock = time?.clock ?? systemClock();
  const random = seed === undefined ? systemRandom() : seededRandom(seed);
  const log = new FoldedLog(logger ? traceOf({ logger }) : standardErrorTrace(clock), clock);
  const inTime = <T>(work: Promise<T>) => time?.advanceUntil(work) ?? work;
  return { skipping, time, log, inTime, ports: { clock, random, trace: log.with({}) } };
}

/** Only the user's own servers are checked. The timer must not keep a process alive. */
function monitorOf({ nats }: ServeOptions, ports: World): DurabilityMonitor | undefined {
  if (nats === undefined) return undefined;
  return new DurabilityMonitor({ ...ports, clock: systemClock({ background: true }) });
}

function appOf(options: ServeOptions, started: Started, slot: Slot): App {
  const { kinds, replicas } = options;
  const { skipping, time, log, inTime, connection, cluster, tracing, tier } = started;
  const ports = { ...started.ports, bus: connection.bus, store: connection.store };
  const { clock, trace, bus, store } = ports;
  if (skipping) skipping.isSkipping = true;
  const requests = { ...ports, ...time?.clientPorts(bus), cluster };
  const extras = { onWarning: warningHandler(trace), traceparent: tracing?.traceparent };
  const reader = time && clientOf({ ...ports, cluster });
  const client = new AppClient({ ...requests, ...extras }, time?.waitClock ?? clock, reader);
  const forStreams = { clock: client.clock, jetStream: jetStreamOf(store), definitions: kinds, replicas };
  const streams = new ClusterStreams({ ...requests, ...forStreams, freeDiskBytes: connection.freeDiskBytes });
  const { credential } = connection;
  const isInMemory = !isDurable(options);
  const projections = new Projections({ world: ports, cluster, inTime, isInMemory, credential });
  let closed: Promise<void> | undefined;
  const close = (): Promise<void> => {
    if (slot.newest !== own) return closed ?? client.close();
    slot.newest = undefined;
    if (skipping) skipping.isSkipping = false;
    // The client stays open during the handover, because the last invocations may use it.
    const projected = projections.close();
    const disconnect = () =>
      client.close().then(() => projected?.then(connection.close) ?? connection.close());
    closed = inTime(tier.stop().finally(disconnect)).finally(retire);
    return closed;
  };
  const terminating = sharedAbortController();
  let isDrained = false;
  const terminate = async (isExiting: boolean) => {
    terminating.abort();
    // The program finishes its requests before it closes the app, and only this tier can answer them.
    if (!isExiting && !tier.isReplaceable) return;
    await (isExiting ? close() : tier.stop()).catch((error) =>
      trace.log('error', 'the handover failed', { error }),
    );
    isDrained = true;
  };
  const onExit = () => {
    if (!isDrained && drainMsOf(options.drain)) trace.log('warn', DRAIN_CUT_OFF);
  };
  const isClosing = () => closed !== undefined;
  const ignoreSignals = isDurable(options) ? onTermination({ terminate, isClosing, onExit }) : undefined;
  const durability = monitorOf(options, ports);
  const retire = () => {
    durability?.stop();
    ignoreSignals?.();
    void projections.close();
    log.close();
  };
  const own = { connection, tier, durability, retire, close };
  slot.newest = own;
  const current = () => slot.newest?.tier ?? tier;
  const check = () => healthOf(current(), ports, terminating.signal.aborted || isClosing());
  const records = { source: () => current().source, opened: () => current().opened() };
  const http = { clock, trace, tracing, inTime, terminating: terminating.signal, ...records };
  const ofServers = () => slot.newest?.durability?.warnings() ?? connection.warnings?.();
  const probes = {
    health: () => inTime(withWarnings(check(), ofServers(), current().warnings?.())),
    metrics: () => inTime(metricsOf([current(), projections], check())),
  };
  const { namespace } = connection;
  return new App({ client, kinds, streams, projections, time, http, close, namespace, ...probes });
}

/** Code that the command line shares names a setting as `--js-domain (jsDomain)`. An app has only the option. */
function withOptionNames(error: unknown): unknown {
  if (!(error instanceof TroupeError)) return error;
  const message = error.message.replace(/--[a-z-]+ \((\w+)\)/g, 'the option $1');
  const { code, cause, details } = error;
  return message === error.message ? error : new TroupeError(code, message, { cause, details });
}
