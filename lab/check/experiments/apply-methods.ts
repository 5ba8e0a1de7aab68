// Finds what goes wrong with only one of Helm's ways to write: the three-way patch, or server-side apply. The manifests
// do not say which one a release uses, so these findings are warnings.
import type { KubeObject } from '../../../schemas/object.ts';
import { asPatched, repeatedItem } from '../../engine/helm-apply.ts';
import { isHook } from '../../engine/hooks.ts';
import { labelOf } from '../../engine/objects.ts';
import type { ReleaseAction } from '../../scenarios/scenario.ts';
import type { StepSpec } from '../../scenarios/spec.ts';
import type { Observation } from '../findings.ts';
import { counterpart, expires, firstDifference, isDefinition } from '../release.ts';
import type { Run, Trials } from '../trial.ts';
import { hookPod } from './hooks.ts';

/** The list items that the cluster lacks after an upgrade, because the patch confused them with others. */
export function confusedItems(
  run: Run,
  before: readonly KubeObject[],
  after: readonly KubeObject[],
): Observation[] {
  if (run.violation?.invariant === 'release') return [];
  return after.flatMap((object): Observation[] => {
    const [old, stored] = [before, run.snapshot.objects].map((side) => counterpart(side, object));
    const path = old && !isHook(object) && firstDifference(object, asPatched(old, old, object), 'spec');
    if (!path || !stored || !firstDifference(object, stored, path)) return [];
    return [
      {
        id: 'change-not-applied',
        severity: 'warning',
        object: labelOf(object),
        path,
        effect: `The upgrade succeeds, but ${path} in the cluster differs from the manifest`,
        cause:
          'A client-side apply confuses the items of a list that have the same name or port, in either release',
        advice: 'Use server-side apply, or replace the object',
        run,
      },
    ];
  });
}

/** Installs, upgrades and rolls back without traffic. `present` is what the cluster has before the upgrade. */
export async function serverSideRefusals(
  trials: Trials,
  present: readonly KubeObject[],
  after: readonly KubeObject[],
): Promise<Observation[]> {
  const { before, origin } = trials.app.release!;
  const own = (side: readonly KubeObject[]): KubeObject[] => side.filter((one) => !isDefinition(one));
  const old = own(before).filter((one) => isHook(one) || !expires(one));
  const step = (action: ReleaseAction, previous: KubeObject[], objects: KubeObject[]): StepSpec => ({
    type: 'release',
    name: action,
    action,
    previous,
    objects,
    serverSide: true,
    timeout: '5m',
  });
  const run = await trials.run({
    description: 'Install and upgrade with server-side apply, as Helm 4 does for a release that it installed',
    initial: {
      objects: present.filter((one) => one.kind === 'Namespace' || !counterpart(old, one)),
      services: [],
    },
    assumeAll: hookPod,
    steps: [
      step('install', [], old),
      { type: 'settle', timeout: '10m' },
      step('upgrade', old, own(after)),
      ...(origin === 'given' ? [step('rollback', own(after), old)] : []),
    ],
  });
  const { invariant: action, subject, message = '', details } = run.violation ?? {};
  const object = (action === 'rollback' ? before : after).find((one) => labelOf(one) === subject);
  if (!object || (details?.refusal !== 'Other' && details?.refusal !== 'ImmutableField')) return [];
  const repeated = repeatedItem(object);
  // The new release may be the correction of one that cannot be installed.
  if (action === 'install' && !repeated) return [];
  return [
    {
      id: action === 'rollback' ? 'rollback-fails' : 'release-refused',
      severity: 'warning',
      object: subject!,
      path: repeated ?? details.field ?? 'metadata.name',
      effect: `The ${action} fails with server-side apply`,
      cause: message.slice(0, 500),
      advice: 'Correct what the message names, or release with --server-side=false',
      run,
    },
  ];
}
