// Makes a gateway's address known: in the Endpoints of the `kubernetes` Service, and to the tunnels that nodes relay.
import type { View } from '../../actors/runtime/index.ts';
import type { Client } from '../../client/index.ts';
import type { World } from '../../messaging/ports.ts';
import { isLoopback } from '../nats-server/index.ts';
import { maintainRelayedEndpoints, publishGatewayEndpoint } from './endpoints.ts';
import { acceptTunnels } from './in-cluster.ts';

export interface ExposureOptions {
  readonly world: World;
  readonly cluster: string;
  readonly client: Client;
  readonly serviceIP: string | undefined;
  readonly view?: View;
  readonly apiOnly?: boolean;
}

export class Exposure {
  readonly #options: ExposureOptions;
  readonly #closeTunnels: () => void;
  readonly #listener = { host: '', port: 0 };
  #withdraw: () => Promise<void> = async () => {};

  constructor(options: ExposureOptions) {
    this.#options = options;
    this.#closeTunnels = acceptTunnels(options.world, options.cluster, this.#listener);
  }

  /** Resolves when the previous address is withdrawn. Open tunnels stay. */
  async announce(address: string, port: number): Promise<void> {
    const { world, client, serviceIP, view, apiOnly } = this.#options;
    const shared = { client, clock: world.clock, trace: world.trace, serviceIP };
    const withdrawPrevious = this.#withdraw;
    Object.assign(this.#listener, { host: address, port });
    if (!isLoopback(address)) {
      this.#withdraw = publishGatewayEndpoint({ ...shared, address, port, view });
      return withdrawPrevious();
    }
    const stopping = new AbortController();
    this.#withdraw = async () => stopping.abort();
    await withdrawPrevious();
    if (view && !apiOnly) void maintainRelayedEndpoints({ ...shared, view }, stopping.signal);
  }

  close(): Promise<void> {
    this.#closeTunnels();
    return this.#withdraw();
  }
}
