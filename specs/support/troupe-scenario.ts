// Scenarios for specs of Troupe's own behaviour.
import { parseScenario } from '../../lab/scenarios/parse.ts';
import { isListed, type Scenario } from '../../lab/scenarios/scenario.ts';
import type { ScenarioSpec } from '../../lab/scenarios/spec.ts';

/** It has the profile `troupe` unless it names another, and no default invariant if it lists its own. Jobs may fail. */
export function troupeScenario(spec: ScenarioSpec, name?: string): Scenario {
  const scenario = parseScenario({ ...spec, cluster: { profile: 'troupe', ...spec.cluster } }, name);
  const invariants = scenario.invariants.filter(
    (one) => isListed(one) || !(spec.invariants || one.type === 'jobs-succeed'),
  );
  return { ...scenario, invariants };
}
