// Installs, upgrades and rolls back a release with the `release` step.

import { withField } from '../../../lab/check/patch.ts';
import { runSeed } from '../../../lab/index.ts';
import { troupeScenario } from '../troupe-scenario.ts';
import type { Action } from './real-helm.ts';
import { NAMESPACE } from './releases.ts';

/** Stops after the action `last`. */
export async function simulateRelease(from: object[], to: object[], serverSide: boolean, last: Action) {
  const [old, next] = [from, to].map((side) =>
    side.map((one) => withField(one, 'metadata.namespace', NAMESPACE)),
  );
  const actions = [
    { action: 'install', objects: old },
    { action: 'upgrade', previous: old, objects: next },
    { action: 'rollback', previous: next, objects: old },
  ] as const;
  const steps = actions
    .slice(0, actions.findIndex(({ action }) => action === last) + 1)
    .flatMap((step) => [
      { ...step, type: 'release', name: step.action, serverSide, wait: true } as const,
      { type: 'wait', duration: '5s' } as const,
    ]);
  const cluster = { profile: 'kubernetes', nodes: 1, hosts: 1 } as const;
  const { violation, snapshot } = await runSeed({
    objects: [{ apiVersion: 'v1', kind: 'Namespace', metadata: { name: NAMESPACE } }],
    scenario: troupeScenario({ cluster, steps, duration: '1h', endAfterSteps: true, invariants: [] }),
    seed: 1,
    snapshot: true,
  });
  const failed = violation && (violation.details?.refusal ? violation.invariant : violation.message);
  return { failed: failed ?? 'none', objects: snapshot!.objects };
}
