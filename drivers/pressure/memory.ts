// In-memory ComputerLevels adapter, whose available resources the caller sets.
import type { ComputerLevels, Levels } from '../../actors/node/ports/computer.ts';

export class MemoryLevels implements ComputerLevels {
  /** The values to report. Can be changed at any time. */
  levels: Levels;

  constructor(levels: Levels = {}) {
    this.levels = levels;
  }

  async read(): Promise<Levels> {
    return this.levels;
  }
}
