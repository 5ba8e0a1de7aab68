// Starts the agent's auxiliary subsystems: log and exec streams, log rotation, usage sampling, volume provisioning, and
// the monitors of local storage, CPU throttling and node pressure.
import type { Bus, Random } from '../../../messaging/ports.ts';
import type { Family } from '../../../messaging/telemetry/metrics.ts';
import type { CountersRequest, NodeCounters, NodeTraffic, NodeUse } from '../../../schemas/usage.ts';
import type { PodMeter } from '../ports/metrics.ts';
import { EvictionManager, type PressureOptions } from './eviction/eviction-manager.ts';
import { LogRotationTracker, LogRotator } from './logs/log-rotation.ts';
import { LogStreams } from './logs/logs.ts';
import { TotalsReader } from './metrics/totals.ts';
import { readTraffic, type TrafficSource } from './metrics/traffic.ts';
import type { PodWorkers } from './pod/pod-workers.ts';
import { EphemeralStorageMonitor } from './resources/ephemeral-storage.ts';
import { ThrottlingMonitor } from './resources/throttling.ts';
import { type ComputerUse, UsageSampler } from './resources/usage.ts';
import type { NodeScope } from './scope.ts';
import { ClaimStats } from './storage/claim-stats.ts';
import { StorageRequestHandler } from './storage/request-handler.ts';
import { StreamAcceptor } from './streams/acceptor.ts';
import { NodeStreams } from './streams/streams.ts';
import type { AgentTelemetry } from './telemetry.ts';

export interface AgentSubsystems {
  readonly streams: NodeStreams;
  readonly usage: () => Promise<NodeUse>;
  readonly traffic: (uids: readonly string[]) => Promise<NodeTraffic>;
  readonly counters: (request: CountersRequest) => Promise<NodeCounters>;
  /** The agent's own metrics, and those of claims. */
  readonly agentFamilies: () => Promise<Family[]>;
  readonly storage: StorageRequestHandler;
}

export interface SubsystemOptions {
  readonly scope: NodeScope;
  readonly podWorkers: PodWorkers;
  readonly bus: Bus;
  readonly random: Random;
  readonly machineUse: (() => Promise<ComputerUse | undefined>) | undefined;
  readonly meter: PodMeter | undefined;
  readonly traffic: TrafficSource;
  readonly telemetry: AgentTelemetry;
  /** Undefined if the computer's available resources are not measured. */
  readonly pressure: Omit<PressureOptions, 'node' | 'podWorkers'> | undefined;
}

/** The subsystems stop when the agent's signal is aborted. */
export function startSubsystems(options: SubsystemOptions): AgentSubsystems {
  const {
    scope,
    podWorkers,
    bus,
    random,
    machineUse = async () => undefined,
    meter,
    traffic,
    telemetry,
    pressure,
  } = options;
  const { node, clock, signal, limits } = scope;
  const acceptor = new StreamAcceptor({ bus, clock, random, node, signal, limits });
  const rotations = new LogRotationTracker();
  const logs = new LogStreams(scope, podWorkers, acceptor, rotations);
  const sampler = new UsageSampler(scope, podWorkers, machineUse);
  const totals = new TotalsReader({ node: scope, podWorkers, meter, machineUse });
  const claims = new ClaimStats(scope, podWorkers);
  const withTraffic = async (counters: NodeCounters): Promise<NodeCounters> => {
    const uids = counters.pods.map(({ uid }) => uid);
    // A proxy that does not respond must not hide CPU and memory.
    const counted = await readTraffic(traffic, uids).catch((error: unknown) => {
      scope.trace.log('warn', "failed to read pods' NATS traffic", { error: String(error) });
      return [];
    });
    const pods = counters.pods.map((pod) => ({ ...pod, ...counted.find(({ uid }) => uid === pod.uid) }));
    return { ...counters, pods };
  };
  void new LogRotator(scope, podWorkers, rotations).run();
  void new EphemeralStorageMonitor(scope, podWorkers).run();
  if (meter) void new ThrottlingMonitor(scope, podWorkers, meter).run();
  if (pressure) void new EvictionManager({ node: scope, podWorkers: podWorkers, ...pressure }).run();
  return {
    streams: new NodeStreams({ node: scope, podWorkers, acceptor, logs }),
    usage: () => sampler.now(),
    traffic: async (uids) => ({ pods: await readTraffic(traffic, uids), at: clock.now() }),
    counters: async (request) => {
      if (request.totals) return request.traffic ? withTraffic(await totals.read()) : totals.read();
      const [counters, mounted] = await Promise.all([sampler.counters(), claims.counters()]);
      return { ...counters, claims: mounted };
    },
    agentFamilies: async () => [...telemetry.families(), ...(await claims.families())],
    storage: new StorageRequestHandler(scope),
  };
}
