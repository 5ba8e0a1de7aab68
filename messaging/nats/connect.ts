// Opens one NATS connection and exposes it as a Bus and a Store. The rest of Troupe reaches NATS only through this.
import type { Bus, Store } from '../ports.ts';
import { NatsBus } from './bus.ts';
import { type Features, featuresOf } from './features.ts';
import { openLink } from './open-link.ts';
import type { NatsOptions } from './options.ts';
import { NatsStore } from './store.ts';

/**
 * A write that is not acknowledged within this time has most likely lost its server. A retry determines the outcome.
 */
const WRITE_TIMEOUT_MS = 2_000;

export interface NatsWorld {
  readonly bus: Bus;
  readonly store: Store;
  readonly features: Features;
  /** The ID of the connection's limited credential, if it has one. */
  readonly credential?: string;
  /** The `host:port` of the servers in the NATS cluster, as the connected one advertises them. */
  advertised(): readonly string[];
  close(): Promise<void>;
}

/**
 * Connects to NATS. The first attempt is not retried; after it, the client reconnects indefinitely. Errors:
 * `UNAVAILABLE` if no server is reachable, `UNAUTHORIZED` for wrong credentials, `SETUP` if the server is too
 * old.
 *
 * @example
 * const { bus, store, close } = await connectNats({
 *   servers: 'nats://127.0.0.1:4222', name: 'example',
 *   clock: systemClock(), random: systemRandom(), trace: silentTrace,
 * });
 */
export function connectNats(options: NatsOptions): Promise<NatsWorld> {
  return openNatsWorld(options, false);
}

/** For `waitsLonger`, see {@link openLink}. */
export async function openNatsWorld(options: NatsOptions, waitsLonger: boolean): Promise<NatsWorld> {
  const link = await openLink(options, waitsLonger);
  const writeTimeoutMs = options.writeTimeoutMs ?? WRITE_TIMEOUT_MS;
  const store = new NatsStore(link, { writeTimeoutMs, connection: options });
  const close = async () => {
    await store.close();
    await link.close();
  };
  try {
    const { credential, serverVersion } = link;
    const advertised = () => link.connection.info?.connect_urls ?? [];
    return {
      bus: new NatsBus(link, options.sharesSubscriptions),
      store,
      features: featuresOf(serverVersion),
      credential,
      advertised,
      close,
    };
  } catch (error) {
    await close();
    throw error;
  }
}
