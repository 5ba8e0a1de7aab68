// `npm run demo`: starts a cluster in a temporary directory, applies examples/nginx-pod.yaml and fetches the pod's web
// page. It then removes the cluster and verifies that the computer is unchanged.
import { mkdtempSync, readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { realProbe } from '../../daemon/checks/probe.ts';
import { logWarnings } from '../../daemon/reporting.ts';
import { bringUp, type StartedCluster } from '../../daemon/start.ts';
import { nodeResourceNames } from '../../daemon/state-directory.ts';
import { takeDown } from '../../daemon/take-down.ts';
import { publicRegistryReachable } from '../../lab/registry/mirror.ts';
import type { Clock } from '../../messaging/ports.ts';
import { packageFile } from '../../messaging/system/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Progress } from '../up/progress.ts';
import { nodeLine } from '../up/summary.ts';
import { type ComputerState, computerState, type Difference, diffComputerState } from './computer-state.ts';
import { startMirror } from './images.ts';
import { containerProblem, simulatedDemo } from './simulated.ts';
import { connectAndRunDemo } from './steps.ts';

/** A Unix socket path is limited to 107 bytes, so a longer temporary directory cannot be used. */
const MAX_TMP_LENGTH = 50;
/** Interfaces and mounts disappear shortly after their processes exit. */
const SETTLE_MS = 3_000;
const POLL_MS = 100;

export interface DemoOptions {
  readonly keep: boolean;
  /** The command with which the user invoked Troupe, for the hints on next steps. */
  readonly command: string;
  readonly clock: Clock;
  readonly progress: Progress;
  readonly print: (line: string) => void;
  readonly signal: AbortSignal;
}

/** Resolves to the exit code. Removes the cluster even on failure; `keep` retains it only after a successful run. */
export async function demo(options: DemoOptions): Promise<number> {
  const { clock, print, keep } = options;
  const startedAt = clock.monotonic();
  const manifest = readFileSync(packageFile('examples/nginx-pod.yaml'), 'utf8');
  const probe = realProbe();
  const problem = await containerProblem(probe, process.platform, process.getuid?.());
  if (problem !== undefined) {
    const cause = `containers cannot run here (${problem})`;
    if (keep)
      throw new TroupeError('SETUP', `--keep: ${cause}; use ${options.command} up --runtime simulated`);
    print(`${cause}: using a simulated cluster in this process`);
    await simulatedDemo({ ...options, manifest });
    return 0;
  }
  const directory = mkdtempSync(join(temporaryDirectory(), 'troupe-demo-'));
  const before = await computerState(probe, directory);
  let isKept = false;
  try {
    const up = await startDemoCluster(directory, options);
    print(`applying examples/nginx-pod.yaml`);
    await connectAndRunDemo({ ...options, up, manifest });
    isKept = keep;
    if (keep) printKeptHints(up, options);
  } finally {
    if (!isKept) await cleanUp(directory, options);
  }
  if (isKept) return 0;
  const remaining = await waitUntilRestored(before, directory, clock);
  const seconds = ((clock.monotonic() - startedAt) / 1_000).toFixed(1);
  return report(remaining, directory, `${seconds} s`, print);
}

async function startDemoCluster(directory: string, options: DemoOptions): Promise<StartedCluster> {
  const { clock, progress, print, signal } = options;
  const step = progress.step('checking the public registry');
  const isPublic = await publicRegistryReachable();
  step.done();
  if (signal.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
  let registryMirrors: Record<string, string> = {};
  if (isPublic) print('images come from the public registry');
  else {
    registryMirrors = await startMirror({ directory, clock, progress, signal });
    const url = registryMirrors['docker.io'];
    print(
      `the public registry cannot be reached: images are built from Debian's packages and served at ${url}`,
    );
  }
  const up = await bringUp({
    directory,
    cluster: 'demo',
    settings: { registryMirrors },
    clock,
    progress,
    signal,
  });
  print(`a cluster is up: nats-server, one host, one node, in ${directory}`);
  print(nodeLine(up.node));
  logWarnings(progress, up.warnings);
  print('');
  return up;
}

async function cleanUp(directory: string, { clock, progress, print }: DemoOptions): Promise<void> {
  const step = progress.step('cleaning up');
  try {
    await takeDown({ directory, clock, progress, keepData: false, keepVolumes: false });
  } finally {
    await rm(directory, { recursive: true, force: true });
    step.done();
  }
  print('cleanup is complete');
}

/** Waits for the computer to return to its earlier state. Returns the differences that remain at the timeout. */
async function waitUntilRestored(
  before: ComputerState,
  directory: string,
  clock: Clock,
): Promise<Difference[]> {
  const until = clock.monotonic() + SETTLE_MS;
  for (;;) {
    const remaining = diffComputerState(before, await computerState(realProbe(), directory));
    if (remaining.length === 0 || clock.monotonic() >= until) return remaining;
    await clock.sleep(POLL_MS);
  }
}

/** A difference with a Troupe name fails the demo. Any other is attributed to another program and only reported. */
function report(
  remaining: readonly Difference[],
  directory: string,
  took: string,
  print: (line: string) => void,
): number {
  const { bridge } = nodeResourceNames(directory);
  const isOurs = ({ resourceType, name }: Difference) =>
    resourceType === 'ip_forward' ||
    name.includes(bridge) ||
    name.includes(directory) ||
    name.includes('CNI-');
  const ours = remaining.filter(isOurs);
  const describeDifference = ({ resourceType, name, change }: Difference) =>
    `  ${resourceType} ${change}: ${name}`;
  for (const difference of remaining.filter((one) => !isOurs(one))) {
    print(`changed by another program during the demo:${describeDifference(difference)}`);
  }
  if (ours.length === 0) {
    print(
      `the machine is unchanged: mounts, links, routes, rules, control groups, processes (${took} in total)`,
    );
    return 0;
  }
  print('the demo left changes on the machine:');
  for (const difference of ours) print(describeDifference(difference));
  return 1;
}

function printKeptHints({ paths: directoryPaths }: StartedCluster, { command, print }: DemoOptions): void {
  const context = `--context-file ${directoryPaths.context}`;
  print('The cluster is still running. Try:');
  print(`  ${command} ${context} get pods -o wide`);
  print(`  ${command} ${context} logs nginx-pod`);
  print(`  ${command} ${context} facts`);
  print('Remove it with:');
  print(`  ${command} down --directory ${directoryPaths.directory}`);
}

function temporaryDirectory(): string {
  const given = tmpdir();
  return given.length <= MAX_TMP_LENGTH ? given : '/tmp';
}
