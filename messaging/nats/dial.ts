// The client's own way to a server, but for attempts that come to nothing: version 3.4 leaves their sockets open for as
// long as the server says nothing, and with them the process. Version 3.5 ends them, and needs Node 22.
import { createConnection, type Socket } from 'node:net';
import {
  type ConnectionOptions,
  type NatsConnection,
  NatsConnectionImpl,
  setTransportFactory,
} from '@nats-io/transport-node';
import { NodeTransport, nodeResolveHost } from '@nats-io/transport-node/lib/node_transport.js';

/** As the client's own `connect`, which knows what `options` mean. */
export function connect(options: ConnectionOptions): Promise<NatsConnection> {
  setTransportFactory({ factory: newTransport, dnsResolveFn: nodeResolveHost });
  return NatsConnectionImpl.connect(options);
}

/** The class is declared here so that importing the library does not load the NATS client. */
function newTransport(): NodeTransport {
  class EndingTransport extends NodeTransport {
    override dial({ hostname, port }: { hostname: string; port: number }): Promise<Socket> {
      const socket = createConnection(port, hostname).setNoDelay(true);
      // Known from the beginning, so that it can be given up.
      this.socket = socket;
      return new Promise((resolve, reject) => {
        socket.once('connect', () => {
          socket.removeAllListeners();
          resolve(socket);
        });
        socket.once('error', reject);
        socket.once('close', () => reject(new Error('the connection attempt was aborted')));
      });
    }

    override close(error?: Error): Promise<void> {
      if (!this.connected) {
        this.done = true;
        this.socket?.destroy();
      }
      return super.close(error);
    }
  }
  return new EndingTransport();
}
