// The twin of the ports at which a machine is asked about its pods.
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

  /** Undefined: nobody takes the connection. */
  async ask(port: number): Promise<HealthAnswer | undefined> {
    return this.doors.get(port)?.();
  }
}
