// Shorthands for specs that run one seed of a small scenario.

import {
  runSeed,
  type ScenarioSpec,
  type SeedOptions,
  type SimResult,
  type SimulateOptions,
  type Simulation,
  simulate,
  TestError,
  type TraceEvent,
} from '../../../lab/index.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { troupeScenario } from '../../support/troupe-scenario.ts';

export function run(
  objects: readonly KubeObject[],
  spec: object,
  options: Partial<SeedOptions> = {},
): Promise<SimResult> {
  const defaults = { cluster: { nodes: 2, hosts: 1 }, duration: '30s', invariants: [{ type: 'converges' }] };
  return runSeed({
    objects,
    scenario: troupeScenario({ ...defaults, ...spec } as ScenarioSpec),
    seed: 1,
    record: true,
    ...options,
  });
}

/** One seed in the Kubernetes profile, on three nodes. It ends with its steps, and has no invariants by default. */
export function runOnKubernetes(
  objects: readonly KubeObject[],
  { cluster, ...spec }: ScenarioSpec,
): Promise<SimResult> {
  const defaults = { duration: '15m', setupTimeout: '3m', endAfterSteps: true, invariants: [] };
  const layout = { hosts: 1, profile: 'kubernetes', ...cluster };
  return run(objects, { ...defaults, ...spec, cluster: layout }, { record: false, snapshot: true });
}

/** The result of `simulate`, whatever its verdict. */
export function simulationOf(options: SimulateOptions): Promise<Simulation> {
  return simulate(options).catch((error) =>
    error instanceof TestError ? error.report : Promise.reject(error),
  );
}

/** The events since the start of the fault phase. */
export function eventsOf<Type extends TraceEvent['type']>({ recording }: SimResult, type: Type) {
  return recording!.events.filter((event) => event.type === type && event.atMs >= 0) as Extract<
    TraceEvent,
    { type: Type }
  >[];
}

/** In whole seconds. */
export function downtimeOf({ timeline }: SimResult, name = 'web'): number {
  const { spans } = timeline.services.find(({ service }) => service === `default/${name}`)!;
  return Math.round(
    spans.reduce((sum, span) => sum + (span.available ? 0 : span.endMs - span.startMs), 0) / 1_000,
  );
}
