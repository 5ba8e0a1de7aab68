// Connects an app to its store: in memory, in a directory, or on NATS.
import { asDurable } from '../../actors/machines/index.ts';
import { subscriptionsNeeded } from '../../actors/user-kinds/subscription-count.ts';
import { diskFull, MIN_DISK_BYTES } from '../../messaging/buckets.ts';
import { memoryNetwork } from '../../messaging/memory/index.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import { openLocalStore } from '../../messaging/nats-server/local-store.ts';
import type { World } from '../../messaging/ports.ts';
import { onCodes, retry } from '../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { resolveTarget } from '../nats-target.ts';
import { PodConnection } from '../pod/connection.ts';
import { podIdentityFor } from '../pod/identity.ts';
import { natsTargetOf, type ServeOptions } from './options.ts';

type Ports = Pick<World, 'clock' | 'random' | 'trace'>;
export type Connection = Pick<NatsWorld, 'bus' | 'store' | 'credential' | 'close'> &
  Partial<Pick<PodConnection, 'cluster' | 'namespace'>> & {
    /** The faults of a private server, for `health()`. */
    readonly warnings?: () => readonly string[];
    readonly freeDiskBytes?: () => number;
  };

export async function connect(options: ServeOptions, ports: Ports, name: string): Promise<Connection> {
  const { nats, directory, cluster = 'dev' } = options;
  if (directory !== undefined) return connectLocally(directory, cluster, ports, name);
  if (nats === undefined) {
    const network = memoryNetwork({ ...ports, deliveriesPerTurn: 1_000 });
    const bus = network.bus(name);
    return { bus, store: network.store(name), close: () => bus.close() };
  }
  const identity = podIdentityFor(natsTargetOf(nats));
  if (identity) return PodConnection.open(identity, { ...ports, name });
  const target = await resolveTarget(natsTargetOf(nats));
  const subscriptions = {
    sharesSubscriptions: true,
    subscriptionsNeeded: subscriptionsNeeded(options.kinds.map(asDurable)),
  };
  const connection = await connectNats({ ...target, ...ports, ...subscriptions, name }).catch(
    throwWithNextStep,
  );
  return { ...connection, cluster: target.cluster };
}

async function connectLocally(
  directory: string,
  cluster: string,
  ports: Ports,
  name: string,
): Promise<Connection> {
  const local = await openLocalStore({ ...ports, directory, cluster, environment: process.env });
  const { url: servers, credentials, freeDiskBytes } = local;
  try {
    const warnings = () => (freeDiskBytes() < MIN_DISK_BYTES ? [diskFull(freeDiskBytes()).message] : []);
    for (const warning of warnings()) ports.trace.log('warn', warning);
    // A server that stops just now is restarted.
    const policy = { clock: ports.clock, delayMs: 250, withinMs: 10_000, retryIf: onCodes('UNAVAILABLE') };
    const nats = await retry(policy, undefined, () =>
      connectNats({ ...ports, ...credentials, servers, syncAlways: true, name }),
    );
    return { ...nats, warnings, freeDiskBytes, close: () => nats.close().finally(local.close) };
  } catch (error) {
    await local.close();
    throw error;
  }
}

function throwWithNextStep(error: unknown): never {
  if (!hasCode(error, 'UNAVAILABLE') || !error.details.isNotListening) throw error;
  const { code, message, cause, details } = error;
  const next =
    'Check the address, start a server with "nats-server --jetstream", ' +
    "or replace the option nats with directory: 'data', which starts a private one";
  throw new TroupeError(code, `${message}. ${next}`, { cause, details });
}
