// Applies topology hints by Kubernetes' rules for `trafficDistribution`: prefers endpoints hinted for this node, then
// those hinted for its zone. Hints are ignored if any endpoint lacks them or if none matches. Pure.
import type { Endpoint } from '../../../../../schemas/service/endpoint-slice.ts';

export interface Hinted {
  readonly hints: NonNullable<Endpoint['hints']>;
}

export function preferByHints<T extends Hinted>(
  ready: readonly T[],
  node: string,
  zone: string | undefined,
): readonly T[] {
  for (const [kind, name] of [
    ['forNodes', node],
    ['forZones', zone],
  ] as const) {
    const isHinted = ready.every(({ hints }) => (hints[kind] ?? []).length > 0);
    const matching = ready.filter(({ hints }) => hints[kind]?.some((one) => one.name === name));
    if (isHinted && matching.length > 0) return matching;
  }
  return ready;
}
