// In-memory adapter for the health check node ports of Services.
import { TroupeError } from '../../../../schemas/errors.ts';
import type { HealthAnswer, HealthDoors } from '../../ports/health-check.ts';

export class MemoryHealthDoors implements HealthDoors {
  private readonly doors = new Map<number, () => HealthAnswer>();

  async open(port: number, answer: () => HealthAnswer) {
    if (this.doors.has(port))
      throw new TroupeError('SETUP', `cannot listen on port ${port}: address already in use`);
    this.doors.set(port, answer);
    return {
      close: async () => {
        this.doors.delete(port);
      },
    };
  }

  /** Sends a health check. Returns undefined if no server listens on the port. */
  async ask(port: number): Promise<HealthAnswer | undefined> {
    return this.doors.get(port)?.();
  }
}
