// `troupe host`: one process that runs actors, in the foreground, until it is asked to end. What it has to say
// goes to standard error, one JSON object a line.

import { startHost } from '../actors/host.ts';
import type { HostOptions } from '../actors/kernel/host-options.ts';
import type { Retention } from '../actors/kernel/store/retention.ts';
import { checkSameStore } from '../actors/kernel/store/same-store.ts';
import type { LivenessLimits } from '../actors/node/liveness.ts';
import type { ServiceRanges } from '../actors/service/settled.ts';
import type { Clock, Trace } from '../messaging/ports.ts';
import { durabilityCure } from './checks/durability-cure.ts';
import { connectFrom } from './connect.ts';
import { openDesks } from './desks.ts';
import { keepCredential } from './join/renewal.ts';
import { diskGauge } from './nats-server/room.ts';
import { type Plan, placeOf, readPlan } from './place.ts';
import { startTracing } from './tracing/start.ts';

/** Handing everything over may not take longer; the next host takes it anyway. */
const STOP_MS = 7_000;
const GATEWAY_FIRST_MS = 500;

export interface HostProcessOptions {
  readonly name: string;
  readonly contextFile: string;
  /** Where the cluster's keys may lie: a host that has them lets others join. */
  readonly directory?: string;
  readonly syncAlways?: boolean;
  /** Copies of each write; default: as many as there are, or as the servers can keep. */
  readonly replicas?: number;
  /** When it takes a node for lost; default: as Kubernetes. */
  readonly liveness?: Partial<LivenessLimits>;
  readonly historyRetention?: Retention;
  readonly factRetention?: Retention | false;
  /** What Services are given from; default: what the cluster has. */
  readonly services?: Partial<ServiceRanges>;
  readonly loadBalancerPool?: string;
  readonly limits?: Plan['clusterLimits'];
  /** Where the Kubernetes API is served; default: as the plan of the directory says. */
  readonly apiListen?: Plan['apiListen'];
  readonly clock: Clock;
  readonly trace: Trace;
  /** Aborted to end it in good order. */
  readonly signal: AbortSignal;
}

/** Serves until `signal` is aborted. Errors: those of connecting and starting; `SETUP` when another has its name. */
export async function runHost(options: HostProcessOptions): Promise<void> {
  const { name, contextFile, clock, trace, signal } = options;
  const { limits, replicas, liveness, historyRetention, factRetention, services, loadBalancerPool } = options;
  const natsDirectory = options.directory === undefined ? undefined : placeOf(options.directory).nats;
  const own = { asksServers: true, natsDirectory };
  const { nats, context, ...connected } = await connectFrom({ ...options, ...own, name: `host ${name}` });
  const tracing = await startTracing({ role: 'host', name, cluster: context.cluster, clock, trace });
  const world = { ...connected.world, tracer: tracing?.tracer };
  const given = { limits, replicas, liveness, historyRetention, factRetention, services, loadBalancerPool };
  const ending = new AbortController();
  try {
    await checkSameStore(world, context.cluster);
    const host = await startHost({
      world,
      cluster: context.cluster,
      name,
      defaultStorageClass: true,
      ...storeOf(options),
      ...given,
    });
    const { directory } = options;
    const desks = openDesks({ directory, host: name, context, world, bucket: host.kernel.bucket });
    void keepCredential({
      context,
      contextFile,
      member: { role: 'host', name },
      bus: world.bus,
      clock,
      trace,
      // It waits for hours, and would keep a process alive that has failed.
      signal: AbortSignal.any([signal, ending.signal]),
    });
    const { warnings } = await world.store.durability();
    for (const warning of warnings) trace.log('warn', warning, { cure: durabilityCure(warning) });
    trace.log('info', 'host is ready', { name, cluster: context.cluster, shards: host.kernel.shardCount });
    // Only now, and with all that it needs: the actors of a host come first.
    const { openGateway } = await import('./gateway/open.ts');
    const served = { directory, cluster: context.cluster, listen: options.apiListen };
    const gateway = openGateway({ ...served, world, signal: ending.signal });
    const { replaced } = host.kernel;
    await untilAborted(AbortSignal.any([signal, replaced]));
    replaced.throwIfAborted();
    trace.log('info', 'the host is exiting');
    desks?.stop();
    const closed = gateway?.stop();
    // What it still says to the cluster it may say to this host.
    await within(clock, GATEWAY_FIRST_MS, Promise.resolve(closed));
    await within(clock, STOP_MS, Promise.all([closed, host.stop()]));
  } finally {
    ending.abort();
    await within(clock, STOP_MS, nats.close());
    await tracing?.stop();
  }
}

function storeOf({
  directory,
  clock,
}: HostProcessOptions): Pick<HostOptions, 'freeDiskBytes' | 'isStoreExternal'> {
  const place = directory === undefined ? undefined : placeOf(directory);
  const plan = place && readPlan(place);
  return place && plan?.privateServer
    ? { freeDiskBytes: diskGauge(place.nats, clock) }
    : { isStoreExternal: true };
}

export function untilAborted(signal: AbortSignal): Promise<void> {
  if (signal.aborted) return Promise.resolve();
  return new Promise((resolve) => signal.addEventListener('abort', () => resolve(), { once: true }));
}

/** Resolves when `work` has ended, well or not, or after `ms`; leaves no timer behind. */
export async function within(clock: Clock, ms: number, work: Promise<unknown>): Promise<void> {
  const done = new AbortController();
  const ended = work.catch(() => {}).finally(() => done.abort());
  await Promise.race([ended, clock.sleep(ms, done.signal)]);
}
