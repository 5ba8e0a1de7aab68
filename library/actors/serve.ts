// Starts one replica of an application's actors, on a NATS server or in memory.
import { jetStreamOf } from '../../messaging/jetstream.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../messaging/memory/index.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import type { World } from '../../messaging/ports.ts';
import { systemClock, systemRandom } from '../../messaging/system/index.ts';
import { standardErrorTrace } from '../../messaging/system/standard-error.ts';
import { ClusterStreams, createStreams } from '../cluster-streams.ts';
import { DashboardClient } from '../dashboard-client.ts';
import { traceOf, warningHandler } from '../logger.ts';
import { resolveTarget } from '../nats-target.ts';
import { applicationTracing } from '../tracing.ts';
import { VirtualTime } from '../virtual-time.ts';
import { App } from './app.ts';
import { checkServeOptions, natsTargetOf, type ServeOptions } from './options.ts';
import { startReplica } from './replica.ts';

type Ports = Pick<World, 'clock' | 'random' | 'trace'>;
type Connection = Pick<NatsWorld, 'bus' | 'store' | 'credential' | 'close'> & { readonly cluster?: string };

/**
 * Runs the actors of these kinds in this process. Replicas of the program share them, and need only a NATS server with
 * JetStream. Resolves when this replica holds its share.
 *
 * Errors: `BAD_REQUEST` for an invalid or unknown option; `UNAVAILABLE` if no server answers; `UNAUTHORIZED`;
 * `INVALID` when stored actors need an upgrade that a kind lacks.
 *
 * @example
 * ```ts
 * await using app = await serve({ nats: 'nats://localhost:4222', kinds: [Booking] });
 * await app.actor(Booking, 'b1').ask({ type: 'pay' }, { until: 'paid' });
 * ```
 */
export async function serve(options: ServeOptions): Promise<App> {
  checkServeOptions(options);
  const { kinds, seed, logger } = options;
  const time = options.time === 'virtual' ? VirtualTime.of(new ManualClock()) : undefined;
  const clock = time?.clock ?? systemClock();
  const random = seed === undefined ? systemRandom() : seededRandom(seed);
  const trace = logger ? traceOf({ logger }) : standardErrorTrace(clock);
  const inTime = <T>(work: Promise<T>) => time?.advanceUntil(work) ?? work;
  const name = options.name ?? `service-${random.token(8)}`;
  const connection = await open(options, { clock, random, trace }, name);
  const { bus, store, credential } = connection;
  const cluster = options.cluster ?? connection.cluster ?? 'dev';
  try {
    const tracing = await applicationTracing(cluster, trace);
    const ports = { clock, random, trace, bus, store };
    const world: World = { ...ports, tracer: tracing?.tracerOf(name), isSimulated: time && true };
    const jetStream = jetStreamOf(store);
    if (options.streams) await inTime(createStreams(jetStream, options.streams));
    const isStoreExternal = options.nats !== undefined;
    const own = { world, cluster, name, definitions: kinds, credential, isStoreExternal };
    const replica = await inTime(startReplica(own));
    const requests = { ...ports, ...time?.clientPorts(bus), cluster };
    const client = new DashboardClient({
      ...requests,
      onWarning: warningHandler(trace),
      traceparent: tracing?.traceparent,
    });
    Object.assign(client, { clock: time?.waitClock ?? clock });
    const streams = new ClusterStreams({ ...requests, clock: client.clock, jetStream, definitions: kinds });
    let closed: Promise<void> | undefined;
    const close = async () => {
      await client.close();
      await inTime(replica.stop().finally(connection.close));
    };
    const http = { clock, trace, inTime, source: () => replica.hosts[0]! };
    return new App({ client, kinds, streams, time, http, close: () => (closed ??= close()) });
  } catch (error) {
    await inTime(connection.close());
    throw error;
  }
}

async function open({ nats }: ServeOptions, ports: Ports, name: string): Promise<Connection> {
  if (nats === undefined) {
    const network = memoryNetwork({ ...ports, deliveriesPerTurn: 1_000 });
    const bus = network.bus(name);
    return { bus, store: network.store(name), close: () => bus.close() };
  }
  const target = await resolveTarget(natsTargetOf(nats));
  return { ...(await connectNats({ ...target, ...ports, name })), cluster: target.cluster };
}
