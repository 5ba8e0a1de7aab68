// In-memory MachineLevels adapter, whose available resources the caller sets.
import type { Levels, MachineLevels } from '../../ports/machine.ts';

export class MemoryLevels implements MachineLevels {
  /** The values to report. Can be changed at any time. */
  levels: Levels;

  constructor(levels: Levels = {}) {
    this.levels = levels;
  }

  async read(): Promise<Levels> {
    return this.levels;
  }
}
