// Which endpoints a node prefers: those whose hints name it, else those whose hints name its zone. Hints only ever
// prefer: where one endpoint bears none, or none is meant for here, all are as good. Kubernetes' rules for
// `trafficDistribution`. Pure.
import type { Endpoint } from '../../../../../schemas/service/endpoint-slice.ts';

export interface Hinted {
  readonly hints: NonNullable<Endpoint['hints']>;
}

export function near<T extends Hinted>(
  ready: readonly T[],
  node: string,
  zone: string | undefined,
): readonly T[] {
  for (const [kind, name] of [
    ['forNodes', node],
    ['forZones', zone],
  ] as const) {
    const isHinted = ready.every(({ hints }) => (hints[kind] ?? []).length > 0);
    const meant = ready.filter(({ hints }) => hints[kind]?.some((one) => one.name === name));
    if (isHinted && meant.length > 0) return meant;
  }
  return ready;
}
