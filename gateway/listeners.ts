// The HTTPS servers of one gateway. It has several while it moves to another address.
import { lookup } from 'node:dns/promises';
import { type HttpsServer, listen, type ServerOptions, type Tls } from './server.ts';

export interface GatewayAddress {
  readonly address: string;
  readonly bindAddress?: string;
  readonly port: number;
}

export class Listeners {
  /** These two are of the latest address. */
  url = '';
  port = 0;
  #options: Omit<ServerOptions, 'address' | 'port'>;
  /** By the IP address and port on which each listens. */
  readonly #servers = new Map<string, HttpsServer>();
  #key = '';

  constructor(options: Omit<ServerOptions, 'address' | 'port'>) {
    this.#options = options;
  }

  /** Resolves to a function that closes the server of the previous address. Errors: `SETUP`. */
  async moveTo({ address, bindAddress = address, port }: GatewayAddress): Promise<() => Promise<void>> {
    // A name that does not resolve fails when the server listens.
    const ip = (await lookup(bindAddress).catch(() => undefined))?.address ?? bindAddress;
    const server =
      this.#servers.get(`${ip} ${port}`) ?? (await listen({ ...this.#options, address: bindAddress, port }));
    const previousKey = this.#key;
    this.#key = `${ip} ${server.port}`;
    this.#servers.set(this.#key, server);
    this.port = server.port;
    this.url = `https://${address.includes(':') ? `[${address}]` : address}:${server.port}`;
    return async () => {
      const previous = previousKey === this.#key ? undefined : this.#servers.get(previousKey);
      if (previous && this.#servers.delete(previousKey)) await previous.close();
    };
  }

  renew(tls: Tls): void {
    this.#options = { ...this.#options, tls };
    for (const server of this.#servers.values()) server.renew(tls);
  }

  async close(): Promise<void> {
    await Promise.all([...this.#servers.values()].map((server) => server.close()));
  }
}
