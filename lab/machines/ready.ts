// Waits for each stage of a lab's startup, and reports progress. A stage fails when it times out, or as soon as a
// process of the lab keeps exiting. The error names the process, and includes the last lines of its log.
import { get } from 'node:http';
import { type Client, clientOf } from '../../client/index.ts';
import { connectWithContext } from '../../daemon/connect.ts';
import { fetchServerInfo } from '../../daemon/nats-server/index.ts';
import { isReady } from '../../daemon/ready.ts';
import type { Step } from '../../daemon/reporting.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import { machineNames } from './lab-files.ts';
import { exitsInARow, hasLog, INIT_LOG, logTail } from './logs.ts';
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

const SERVER_WITHIN_MS = 30_000;
const IMAGES_WITHIN_MS = 15_000;
const READY_WITHIN_MS = 60_000;
/** Added per machine, because the machines share the system's CPUs. */
const READY_PER_MACHINE_MS = 10_000;
const POLL_MS = 50;
const ATTEMPT_TIMEOUT_MS = 2_000;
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
    const found = await until(plan, waitOptions, SERVER_WITHIN_MS, async () => {
      return (await fetchServerInfo(address, NATS_PORT))?.jetstream || undefined;
    });
    if (!found) throw timeout(plan, SERVER_WITHIN_MS, 'nats', [name]);
  }
}

/** Resolves when the first host serves the API. Errors: `SETUP`, `TIMEOUT`. */
export async function waitForFirstHost(plan: LabPlan, waitOptions: WaitOptions): Promise<void> {
  const { name } = firstHost(plan);
  const serves = (client: Client) =>
    until(plan, waitOptions, SERVER_WITHIN_MS, async () => ((await nodesOf(client)) ? true : undefined));
  if (await asClient(plan, waitOptions, serves)) return;
  throw timeout(plan, SERVER_WITHIN_MS, 'host', [name]);
}

export async function waitForRegistry(plan: LabPlan, waitOptions: WaitOptions): Promise<void> {
  const url = `${registryUrl(plan)}/v2/`;
  const isUp = await until(
    plan,
    waitOptions,
    IMAGES_WITHIN_MS,
    async () => (await respondsOk(url)) || undefined,
  );
  if (!isUp) throw timeout(plan, IMAGES_WITHIN_MS, 'registry', [SWITCH]);
}

/**
 * Resolves when every machine with the role node is Ready. Errors: `SETUP`, `TIMEOUT` with the nodes that are not.
 */
export async function waitForLabNodes(plan: LabPlan, waitOptions: WaitOptions, step: Step): Promise<void> {
  const names = plan.machines.filter(({ roles }) => roles.includes('node')).map(({ name }) => name);
  const withinMs = READY_WITHIN_MS + READY_PER_MACHINE_MS * plan.machines.length;
  let missing: readonly string[] = names;
  const areReady = (client: Client) =>
    until(plan, waitOptions, withinMs, async () => {
      const ready = (await nodesOf(client))?.filter(isReady).map(({ metadata }) => metadata.name) ?? [];
      missing = names.filter((name) => !ready.includes(name));
      step.update(`waiting for ${missing.join(', ')} to be Ready`);
      return missing.length === 0 ? true : undefined;
    });
  if (await asClient(plan, waitOptions, areReady)) return;
  throw timeout(plan, withinMs, 'node', missing);
}

async function asClient<T>(
  plan: LabPlan,
  { clock, signal }: WaitOptions,
  work: (client: Client) => Promise<T>,
): Promise<T> {
  const { context: contextFile } = labPaths(plan.directory);
  const options = { contextFile, name: 'troupe lab', clock, trace: silentTrace, signal };
  const { world, nats } = await connectWithContext({ ...options, withinMs: SERVER_WITHIN_MS });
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

async function until<T>(
  plan: LabPlan,
  { clock, signal }: WaitOptions,
  withinMs: number,
  check: () => Promise<T | undefined>,
): Promise<T | undefined> {
  let checkAt = 0;
  const found = await poll({ clock, delayMs: POLL_MS, withinMs }, signal, async () => {
    const result = await check();
    if (!result && clock.monotonic() >= checkAt) {
      checkProcesses(plan);
      checkAt = clock.monotonic() + CHECK_PROCESSES_MS;
    }
    return result;
  });
  if (!found && signal.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
  return found || undefined;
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

/** Throws if a machine that was started is off, or if one of its units keeps exiting. */
function checkProcesses(plan: LabPlan): void {
  const running = machineDirectories();
  for (const name of machineNames(plan)) {
    const directory = labPaths(plan.directory).machine(name);
    if (hasLog(directory, INIT_LOG) && !running.includes(directory))
      throw new TroupeError('SETUP', `the init of ${name} exited${logTail(directory, INIT_LOG)}`);
    for (const [unit, exits] of exitsInARow(directory)) {
      if (exits < MAX_EXITS_IN_A_ROW) continue;
      const problem = `${processOf(unit, [name])} exited ${exits} times in a row`;
      throw new TroupeError('SETUP', `${problem}${logTail(directory, unit)}`);
    }
  }
}

/** Shows the log of the unit on the first of these machines. */
function timeout(plan: LabPlan, withinMs: number, unit: string, machines: readonly string[]): TroupeError {
  const tail = logTail(labPaths(plan.directory).machine(machines[0]!), unit);
  return new TroupeError(
    'TIMEOUT',
    `not ready within ${withinMs / 1_000} s: ${processOf(unit, machines)}${tail}`,
  );
}

function processOf(unit: string, machines: readonly string[]): string {
  return `the ${PROCESS_OF_UNIT[unit] ?? unit} of ${machines.join(', ')}`;
}
