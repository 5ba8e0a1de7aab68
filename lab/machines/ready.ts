// Waits for each stage of a lab's startup, and reports progress. A stage fails when it stalls, or as soon as a
// process of the lab keeps exiting. The error names the process, and includes the last lines of its log.
import { statSync } from 'node:fs';
import { get } from 'node:http';
import { type Client, clientOf } from '../../client/index.ts';
import { connectWithContext } from '../../daemon/connect.ts';
import { fetchServerInfo } from '../../daemon/nats-server/index.ts';
import { isReady } from '../../daemon/ready.ts';
import type { Step } from '../../daemon/reporting.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import { machineNames } from './lab-files.ts';
import { exitsInARow, hasLog, INIT_LOG, logTail, readLog } from './logs.ts';
import { stateDirectoryOf } from './machine-state.ts';
import {
  firstHost,
  type LabPlan,
  labPaths,
  type MachinePlan,
  NATS_PORT,
  registryUrl,
  SWITCH,
} from './plan.ts';
import { machineDirectories } from './power.ts';
import { StageProgress } from './progress.ts';

/** How long a stage may make no progress on an idle computer. */
const STALL_MS = 60_000;
const RECENT_LINES = 20;
const POLL_MS = 50;
const ATTEMPT_TIMEOUT_MS = 8_000;
const CHECK_PROCESSES_MS = 1_000;
/** With the init's back-off, the fifth exit is at least 15 s after the first. */
const MAX_EXITS_IN_A_ROW = 5;
const PROCESS_OF_UNIT: Readonly<Record<string, string>> = { nats: 'nats-server', node: 'agent' };

interface WaitOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Resolves when every nats-server listens. Errors: `SETUP`, `TIMEOUT`. */
export async function waitForNatsServers(
  plan: LabPlan,
  servers: readonly MachinePlan[],
  waitOptions: WaitOptions,
): Promise<void> {
  for (const { name, address } of servers) {
    const isUp = async () => (await fetchServerInfo(address, NATS_PORT))?.jetstream;
    await until(plan, waitOptions, 'nats', async () => ((await isUp()) ? [] : [name]));
  }
}

/** Resolves when the first host serves the API. Errors: `SETUP`, `TIMEOUT`. */
export function waitForFirstHost(plan: LabPlan, waitOptions: WaitOptions): Promise<void> {
  const { name } = firstHost(plan);
  return asClient(plan, waitOptions, (client) =>
    until(plan, waitOptions, 'host', async () => ((await nodesOf(client)) ? [] : [name])),
  );
}

export function waitForRegistry(plan: LabPlan, waitOptions: WaitOptions): Promise<void> {
  const url = `${registryUrl(plan)}/v2/`;
  return until(plan, waitOptions, 'registry', async () => ((await respondsOk(url)) ? [] : [SWITCH]));
}

/**
 * Resolves when every machine with the role node is Ready. Errors: `SETUP`, `TIMEOUT` with the nodes that are not.
 */
export function waitForLabNodes(plan: LabPlan, waitOptions: WaitOptions, step: Step): Promise<void> {
  const names = plan.machines.filter(({ roles }) => roles.includes('node')).map(({ name }) => name);
  return asClient(plan, waitOptions, (client) =>
    until(plan, waitOptions, 'node', async () => {
      // Listing nodes would take CPU time from the start, so the agents' own markers are awaited first.
      const registered = names.filter((name) => hasRegistered(labPaths(plan.directory).machine(name)));
      const ready =
        registered.length < names.length
          ? registered
          : ((await nodesOf(client))?.filter(isReady).map(({ metadata }) => metadata.name) ?? []);
      const missing = names.filter((name) => !ready.includes(name));
      if (missing.length > 0) step.update(`waiting for ${missing.join(', ')} to be Ready`);
      return missing;
    }),
  );
}

function hasRegistered(directory: string): boolean {
  return Boolean(statSync(statePaths(stateDirectoryOf(directory)).ready, { throwIfNoEntry: false })?.size);
}

async function asClient<T>(
  plan: LabPlan,
  { clock, signal }: WaitOptions,
  work: (client: Client) => Promise<T>,
): Promise<T> {
  const { context: contextFile } = labPaths(plan.directory);
  const options = { contextFile, name: 'troupe lab', clock, trace: silentTrace, signal };
  const { world, nats } = await connectWithContext({ ...options, withinMs: STALL_MS });
  await using client: Client = clientOf({
    ...world,
    cluster: plan.cluster,
    requestTimeoutMs: ATTEMPT_TIMEOUT_MS,
  });
  try {
    return await work(client);
  } finally {
    await client.close();
    await nats.close();
  }
}

/** Undefined while no host serves the request. */
async function nodesOf(client: Client): Promise<Node[] | undefined> {
  try {
    return (await client.list('nodes')).items as Node[];
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS')) return undefined;
    throw error;
  }
}

/** Waits until `missing` lists no machine whose `unit` is not ready yet. */
async function until(
  plan: LabPlan,
  { clock, signal }: WaitOptions,
  unit: string,
  missing: () => Promise<readonly string[]>,
): Promise<void> {
  const progress = new StageProgress(clock);
  let checkAt = clock.monotonic() + CHECK_PROCESSES_MS;
  let off: string[] = [];
  const isDone = await poll({ clock, delayMs: POLL_MS }, signal, async () => {
    const machines = await missing();
    if (machines.length === 0) return true;
    if (clock.monotonic() < checkAt) return false;
    checkAt = clock.monotonic() + CHECK_PROCESSES_MS;
    off = checkProcesses(plan, off);
    for (const name of machines) {
      const log = readLog(labPaths(plan.directory).machine(name), unit);
      progress.observe(`${name} of ${machines.length}`, log.split('\n').slice(-RECENT_LINES));
    }
    if (progress.isStalled(STALL_MS)) throw stalled(plan, progress.stalledMs, unit, machines);
    return false;
  });
  if (!isDone) throw new TroupeError('TIMEOUT', 'interrupted');
}

function respondsOk(url: string): Promise<boolean> {
  return new Promise((resolve) => {
    const request = get(url, { timeout: ATTEMPT_TIMEOUT_MS, agent: false }, (response) => {
      response.resume();
      resolve(response.statusCode === 200);
    });
    request.once('timeout', () => request.destroy());
    request.once('error', () => resolve(false));
  });
}

/**
 * Returns the machines that were started and are off. Throws if a unit keeps exiting, or if such a machine was off at
 * the previous check too: one that boots has no command line during an exec.
 */
function checkProcesses(plan: LabPlan, offBefore: readonly string[]): string[] {
  const running = machineDirectories();
  const off: string[] = [];
  for (const name of machineNames(plan)) {
    const directory = labPaths(plan.directory).machine(name);
    if (hasLog(directory, INIT_LOG) && !running.includes(directory)) off.push(name);
    if (off.includes(name) && offBefore.includes(name))
      throw new TroupeError('SETUP', `the init of ${name} exited${logTail(directory, INIT_LOG)}`);
    for (const [unit, exits] of exitsInARow(directory)) {
      if (exits < MAX_EXITS_IN_A_ROW) continue;
      const problem = `${processOf(unit, [name])} exited ${exits} times in a row`;
      throw new TroupeError('SETUP', `${problem}${logTail(directory, unit)}`);
    }
  }
  return off;
}

/** Shows the log of the unit on the first of these machines. */
function stalled(plan: LabPlan, stalledMs: number, unit: string, machines: readonly string[]): TroupeError {
  const tail = logTail(labPaths(plan.directory).machine(machines[0]!), unit);
  return new TroupeError(
    'TIMEOUT',
    `no progress for ${Math.round(stalledMs / 1_000)} s, still waiting for ${processOf(unit, machines)}${tail}`,
  );
}

function processOf(unit: string, machines: readonly string[]): string {
  return `the ${PROCESS_OF_UNIT[unit] ?? unit} of ${machines.join(', ')}`;
}
