// In-memory adapter for the health check node ports of Services.

import type { HealthResponse, HealthServers } from '../../actors/node/ports/health-check.ts';
import { TroupeError } from '../../schemas/errors.ts';

export class MemoryHealthServers implements HealthServers {
  private readonly servers = new Map<number, () => HealthResponse>();

  async open(port: number, answer: () => HealthResponse) {
    if (this.servers.has(port))
      throw new TroupeError('SETUP', `cannot listen on port ${port}: address already in use`);
    this.servers.set(port, answer);
    return {
      close: async () => {
        this.servers.delete(port);
      },
    };
  }

  /** Sends a health check. Returns undefined if no server listens on the port. */
  async request(port: number): Promise<HealthResponse | undefined> {
    return this.servers.get(port)?.();
  }
}
