// Time limits that grow with the machine's load, so that no spec fails only because other specs run beside it.
import { availableParallelism, loadavg } from 'node:os';

/** How many times longer work takes than on an idle machine: the runnable processes for each core, and at least 1. */
export function slowdown(): number {
  return Math.max(1, loadavg()[0]! / availableParallelism());
}

/** The options of a wait that may take `idleMs` on an idle machine. The limit is computed when a wait starts. */
export function waitLimit(idleMs: number): { readonly withinMs: number } {
  return {
    get withinMs() {
      return Math.round(idleMs * slowdown());
    },
  };
}
