// A simulated world with two hosts, for specs that inject and heal each fault explicitly.

import type { FaultTarget, WorldFault } from '../../../lab/engine/world.ts';
import { SimWorld } from '../../../lab/sim/world.ts';
import { troupeScenario } from '../../support/troupe-scenario.ts';

export class ScriptedWorld extends SimWorld {
  readonly partitioned = new Map<string, () => void>();

  constructor(seed: number, nodes: number) {
    super(troupeScenario({ cluster: { nodes, hosts: 2, zones: 0 } }), seed);
  }

  /** Returns the function that heals the fault. */
  hold(fault: WorldFault, target?: FaultTarget): () => void {
    return this.inject(fault, {
      targets: [],
      warn: () => {},
      gap: () => {},
      target,
      durationMs: Number.POSITIVE_INFINITY,
      random: this.random,
      hit: () => {},
    });
  }

  partition(...names: string[]): void {
    for (const name of names.filter((one) => !this.partitioned.has(one))) {
      const target = { kind: this.simHosts.has(name) ? 'Host' : 'Node', name } as const;
      this.partitioned.set(
        name,
        this.hold({ id: '', type: 'partition', direction: 'both', target, count: 1 }, target),
      );
    }
  }

  reconnect(...names: string[]): void {
    for (const name of names) {
      this.partitioned.get(name)?.();
      this.partitioned.delete(name);
    }
  }
}
