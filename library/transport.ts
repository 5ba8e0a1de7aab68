// Connects the parts of an embedded cluster to its bus and store: in memory, on a private nats-server or on the user's.

import { type EmbeddedStore, openEmbeddedStore } from '../daemon/embedded-store.ts';
import { type MemoryNetwork, memoryNetwork } from '../messaging/memory/index.ts';
import { connectNats } from '../messaging/nats/index.ts';
import type { Bus, Clock, Random, Store, Trace } from '../messaging/ports.ts';
import type { ClusterOptions } from './cluster-options.ts';
import { resolveTarget } from './nats-target.ts';

/** Gives each part of the cluster its own connection. */
interface Transport extends Partial<Pick<EmbeddedStore, 'takeOver'>> {
  readonly network?: MemoryNetwork;
  connect(name: string): Promise<{ bus: Bus; store: Store; close(): Promise<void> }>;
  close(): Promise<void>;
}

export async function openTransport(
  options: ClusterOptions,
  ports: { clock: Clock; random: Random; trace: Trace },
): Promise<Transport> {
  const { nats = 'memory' } = options;
  if (nats === 'memory') {
    const network = memoryNetwork({ ...ports, deliveriesPerTurn: 1_000 });
    const connect = async (name: string) => {
      const bus = network.bus(name);
      return { bus, store: network.store(name), close: () => bus.close() };
    };
    return { network, connect, close: async () => {} };
  }
  if (nats !== 'embedded') {
    const target = await resolveTarget(nats);
    return { connect: (name) => connectNats({ ...target, ...ports, name }), close: async () => {} };
  }
  const directory = options.directory!;
  const { cluster = 'dev' } = options;
  const { url, credentials, takeOver, close } = await openEmbeddedStore({ ...ports, directory, cluster });
  const target = { servers: url, ...credentials, syncAlways: true };
  return { connect: (name) => connectNats({ ...target, ...ports, name }), takeOver, close };
}
