// The MachineLevels port in memory: a machine of which others say what is left.
import type { Levels, MachineLevels } from '../../ports/machine.ts';

export class MemoryLevels implements MachineLevels {
  /** What there is; may be changed at any time. */
  levels: Levels;

  constructor(levels: Levels = {}) {
    this.levels = levels;
  }

  async read(): Promise<Levels> {
    return this.levels;
  }
}
