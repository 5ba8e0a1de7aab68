// Runs a scenario on a lab that is up, and afterwards deletes the objects that the run created.
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { objectForKubernetes, stepForKubernetes } from '../../engine/kubernetes-profile.ts';
import { isKind, pathOf } from '../../engine/objects.ts';
import type { RunResult } from '../../engine/result.ts';
import { type RunOptions, runScenario } from '../../engine/run.ts';
import { withZones, ZONE_LABEL } from '../../engine/zones.ts';
import { appliedObjects, type ClusterLayout } from '../../scenarios/scenario.ts';
import { labRemovalHint } from '../completeness.ts';
import { machineStates } from '../lab.ts';
import { removeManualFaults } from '../manual-faults.ts';
import { type LabPlan, labPaths } from '../plan.ts';
import { EvidenceCollector } from './evidence.ts';
import { exitText } from './exits.ts';
import type { MachineWorld } from './machine-world.ts';
import { onDrainedRollout } from './rollouts.ts';

const PULL_FAILURES = ['ErrImagePull', 'ImagePullBackOff'];

/**
 * Fails if a machine already has a fault, such as a partition (`cuts`) or network delay (`slow`). It would distort the
 * verdict. Errors: `SETUP`.
 */
export function checkHealthy(plan: LabPlan): void {
  const faulty = machineStates(plan).filter(
    ({ applicationFaults, power, cuts, slow, paused, clockOffsetMs, isDiskFull, isDiskStalled }) =>
      power !== 'on' ||
      cuts.length > 0 ||
      slow ||
      applicationFaults ||
      paused ||
      clockOffsetMs ||
      isDiskFull ||
      isDiskStalled,
  );
  if (faulty.length === 0) {
    // A record remains if something other than a command of the lab has ended its fault.
    for (const { name } of plan.machines) removeManualFaults(labPaths(plan.directory).machine(name));
    return;
  }
  const names = faulty.map(({ name }) => name).join(', ');
  throw new TroupeError(
    'SETUP',
    `lab "${plan.name}" already has faults on ${names}: run troupe lab heal first`,
  );
}

/** The machines get their profile when the lab is created. Errors: `SETUP`. */
export function checkProfile(plan: LabPlan, { profile = 'troupe' }: ClusterLayout): void {
  const actual = plan.profile ?? 'troupe';
  if (actual === profile) return;
  const found = `lab "${plan.name}" has the profile ${actual} and not ${profile}`;
  throw new TroupeError('SETUP', `${found}: ${labRemovalHint(plan)}, or choose another --name`);
}

/** Writes the whole logs to `reportDirectory`. */
export async function runOnMachines(
  world: MachineWorld,
  options: RunOptions,
  reportDirectory?: string,
): Promise<RunResult> {
  const { cluster } = options.scenario;
  const evidence = new EvidenceCollector(world);
  // A lab that was already up can have the exits of earlier runs.
  world.exits.reset();
  const warnings: string[] = [];
  let stopWatching: (() => void) | undefined;
  const onPhase: RunOptions['onPhase'] = (phase) => {
    evidence.markStart();
    if (phase === 'faults') {
      world.exits.reset();
      // The run's own requests to each Service are load.
      stopWatching = onDrainedRollout(world.objects, cluster, (warning) => warnings.push(warning));
    }
    options.onPhase?.(phase);
  };
  try {
    await labelNodes(world, cluster);
    const result = await runScenario(world, { ...withProfile(options), onPhase, warnsOfJobs: true });
    const exits = (await world.exits.describe()).map(exitText);
    const all = [...exits, ...result.warnings, ...warnings];
    return await evidence.addTo({ ...result, warnings: all }, reportDirectory);
  } finally {
    stopWatching?.();
    evidence.stop();
  }
}

function withProfile(options: RunOptions): RunOptions {
  const { scenario, objects } = options;
  if (scenario.cluster.profile !== 'kubernetes') return options;
  return {
    ...options,
    scenario: { ...scenario, steps: scenario.steps.map(stepForKubernetes) },
    objects: objects.map(objectForKubernetes),
  };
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

/** Gives the nodes the labels of the layout, and its zones unless the lab has zones already. */
export async function labelNodes({ client, objects }: MachineWorld, cluster: ClusterLayout): Promise<void> {
  const hasZones = objects.list('Node').some(({ metadata }) => metadata.labels?.[ZONE_LABEL]);
  for (const { name, labels } of hasZones ? cluster.nodes : withZones(cluster)) {
    if (labels) await client.patch('nodes', name, { metadata: { labels } });
  }
}

/** Reports each image that a pod fails to pull once, until the returned function is called. */
export function onFailedPull({ objects }: MachineWorld, report: (image: string) => void): () => void {
  const reported = new Set<string>();
  return objects.onChange(({ object }) => {
    if (object.kind !== 'Pod') return;
    const { initContainerStatuses = [], containerStatuses = [] } = (object as Pod).status ?? {};
    for (const { image, state } of [...initContainerStatuses, ...containerStatuses]) {
      if (!image || reported.has(image) || !PULL_FAILURES.includes(state?.waiting?.reason ?? '')) continue;
      reported.add(image);
      report(image);
    }
  });
}

/** Call it before the run. Returns a function that deletes the run's objects, except those that already exist. */
export function cleanupOf({ client, objects }: MachineWorld, options: RunOptions): () => Promise<void> {
  const find = ({ kind, metadata: { namespace = 'default', name } }: KubeObject) =>
    objects.get(kind, `${namespace}/${name}`) ?? objects.get(kind, name);
  const later = appliedObjects(options.scenario.steps);
  const created = [...options.objects, ...later].filter((object) => !find(object));
  return async () => {
    for (const { object } of created.reverse().flatMap((manifest) => find(manifest) ?? [])) {
      const kind = [object.kind, ...object.apiVersion.split('/').slice(0, -1)].join('.');
      await client
        .delete(kind, pathOf(object), { propagationPolicy: 'Background' })
        .catch((error: unknown) => {
          if (!hasCode(error, 'NOT_FOUND', 'UNSUPPORTED')) throw error;
        });
    }
  };
}
