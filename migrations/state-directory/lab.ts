// The plan and the faults of a lab that 0.3.0 created have other names for some fields.
const PLAN = { hostWords: 'hostArgs' };
const MACHINE = { parts: 'roles' };
const FAULTS = { cuts: 'partitions', slow: 'impairments', clocks: 'clockOffsetsMs', full: 'fullDisks' };

export function currentLabPlan<Plan extends { readonly machines: readonly object[] }>(plan: Plan): Plan {
  return { ...renamed(plan, PLAN), machines: plan.machines.map((machine) => renamed(machine, MACHINE)) };
}

export function currentLabFaults(faults: object): object {
  return renamed(faults, FAULTS);
}

function renamed<Fields extends object>(fields: Fields, names: Readonly<Record<string, string>>): Fields {
  const entries = Object.entries(fields).map(([name, value]) => [names[name] ?? name, value]);
  return Object.fromEntries(entries) as Fields;
}
