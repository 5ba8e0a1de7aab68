// Starts one replica of an application's actors, on a NATS server or in memory.

import { clientOf } from '../../client/index.ts';
import { jetStreamOf } from '../../messaging/jetstream.ts';
import { memoryNetwork, seededRandom } from '../../messaging/memory/index.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import type { World } from '../../messaging/ports.ts';
import { sharedAbortController } from '../../messaging/shared-abort.ts';
import { systemClock, systemRandom } from '../../messaging/system/index.ts';
import { standardErrorTrace } from '../../messaging/system/standard-error.ts';
import { onTermination } from '../../messaging/system/termination.ts';
import { ClusterStreams, createStreams } from '../cluster-streams.ts';
import { traceOf, warningHandler } from '../logger.ts';
import { resolveTarget } from '../nats-target.ts';
import { applicationTracing } from '../tracing.ts';
import { VirtualTime } from '../virtual-time.ts';
import { App } from './app.ts';
import { AppClient } from './app-client.ts';
import { checkServeOptions, natsTargetOf, type ServeOptions } from './options.ts';
import { Replica } from './replica.ts';
import { SkippingClock } from './skipping-clock.ts';

type Ports = Pick<World, 'clock' | 'random' | 'trace'>;
type Connection = Pick<NatsWorld, 'bus' | 'store' | 'credential' | 'close'> & { readonly cluster?: string };

/**
 * Runs the actors of these kinds in this process. Replicas of the program share them, and need only a NATS server with
 * JetStream. Resolves when this replica holds its share, which it hands over on SIGTERM and on `close`.
 *
 * Errors: `BAD_REQUEST` for an invalid or unknown option; `UNAVAILABLE` if no server answers; `UNAUTHORIZED`;
 * `INVALID` when stored actors need an upgrade that a kind lacks; `SETUP` when a kind needs a cluster.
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
  const source = options.time === 'virtual' ? new SkippingClock() : undefined;
  const time = source && VirtualTime.of(source);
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
    const replica = await inTime(Replica.start(own));
    if (source) source.isSkipping = true;
    const requests = { ...ports, ...time?.clientPorts(bus), cluster };
    const extras = { onWarning: warningHandler(trace), traceparent: tracing?.traceparent };
    const reader = time && clientOf({ ...ports, cluster });
    const client = new AppClient({ ...requests, ...extras }, time?.waitClock ?? clock, reader);
    const streams = new ClusterStreams({ ...requests, clock: client.clock, jetStream, definitions: kinds });
    let closed: Promise<void> | undefined;
    const close = () => {
      if (source) source.isSkipping = false;
      // The client stays open during the handover, because the last invocations may use it.
      closed ??= inTime(replica.stop().finally(() => client.close().then(connection.close))).finally(
        ignoreSignals,
      );
      return closed;
    };
    const terminating = sharedAbortController();
    const terminate = async (isExiting: boolean) => {
      terminating.abort();
      // The program finishes its requests before it closes the app, and only this replica can answer them.
      if (!isExiting && !replica.hosts.every((host) => host.hasPeers)) return;
      await (isExiting ? close() : replica.stop()).catch((error) =>
        trace.log('error', 'the handover failed', { error }),
      );
    };
    const ignoreSignals = isStoreExternal ? onTermination(terminate) : undefined;
    const http = { clock, trace, inTime, terminating: terminating.signal, source: () => replica.hosts[0]! };
    return new App({ client, kinds, streams, time, http, close });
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
