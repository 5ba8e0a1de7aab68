// A proxy in front of a real registry, whose answers a test can take over.
import { once } from 'node:events';
import { createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { startMirror } from '../real-cluster.ts';

export interface FaultyRegistry {
  readonly url: string;
  /** The URL of the real registry, for pushes. */
  readonly upstream: string;
  /** Returns true for a request that it has taken over. */
  intercept?: (request: IncomingMessage, response: ServerResponse) => boolean;
  stop(): Promise<void>;
}

export async function startFaultyRegistry(): Promise<FaultyRegistry> {
  const real = await startMirror();
  const server = createServer((incoming, response) => {
    if (registry.intercept?.(incoming, response)) return;
    const { url, method, headers } = incoming;
    request(real.url + url, { method, headers }, (answer) =>
      answer.pipe(response.writeHead(answer.statusCode!, answer.headers)),
    )
      .on('error', () => response.destroy())
      .end();
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const registry: FaultyRegistry = {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    upstream: real.url,
    async stop() {
      server.close().closeAllConnections();
      await real.stop();
    },
  };
  return registry;
}
