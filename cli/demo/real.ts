// The demo on real containers: starts a cluster in a temporary directory and runs the steps. It then removes the
// cluster and verifies that the computer is unchanged.

import { once } from 'node:events';
import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { hostname } from 'node:os';
import { join } from 'node:path';
import { realProbe } from '../../daemon/checks/probe.ts';
import { shellWord } from '../../daemon/printed-command.ts';
import { logWarnings } from '../../daemon/reporting.ts';
import { bringUp, type StartedCluster } from '../../daemon/start.ts';
import {
  createStateDirectory,
  nodeResourceNames,
  type PlanSettings,
} from '../../daemon/state/state-directory.ts';
import { stopCluster, takeDown } from '../../daemon/take-down.ts';
import { publicRegistryReachable } from '../../lab/registry/mirror.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { INNER_PORTS } from '../docker/access.ts';
import { FOREGROUND_HINT, nodeLine } from '../up/summary.ts';
import { startServer } from './background.ts';
import { type ComputerState, computerState, type Difference, diffComputerState } from './computer-state.ts';
import { type DemoOptions, temporaryDirectory } from './context.ts';
import { printKeptCluster, printNextSteps } from './next-steps.ts';
import { pullProblem } from './pull-trial.ts';
import { CLUSTER, connectToDemo, realCluster } from './real-cluster.ts';
import { runDemoSteps } from './steps.ts';

/** Interfaces and mounts disappear shortly after their processes exit. */
const SETTLE_MS = 3_000;
const POLL_MS = 100;

/** Resolves to the exit code. Removes the cluster even on failure; `keep` retains it only after a successful run. */
export async function realDemo(options: DemoOptions): Promise<number> {
  const { clock, print, keep } = options;
  const startedAt = clock.monotonic();
  const directory = mkdtempSync(join(temporaryDirectory(), 'troupe-demo-'));
  const before = await computerState(realProbe(), directory);
  let isKept = false;
  try {
    const up = await startDemoCluster(directory, options);
    await using connection = await connectToDemo(directory, options);
    await runDemoSteps({ ...options, ...realCluster(directory, connection, options) });
    if (keep) printKeptHints(up, await startServer('dashboard', directory, options), options);
    isKept = keep;
  } finally {
    if (!isKept) await cleanUp(directory, options);
  }
  if (isKept) return 0;
  const remaining = await waitUntilRestored(before, directory, clock);
  const seconds = ((clock.monotonic() - startedAt) / 1_000).toFixed(1);
  const code = report(remaining, directory, `${seconds} s`, print);
  if (code === 0) printNextSteps(options);
  return code;
}

/** The part of `--docker` that runs in the container. The cluster ends with the container, so nothing is removed. */
export async function containerDemo(directory: string, options: DemoOptions): Promise<void> {
  const { print, signal } = options;
  const address = hostname();
  createStateDirectory(directory);
  await startDemoCluster(directory, options, {
    listen: { address, port: INNER_PORTS.nats },
    apiListen: { address, port: INNER_PORTS.api },
  });
  await using connection = await connectToDemo(directory, options);
  await runDemoSteps({ ...options, ...realCluster(directory, connection, options) });
  print(FOREGROUND_HINT);
  if (!signal.aborted) await once(signal, 'abort');
}

type Addresses = Pick<PlanSettings, 'listen' | 'apiListen'>;

async function startDemoCluster(
  directory: string,
  options: DemoOptions,
  addresses: Addresses = {},
): Promise<StartedCluster> {
  const up = await startWithImages(directory, options, addresses);
  options.print(`a cluster is up: nats-server, one host, one node, in ${directory}`);
  options.print(nodeLine(up.node));
  logWarnings(options.progress, up.warnings);
  return up;
}

/** Uses the public images if the node can pull them, and otherwise a mirror with images that are built here. */
async function startWithImages(
  directory: string,
  options: DemoOptions,
  addresses: Addresses,
): Promise<StartedCluster> {
  const { clock, progress, print, signal } = options;
  const start = (registryMirrors: Record<string, string>) =>
    bringUp({
      directory,
      cluster: CLUSTER,
      settings: { ...addresses, registryMirrors },
      clock,
      progress,
      signal,
    });
  const step = progress.step('checking the public registry');
  const isReachable = await publicRegistryReachable();
  step.done();
  const up = isReachable && !signal.aborted ? await start({}) : undefined;
  const problem = up ? await pullProblem(directory, options) : 'the public registry cannot be reached';
  if (signal.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
  if (up && problem === undefined) {
    print('images come from the public registry');
    return up;
  }
  print(`${problem}: images are built from Debian's packages`);
  if (up) await stopCluster({ directory, clock, progress });
  const url = await startServer('images', directory, options);
  return start({ 'docker.io': url, 'registry.k8s.io': url });
}

async function cleanUp(directory: string, { clock, progress, print }: DemoOptions): Promise<void> {
  const step = progress.step('cleaning up');
  try {
    await takeDown({ directory, clock, progress, keepData: false, keepVolumes: false });
  } finally {
    await rm(directory, { recursive: true, force: true });
    step.done();
  }
  print('\ncleanup is complete');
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

function printKeptHints({ paths }: StartedCluster, dashboardUrl: string, options: DemoOptions): void {
  const { command, print } = options;
  printKeptCluster(options, dashboardUrl, paths.kubeconfig);
  const context = `--context-file ${paths.context}`;
  print(`  ${command} ${context} get pods -o wide`);
  print(`  ${command} ${context} facts`);
  print('Remove it with:');
  print(`  ${command} down --directory ${shellWord(paths.directory)} --volumes`);
}
