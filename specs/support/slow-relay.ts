// TCP relays on loopback that delay what the servers of a NATS cluster send. The servers seem to advertise the
// addresses of the relays, so a client that moves to another server is still delayed.
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Server, type Socket } from 'node:net';

export class SlowRelay {
  delayMs = 0;
  /** The connections that have been opened so far. */
  connections = 0;
  readonly #sockets = new Set<Socket>();
  readonly #listeners: Server[] = [];
  /** The `host:port` of each relay, by that of its server. */
  readonly #addresses = new Map<string, string>();

  get hasClient(): boolean {
    return this.#sockets.size > 0;
  }

  /** Resolves to the URL that leads to the first server. */
  async open(urls: readonly string[]): Promise<string> {
    for (const { host, hostname, port } of urls.map((url) => new URL(url))) {
      const listener = createServer({ noDelay: true }, (client) =>
        this.#relay(client, connect({ host: hostname, port: Number(port), noDelay: true })),
      );
      this.#listeners.push(listener);
      await once(listener.listen(0, '127.0.0.1'), 'listening');
      this.#addresses.set(host, `127.0.0.1:${(listener.address() as AddressInfo).port}`);
    }
    const [first] = this.#addresses.values();
    return `nats://${first}`;
  }

  close(): void {
    for (const listener of this.#listeners) listener.close();
    for (const socket of this.#sockets) socket.destroy();
  }

  #relay(client: Socket, server: Socket): void {
    this.connections += 1;
    for (const socket of [client, server]) {
      this.#sockets.add(socket);
      socket.on('error', () => {});
      socket.on('close', () => {
        this.#sockets.delete(socket);
        (socket === client ? server : client).destroy();
      });
    }
    client.pipe(server);
    let sent: Promise<unknown> = Promise.resolve();
    server.on('data', (data: Buffer) => {
      const due = this.delayMs > 0 && new Promise((resolve) => setTimeout(resolve, this.delayMs));
      sent = sent.then(() => due).then(() => client.write(this.#withOwnAddresses(data)));
    });
  }

  #withOwnAddresses(data: Buffer): Buffer {
    if (!data.includes('"connect_urls"')) return data;
    const rewrite = (info: string) => info.replace(/[\d.]+:\d+/g, (one) => this.#addresses.get(one) ?? one);
    return Buffer.from(data.toString('latin1').replace(/^INFO \{.*/gm, rewrite), 'latin1');
  }
}
