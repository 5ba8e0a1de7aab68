// Starts the agent's auxiliary subsystems: log and exec streams, log rotation, usage sampling, volume provisioning, and
// the local storage and node pressure monitors.
import type { Bus, Random } from '../../../messaging/ports.ts';
import type { NodeUse } from '../../../schemas/usage.ts';
import { type PressureOptions, PressureWatch } from './eviction/watch.ts';
import { LogRotation, LogRotations } from './logs/log-rotation.ts';
import { LogStreams } from './logs/logs.ts';
import type { Roster } from './pod/roster.ts';
import { StorageWatch } from './resources/storage.ts';
import { type MachineUse, UsageSampler } from './resources/usage.ts';
import type { NodeScope } from './scope.ts';
import { StorageDesk } from './storage/desk.ts';
import { StreamDesk } from './streams/desk.ts';
import { NodeStreams } from './streams/streams.ts';

export interface Duties {
  readonly streams: NodeStreams;
  readonly usage: () => Promise<NodeUse>;
  readonly storage: StorageDesk;
}

export interface DutiesOptions {
  readonly scope: NodeScope;
  readonly roster: Roster;
  readonly bus: Bus;
  readonly random: Random;
  readonly machineUse: (() => Promise<MachineUse | undefined>) | undefined;
  /** Undefined if the machine's available resources are not measured. */
  readonly pressure: Omit<PressureOptions, 'node' | 'roster'> | undefined;
}

/** The subsystems stop when the agent's signal is aborted. */
export function openDuties(options: DutiesOptions): Duties {
  const { scope, roster, bus, random, machineUse, pressure } = options;
  const { node, clock, signal, limits } = scope;
  const desk = new StreamDesk({ bus, clock, random, node, signal, limits });
  const names = new LogRotations();
  const logs = new LogStreams(scope, roster, desk, names);
  const sampler = new UsageSampler(scope, roster, machineUse ?? (async () => undefined));
  void new LogRotation(scope, roster, names).run();
  void new StorageWatch(scope, roster).run();
  if (pressure) void new PressureWatch({ node: scope, roster, ...pressure }).run();
  return {
    streams: new NodeStreams({ node: scope, roster, desk, logs }),
    usage: () => sampler.now(),
    storage: new StorageDesk(scope),
  };
}
