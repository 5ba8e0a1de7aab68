// Waits for each stage of a lab's startup with a timeout, and reports progress. A timeout error includes the last lines
// of the machine's logs.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { get } from 'node:http';
import { join } from 'node:path';
import { type Client, clientOf } from '../../client/index.ts';
import { connectWithContext } from '../../daemon/connect.ts';
import { fetchServerInfo } from '../../daemon/nats-server/index.ts';
import { isReady } from '../../daemon/ready.ts';
import type { Step } from '../../daemon/reporting.ts';
import type { Clock } from '../../messaging/ports.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import { firstHost, type LabPlan, labPaths, type MachinePlan, NATS_PORT, registryUrl } from './plan.ts';

const SERVER_WITHIN_MS = 30_000;
const IMAGES_WITHIN_MS = 15_000;
const READY_WITHIN_MS = 60_000;
/** Added per machine, because the machines share the system's CPUs. */
const READY_PER_MACHINE_MS = 10_000;
const POLL_MS = 50;
const ATTEMPT_TIMEOUT_MS = 2_000;
const LOG_TAIL_LINES = 4;

interface WaitOptions {
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Resolves when every nats-server listens. Errors: `TIMEOUT`. */
export async function waitForNatsServers(
  plan: LabPlan,
  servers: readonly MachinePlan[],
  waitOptions: WaitOptions,
): Promise<void> {
  for (const { name, address } of servers) {
    const found = await until(waitOptions, SERVER_WITHIN_MS, async () => {
      return (await fetchServerInfo(address, NATS_PORT))?.jetstream || undefined;
    });
    if (!found) throw timeout(`nats-server of ${name}`, SERVER_WITHIN_MS, plan, name);
  }
}

/** Resolves when the first host serves the API. Errors: `TIMEOUT`. */
export async function waitForFirstHost(plan: LabPlan, waitOptions: WaitOptions): Promise<void> {
  const { name } = firstHost(plan);
  const serves = (client: Client) =>
    until(waitOptions, SERVER_WITHIN_MS, async () => ((await nodesOf(client)) ? true : undefined));
  if (await asClient(plan, waitOptions, serves)) return;
  throw timeout(`host of ${name}`, SERVER_WITHIN_MS, plan, name);
}

export async function waitForRegistry(plan: LabPlan, waitOptions: WaitOptions): Promise<void> {
  const url = `${registryUrl(plan)}/v2/`;
  const isUp = await until(waitOptions, IMAGES_WITHIN_MS, async () => (await respondsOk(url)) || undefined);
  if (!isUp) throw timeout(`the registry at ${url}`, IMAGES_WITHIN_MS, plan, 'sw');
}

/**
 * Resolves when every machine whose roles (`parts`) include node is Ready. Errors: `TIMEOUT` with the nodes that are
 * not.
 */
export async function waitForLabNodes(plan: LabPlan, waitOptions: WaitOptions, step: Step): Promise<void> {
  const names = plan.machines.filter(({ parts }) => parts.includes('node')).map(({ name }) => name);
  const withinMs = READY_WITHIN_MS + READY_PER_MACHINE_MS * plan.machines.length;
  let missing: readonly string[] = names;
  const areReady = (client: Client) =>
    until(waitOptions, withinMs, async () => {
      const ready = (await nodesOf(client))?.filter(isReady).map(({ metadata }) => metadata.name) ?? [];
      missing = names.filter((name) => !ready.includes(name));
      step.update(`waiting for ${missing.join(', ')} to be Ready`);
      return missing.length === 0 ? true : undefined;
    });
  if (await asClient(plan, waitOptions, areReady)) return;
  throw timeout(`${missing.join(', ')} to be Ready`, withinMs, plan, missing[0]!);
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
  { clock, signal }: WaitOptions,
  withinMs: number,
  check: () => Promise<T | undefined>,
): Promise<T | undefined> {
  const deadline = clock.monotonic() + withinMs;
  while (!signal.aborted) {
    const found = await check();
    if (found !== undefined || clock.monotonic() >= deadline) return found;
    await clock.sleep(POLL_MS, signal);
  }
  throw new TroupeError('TIMEOUT', 'interrupted');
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

function timeout(what: string, withinMs: number, plan: LabPlan, machine: string): TroupeError {
  const tails = logTails(labPaths(plan.directory).logs(machine));
  return new TroupeError('TIMEOUT', `not ready within ${withinMs / 1_000} s: ${what}${tails}`);
}

/** The last lines of each of a machine's logs, which contain no secrets. */
function logTails(directory: string): string {
  if (!existsSync(directory)) return '';
  return readdirSync(directory)
    .map((name) => join(directory, name))
    .map((path) => {
      const lines = readFileSync(path, 'utf8').trimEnd().split('\n').slice(-LOG_TAIL_LINES);
      return `\n${path}:\n  ${lines.join('\n  ')}`;
    })
    .join('');
}
