// Exact arithmetic on lists of resource quantities. Results keep the units of their inputs, as users expect to read.

import type { PodSpec } from '../../schemas/pod/pod-spec.ts';
import { isSidecar } from '../../schemas/pod/resource-amounts.ts';
import { addQuantities, compareQuantities, sumOfQuantities } from '../../schemas/quantity.ts';

export type Amounts = Readonly<Record<string, string>>;

function combine(lists: readonly (Amounts | undefined)[], join: (amounts: string[]) => string): Amounts {
  const byName = new Map<string, string[]>();
  for (const list of lists) {
    for (const name in list) if (!byName.get(name)?.push(list[name]!)) byName.set(name, [list[name]!]);
  }
  const result: Record<string, string> = {};
  for (const [name, amounts] of byName) result[name] = amounts.length > 1 ? join(amounts) : amounts[0]!;
  return result;
}

export function sum(lists: readonly (Amounts | undefined)[]): Amounts {
  return combine(lists, sumOfQuantities);
}

export function largest(lists: readonly (Amounts | undefined)[]): Amounts {
  return combine(lists, (amounts) => amounts.reduce((a, b) => (compareQuantities(a, b) < 0 ? b : a)));
}

/** The amounts by which `after` exceeds `before`. */
export function increase(before: Amounts, after: Amounts): Amounts {
  return Object.fromEntries(
    Object.entries(after)
      .filter(([name, amount]) => compareQuantities(amount, before[name] ?? '0') > 0)
      .map(([name, amount]) => [name, addQuantities(amount, `-${before[name] ?? 0}`)]),
  );
}

/** A pod's peak: each init container runs beside the sidecars before it. Pod-level resources take precedence. */
export function podTotal(spec: PodSpec, list: 'requests' | 'limits'): Amounts {
  let sidecars: Amounts = {};
  const phases = (spec.initContainers ?? []).map((container) => {
    const phase = sum([sidecars, container.resources?.[list]]);
    if (isSidecar(container)) sidecars = phase;
    return phase;
  });
  const running = sum([...spec.containers.map(({ resources }) => resources?.[list]), sidecars]);
  return { ...spec.resources?.limits, ...largest([running, ...phases]), ...spec.resources?.[list] };
}
