// Keeps the runs on one lab apart: a run deletes what it has created, and reports the data that it has inherited.
import { poll } from '../../../messaging/retry.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { isKind, type KindsByName, type ObjectIndex, pathOf } from '../../engine/objects.ts';
import type { RunOptions } from '../../engine/run.ts';
import { appliedObjects } from '../../scenarios/scenario.ts';
import type { MachineWorld } from './machine-world.ts';

const POLL_MS = 250;
/** Twice the default grace period of a pod. */
const DELETION_MS = 60_000;

function find(objects: ObjectIndex, { kind, metadata: { namespace = 'default', name } }: KubeObject) {
  return (objects.get(kind, `${namespace}/${name}`) ?? objects.get(kind, name))?.object;
}

const manifestsOf = ({ objects, scenario }: RunOptions): KubeObject[] => [
  ...objects,
  ...appliedObjects(scenario.steps),
];

/** An object that the previous run has deleted would disappear during this one. */
export async function waitForDeletions({ objects, clock }: MachineWorld, options: RunOptions): Promise<void> {
  const used = (): KubeObject[] => [
    ...manifestsOf(options).flatMap((manifest) => find(objects, manifest) ?? []),
    ...objects.list('PersistentVolumeClaim'),
  ];
  await poll({ clock, delayMs: POLL_MS, withinMs: DELETION_MS }, options.signal, () =>
    used().every(({ metadata }) => !metadata.deletionTimestamp),
  );
}

/** Call it before the run. Reports once each claim that is older than the run, when a new pod uses it. */
export function onInheritedClaim({ objects }: MachineWorld, report: (claim: KubeObject) => void): () => void {
  const bound = objects.list('PersistentVolumeClaim').filter(({ spec }) => spec?.volumeName);
  const earlier = new Set([...bound, ...objects.list('Pod')].map(({ metadata }) => metadata.uid));
  return objects.onChange(({ object }) => {
    if (!isKind(object, 'Pod') || earlier.has(object.metadata.uid)) return;
    for (const { persistentVolumeClaim: used } of object.spec?.volumes ?? []) {
      const claim =
        used &&
        objects.get('PersistentVolumeClaim', `${object.metadata.namespace}/${used.claimName}`)?.object;
      if (claim && earlier.delete(claim.metadata.uid)) report(claim);
    }
  });
}

/**
 * Call it before the run. Returns a function that deletes the run's objects and the claims of its StatefulSets, except
 * those that already exist.
 */
export function cleanupOf({ client, objects }: MachineWorld, options: RunOptions): () => Promise<void> {
  const manifests = manifestsOf(options).filter((manifest) => !find(objects, manifest));
  const earlierClaims = new Set(objects.list('PersistentVolumeClaim').map(pathOf));
  return async () => {
    const created = manifests.toReversed().flatMap((manifest) => find(objects, manifest) ?? []);
    const sets = created.filter((object) => isKind(object, 'StatefulSet'));
    const claims = objects
      .list('PersistentVolumeClaim')
      .filter((claim) => !earlierClaims.has(pathOf(claim)) && sets.some((set) => isClaimOf(set, claim)));
    for (const object of [...created, ...claims]) {
      const kind = [object.kind, ...object.apiVersion.split('/').slice(0, -1)].join('.');
      await client
        .delete(kind, pathOf(object), { propagationPolicy: 'Background' })
        .catch((error: unknown) => {
          if (!hasCode(error, 'NOT_FOUND', 'UNSUPPORTED')) throw error;
        });
    }
  };
}

function isClaimOf(
  { metadata: { namespace, name }, spec }: KindsByName['StatefulSet'],
  claim: KubeObject,
): boolean {
  const withoutOrdinal = pathOf(claim).replace(/-\d+$/, '');
  return (spec?.volumeClaimTemplates ?? []).some(
    ({ metadata }) => withoutOrdinal === `${namespace}/${metadata?.name}-${name}`,
  );
}
