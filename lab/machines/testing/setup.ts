// Creates the machines of `startLab`, applies the manifests, and removes everything again if a stage fails.
import { randomBytes } from 'node:crypto';
import { fullImageName } from '../../../client/images/names.ts';
import { defaultStateDirectory } from '../../../daemon/context.ts';
import { findServer } from '../../../daemon/nats-server/index.ts';
import type { Progress } from '../../../daemon/reporting.ts';
import { programPath } from '../../../daemon/supervision/roles.ts';
import type { Clock } from '../../../messaging/ports.ts';
import { systemClock } from '../../../messaging/system/index.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { locate } from '../../../schemas/manifest.ts';
import { shortDuration } from '../../../schemas/time.ts';
import { JobWatch } from '../../engine/jobs.ts';
import { objectForKubernetes } from '../../engine/kubernetes-profile.ts';
import { applyManifests, settle } from '../../engine/run.ts';
import { runAtEnd } from '../../programs/real/watchdog.ts';
import { prepareReportDirectory } from '../../reports/files.ts';
import { parseScenario } from '../../scenarios/parse.ts';
import type { Scenario } from '../../scenarios/scenario.ts';
import { createLab } from '../creation.ts';
import { type ExposedMembers, startLab as startMachines } from '../lab.ts';
import type { LabPlanOptions } from '../plan.ts';
import { EvidenceCollector } from '../scenario/evidence.ts';
import { exitText } from '../scenario/exits.ts';
import { LeaseClient } from '../scenario/lease-client.ts';
import { labelNodes, onFailedPull } from '../scenario/machine-run.ts';
import { MachineWorld } from '../scenario/machine-world.ts';
import { type LabInputs, readLabInputs } from './inputs.ts';
import { RunningLab } from './running-lab.ts';
import type { LabOptions, StartedLab } from './types.ts';

const SETUP_MS = 180_000;
const MAX_SETUP_EXITS = 3;
/** The longest that a scenario allows. A test ends its own faults. */
const DURATION = '168h';

/** `exposed` is for Troupe's own specs. */
export async function setUpLab(options: LabOptions, exposed?: ExposedMembers): Promise<StartedLab> {
  const { nodes = 3, hosts = 1, profile = 'kubernetes', signal = new AbortController().signal } = options;
  if (options.report) await prepareReportDirectory(options.report);
  const inputs = await readLabInputs(options);
  signal.throwIfAborted();
  const clock = systemClock();
  const progress = progressOf(options);
  const scenario = parseScenario(
    { cluster: { nodes, hosts, profile }, duration: DURATION, invariants: [] },
    'startLab',
  );
  const { plan, leases } = await createTemporaryLab(
    { nodes, hosts, profile, members: exposed?.count },
    clock,
  );
  let world: MachineWorld | undefined;
  let evidence: EvidenceCollector | undefined;
  const remove = async (): Promise<void> => {
    await using _leases = leases;
    await using _world = world;
    evidence?.stop();
  };
  try {
    await startMachines(plan, inputs.images, { clock, progress, signal, exposed });
    world = await MachineWorld.open(plan, leases, clock, signal);
    evidence = new EvidenceCollector(world, { keepsLogs: options.report !== undefined });
    if (!exposed) await labelNodes(world, scenario.cluster);
    const jobs = new JobWatch(world.objects, inputs.objects);
    const warnings = [...inputs.warnings, ...(await apply(world, scenario, inputs))];
    const failure =
      inputs.objects.length > 0 ? await setupFailure(world, evidence, inputs, options) : undefined;
    signal.throwIfAborted();
    world.exits.reset();
    const lab = new RunningLab({ plan, leases, world, evidence, jobs, scenario, options, warnings, remove });
    if (failure) await lab.stopAfterFailedSetup(failure);
    return lab;
  } catch (error) {
    await remove();
    signal.throwIfAborted();
    throw error;
  }
}

/** The lease server removes the lab if this process dies. Until that server is started, a watchdog does. */
async function createTemporaryLab(
  size: Pick<LabPlanOptions, 'nodes' | 'hosts' | 'members' | 'profile'>,
  clock: Clock,
) {
  const { env, execPath } = process;
  const name = `test-${randomBytes(4).toString('hex')}`;
  const directory = defaultStateDirectory(name, env);
  const natsServer = env.NATS_SERVER && findServer(env);
  const topology = { ...size, nats: 1, segments: 1, isShared: false };
  const cancelWatchdog = runAtEnd(
    execPath,
    programPath(),
    'lab',
    'down',
    '--name',
    name,
    '--directory',
    directory,
  );
  try {
    const plan = await createLab({ name, cluster: name, directory, natsServer, ...topology }, clock);
    return { plan, leases: new LeaseClient(plan, true) };
  } finally {
    cancelWatchdog();
  }
}

function progressOf({ onProgress }: LabOptions): Progress {
  let last: string | undefined;
  const log = (text?: string): void => {
    if (text !== undefined && text !== last) onProgress?.(text);
    last = text;
  };
  return {
    log,
    step(text) {
      log(text);
      return { update: log, done: log };
    },
  };
}

/** Resolves to the warnings of the API. An error names the file and line. */
function apply(
  world: MachineWorld,
  scenario: Scenario,
  { objects, manifests }: LabInputs,
): Promise<string[]> {
  const applied = scenario.cluster.profile === 'kubernetes' ? objects.map(objectForKubernetes) : objects;
  return applyManifests(world, { scenario, objects: applied }).catch((error: unknown) => {
    if (!(error instanceof TroupeError)) throw error;
    const manifest = manifests[Number(error.details.objectIndex)];
    throw manifest ? locate(error, manifest) : error;
  });
}

/** Waits until the manifests have settled, or a pod needs an image that the lab does not have. */
async function setupFailure(
  world: MachineWorld,
  evidence: EvidenceCollector,
  { imageNames }: LabInputs,
  { setupTimeoutMs = SETUP_MS, signal, onProgress, report }: LabOptions,
): Promise<TroupeError | undefined> {
  onProgress?.('waiting for the manifests to settle');
  const missing = new AbortController();
  const stopWatching = onFailedPull(world, (image) => {
    if (imageNames.includes(fullImageName(image))) return;
    const known = imageNames.length > 0 ? `. It has ${imageNames.join(', ')}` : '';
    missing.abort(
      new TroupeError('SETUP', `the lab has no image "${image}": add its archive to options.images${known}`),
    );
  });
  const ended = AbortSignal.any([missing.signal, signal ?? []].flat());
  const problem = await settle(world, setupTimeoutMs, ended, (text) =>
    onProgress?.(evidence.redactor()(text)),
  );
  stopWatching();
  if (!problem) return missing.signal.reason;
  const advice = report ? `The report in ${report} has the logs` : 'Set options.report to get the logs';
  const lines = [
    `the manifests did not settle within ${shortDuration(setupTimeoutMs)}: ${problem.message}. ${advice}`,
    ...(await world.exits.describe()).slice(0, MAX_SETUP_EXITS).map(exitText),
  ];
  return new TroupeError('TIMEOUT', evidence.redactor()(lines.join('\n')));
}
