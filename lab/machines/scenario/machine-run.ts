// Runs a scenario on a lab that is up.
import { TroupeError } from '../../../schemas/errors.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { objectForKubernetes, stepForKubernetes } from '../../engine/kubernetes-profile.ts';
import type { RunResult } from '../../engine/result.ts';
import { type RunOptions, runScenario } from '../../engine/run.ts';
import { withZones, ZONE_LABEL } from '../../engine/zones.ts';
import type { ClusterLayout } from '../../scenarios/scenario.ts';
import { machineStates } from '../lab.ts';
import { removeManualFaults } from '../manual-faults.ts';
import { type LabPlan, labPaths } from '../plan.ts';
import { EvidenceCollector } from './evidence.ts';
import type { LogOutput } from './log-files.ts';
import type { MachineWorld } from './machine-world.ts';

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

/** `output` says where the whole logs are written. */
export async function runOnMachines(
  world: MachineWorld,
  options: RunOptions,
  output: Pick<LogOutput, 'directory' | 'onWritten'> & { readonly onStart: () => void },
): Promise<RunResult> {
  const evidence = new EvidenceCollector(world);
  // A lab that was already up can have the exits of earlier runs.
  world.exits.reset();
  const onPhase: RunOptions['onPhase'] = (phase) => {
    evidence.markStart();
    if (phase === 'faults') world.exits.reset();
    options.onPhase?.(phase);
  };
  try {
    await labelNodes(world, options.scenario.cluster);
    const onUnsettled = (text: string): void => options.onUnsettled?.(evidence.redactor()(text));
    const result = await runScenario(world, {
      ...withProfile(options),
      onPhase,
      onUnsettled,
      warnsOfJobs: true,
    });
    output.onStart();
    const findings = [...(await world.exits.describe()), ...result.findings];
    // A scenario without a fault asks whether real containers start and stay up, and the run has tested that.
    const gaps = result.gaps.filter(({ type }) => type !== 'no-fault');
    return await evidence.addTo({ ...result, findings, gaps }, output.directory, output.onWritten);
  } finally {
    evidence.stop();
  }
}

function withProfile(options: RunOptions): RunOptions {
  const { scenario, objects } = options;
  if (scenario.cluster.profile === 'troupe') return options;
  return {
    ...options,
    scenario: { ...scenario, steps: scenario.steps.map(stepForKubernetes) },
    objects: objects.map(objectForKubernetes),
  };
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
