// The real health check servers: one small HTTP server per port. A load balancer that holds its connection open or
// never completes its request does not block other clients.
import { createServer } from 'node:http';
import type { HealthServers } from '../../actors/node/ports/health-check.ts';
import { TroupeError } from '../../schemas/errors.ts';

const REQUEST_TIMEOUT_MS = 5_000;
const MAX_CONNECTIONS = 64;

export const realHealthServers: HealthServers = {
  async open(port, answer) {
    const server = createServer(
      { requestTimeout: REQUEST_TIMEOUT_MS, headersTimeout: REQUEST_TIMEOUT_MS },
      (_, response) => {
        const { status, headers, body } = answer();
        response.writeHead(status, { ...headers, connection: 'close' }).end(body);
      },
    );
    server.maxConnections = MAX_CONNECTIONS;
    await new Promise<void>((resolve, reject) => {
      server.once('error', reject);
      server.listen(port, '0.0.0.0', () => {
        server.off('error', reject);
        resolve();
      });
    }).catch((cause: NodeJS.ErrnoException) => {
      const reason = cause.code === 'EADDRINUSE' ? 'address already in use' : cause.message;
      throw new TroupeError('SETUP', `cannot listen on port ${port}: ${reason}`, { cause });
    });
    // A connection error must not stop the server.
    server.on('error', () => {});
    return {
      close: () =>
        new Promise((resolve) => {
          server.close(() => resolve());
          server.closeAllConnections();
        }),
    };
  },
};
