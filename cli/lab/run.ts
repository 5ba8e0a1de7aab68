// `troupe lab run`: runs one seed of a scenario on the lab that is up, or on a temporary one.

import { timeLabel } from '../../dashboard/timeline/axis.ts';
import { definitionsFor } from '../../lab/engine/request-outcomes.ts';
import type { RunProblem, RunResult } from '../../lab/engine/result.ts';
import { requireCompleteLab } from '../../lab/machines/completeness.ts';
import { createLab } from '../../lab/machines/creation.ts';
import { updateImages } from '../../lab/machines/image-updates.ts';
import { checkImages } from '../../lab/machines/images.ts';
import { readLab, requireRoot, startLab } from '../../lab/machines/lab.ts';
import { labPaths } from '../../lab/machines/plan.ts';
import { checkProfile } from '../../lab/machines/profile.ts';
import { LeaseClient } from '../../lab/machines/scenario/lease-client.ts';
import { cleanupOf, onInheritedClaim, waitForDeletions } from '../../lab/machines/scenario/leftovers.ts';
import { checkHealthy, onFailedPull, runOnMachines } from '../../lab/machines/scenario/machine-run.ts';
import { MachineWorld } from '../../lab/machines/scenario/machine-world.ts';
import { checkMachineSupport } from '../../lab/machines/scenario/support.ts';
import { usedLabImages } from '../../lab/machines/used-images.ts';
import { singleRunOutcome } from '../../lab/reports/build.ts';
import { appliedObjects } from '../../lab/scenarios/scenario.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { UsageError } from '../errors.ts';
import { printableLine } from '../print/printable.ts';
import type { Session } from '../session.ts';
import { prepareDelivery } from '../sim/deliver.ts';
import { firstSeed, type RunFlags } from '../sim/flags.ts';
import { type Inputs, readInputs } from '../sim/inputs.ts';
import { deliverScenario } from '../sim/scenario-report.ts';
import { moduleLoader, requireOwn, type UserCode } from '../sim/user-modules.ts';
import { Progress } from '../up/progress.ts';
import { checkSameTopology, type LabFlags, parseLabImages, parseLabTopology } from './flags.ts';

type Flags = LabFlags & RunFlags;

export async function runLabScenario(session: Session, names: string[], flags: Flags): Promise<number> {
  await prepareDelivery(flags);
  if (names.length > 0) throw new UsageError(`unexpected arguments: ${names.join(' ')}`, 'lab run');
  if (!flags.scenario) throw new UsageError('lab run needs --scenario', 'lab run');
  if (flags.nodes ?? flags.hosts)
    throw new UsageError(
      'set nodes and hosts in spec.cluster of the scenario. Chaos Mesh experiments always run with its defaults',
      'lab run',
    );
  if (flags.members) throw new UsageError('start the members first, with lab up --members', 'lab run');
  const startedAt = session.clock.monotonic();
  const inputs = await readInputs(session, { ...flags, world: 'machines' });
  const { scenario } = inputs;
  const warnings = [...inputs.warnings];
  if (scenario.images.length > 0) warnings.push('spec.images has no effect, because the containers are real');
  const code = moduleLoader(flags.module ?? [])();
  const result = await runInLab(session, { ...inputs, code }, flags, warnings).catch((error: unknown) => {
    throw inputs.explain(error);
  });
  const elapsedMs = session.clock.monotonic() - startedAt;
  const heading = { scenario, world: 'machines', elapsedMs, warnings } as const;
  return deliverScenario(session, singleRunOutcome(result, heading, flags), flags);
}

/** An archive replaces the default of --image, but a check beside the user's program often runs in busybox. */
async function imagesOf(flags: Flags, objects: Inputs['objects']): Promise<string[]> {
  const images = parseLabImages(flags);
  const archived = await checkImages(images);
  return archived.length > 0 ? [...images, ...usedLabImages(objects, archived)] : images;
}

/** A lab that is up must fit the scenario. Errors: `SETUP`. */
function findLab(session: Session, { cluster }: Inputs['scenario'], flags: Flags) {
  const topology = { ...flags, nodes: `${cluster.nodes.length}`, hosts: `${cluster.hosts}` };
  const requested = { ...parseLabTopology(session, topology), profile: cluster.profile };
  requireRoot();
  const existing = readLab(requested.directory);
  if (existing) {
    requireCompleteLab(existing);
    checkSameTopology(existing, requested, topology);
    checkProfile(existing, cluster.profile);
    checkHealthy(existing);
  }
  return { requested, existing };
}

async function runInLab(
  session: Session,
  { objects, scenario, code }: Inputs & { readonly code: UserCode },
  flags: Flags,
  warnings: string[],
): Promise<RunResult> {
  const { clock } = session;
  const { signal, stderr } = session.io;
  checkMachineSupport(scenario);
  const seed = firstSeed(flags);
  const images = await imagesOf(flags, [...objects, ...appliedObjects(scenario.steps)]);
  const { definitions: given, invariants } = code;
  const definitions = [...given, ...definitionsFor(scenario)];
  const { requested, existing } = findLab(session, scenario, flags);
  const progress = new Progress(stderr, clock);
  const plan = existing ?? (await createLab(requested, clock));
  await using leases = new LeaseClient(plan, !existing);
  if (existing) await updateImages(plan, images, clock);
  else await startLab(plan, images, { clock, progress, signal });
  await using world = await MachineWorld.open(plan, leases, clock, signal);
  const library = (): typeof import('../../library/connect.ts') => requireOwn('troupe');
  const target = { contextFile: labPaths(plan.directory).context, trace: silentTrace };
  await using _kinds =
    definitions.length > 0 ? await library().hostKinds({ definitions, ...target }) : undefined;
  let step = progress.step('waiting for the manifests to settle');
  const stopPullWarnings = onFailedPull(world, (image) =>
    progress.log(
      `Warning: cannot pull ${printableLine(image)}. Pass its archive with --image: ` +
        'see docs/guides/lab.md#use-your-own-images',
    ),
  );
  const nextStep = (text: string): void => {
    step.done();
    step = progress.step(text);
  };
  const onPhase = (phase: 'faults' | 'recovery'): void => {
    // From here on, a fault can be the cause.
    stopPullWarnings();
    nextStep(
      phase === 'faults' ? `injecting faults for ${timeLabel(scenario.durationMs)}` : 'waiting for recovery',
    );
  };
  const onUnsettled = (text: string): void => progress.log(printableLine(text));
  const options = { objects, scenario, seed, invariants, signal, onPhase, onUnsettled };
  await waitForDeletions(world, options);
  const gaps: RunProblem[] = [];
  onInheritedClaim(world, (claim) => gaps.push(inheritedClaimGap(claim, target.contextFile)));
  const cleanUp = existing && cleanupOf(world, options);
  try {
    const result = await runOnMachines(world, options, {
      directory: flags.report,
      onStart: () => nextStep('collecting the logs'),
      onWritten: (lines) => step.update(`writing the report: ${lines} lines of logs`),
    });
    return { ...result, gaps: [...result.gaps, ...gaps] };
  } finally {
    step.done();
    await cleanUp?.().catch((error: Error) =>
      warnings.push(`the run's objects remain in the lab: ${error.message}`),
    );
  }
}

function inheritedClaimGap({ metadata: { namespace, name } }: KubeObject, contextFile: string): RunProblem {
  const message =
    `PersistentVolumeClaim ${namespace}/${name} is older than this run, and may hold the data of an earlier one. ` +
    `To remove it: troupe --context-file ${contextFile} delete pvc ${name} -n ${namespace}`;
  return { type: 'old-claim', name: `old-claim:${namespace}/${name}`, message };
}
