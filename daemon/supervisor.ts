// Keeps a cluster's processes running: logs each exit and restarts the process with exponential backoff. It makes no
// decisions about actors or pods. It can be killed at any time, and the next supervisor adopts the processes that are
// still running.

import { join } from 'node:path';
import type { Clock } from '../messaging/ports.ts';
import { backOff } from '../schemas/back-off.ts';
import { TroupeError } from '../schemas/errors.ts';
import { saveContext } from './context.ts';
import { keepLogsBounded } from './log-rotation.ts';
import { prepareTrust, serverPaths } from './nats-server/index.ts';
import { membersOf, type Part, RolePart, ServerPart } from './parts.ts';
import { type Place, type Plan, placeOf, readPlan } from './place.ts';
import type { Output } from './reporting.ts';
import { roleProcesses } from './roles.ts';

const FIRST_DELAY_MS = 100;
const MOST_DELAY_MS = 15_000;
/** A process that ran for this long resets its backoff. */
const SOUND_MS = 10_000;

export interface SupervisorOptions {
  readonly place: Place;
  readonly plan: Plan;
  readonly clock: Clock;
  /** Receives a log line for each process start and exit. */
  readonly log: (line: string) => void;
  /** Aborted to stop supervising. The supervised processes keep running. */
  readonly signal: AbortSignal;
}

/**
 * Starts all processes and keeps them running. Resolves when `signal` is aborted. Errors: those of the first start of
 * nats-server.
 */
export async function supervise(options: SupervisorOptions): Promise<void> {
  const { place, plan, clock } = options;
  const keepers: Promise<void>[] = [];
  // With password-based external NATS servers, the context file already exists.
  if (plan.servers) {
    await prepareTrust(serverPaths(place.nats), plan.cluster, membersOf(plan));
    await saveContexts(place, plan, plan.servers);
  } else if (plan.privateServer) {
    const part = new ServerPart(place, plan, clock, options.log);
    await part.start();
    const { url, credentials, version, adopted } = part.server!;
    await saveContexts(place, plan, { url, ca: credentials.ca });
    options.log(
      `nats-server ${version} ${adopted ? 'is already running' : 'started'} as process ${part.pid}`,
    );
    keepers.push(keep(part, options, true));
  }
  for (const part of roleParts(options)) keepers.push(keep(part, options, false));
  const files = [...['up', 'host', 'node'].map(place.log), join(place.node, 'containerd', 'containerd.log')];
  keepers.push(keepLogsBounded({ files, natsLog: serverPaths(place.nats).log }, options));
  await Promise.all(keepers);
}

export interface SupervisorProcess {
  readonly directory: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly out: Pick<Output, 'write'>;
}

/** `troupe up --supervise`: the supervisor as a process. Resolves to its exit code. Errors: `SETUP`. */
export async function runSupervisor({ directory, clock, signal, out }: SupervisorProcess): Promise<number> {
  const log = (line: string) => out.write(`${new Date(clock.now()).toISOString()} ${line}\n`);
  const place = placeOf(directory);
  const plan = readPlan(place);
  if (!plan) throw new TroupeError('SETUP', `there is no ${place.plan}: use troupe up`);
  const others = roleProcesses(directory).filter(({ role }) => role === 'up');
  // If two supervisors start at the same time, only the one with the lower pid continues.
  const elder = others.find(({ pid }) => pid < process.pid);
  if (elder) {
    log(`process ${elder.pid} already supervises this directory`);
    return 1;
  }
  log(`supervising cluster "${plan.cluster}" as process ${process.pid}`);
  await supervise({ place, plan, clock, log, signal });
  log('the supervisor is exiting; the host and node keep running');
  return 0;
}

function roleParts({ place, plan, clock }: SupervisorOptions): Part[] {
  const copies = plan.replicas === undefined ? [] : ['--replicas', String(plan.replicas)];
  return membersOf(plan).map(({ role, name }) => {
    const context = plan.privateServer || plan.servers ? place.contextOf(role) : place.context;
    const words = ['--name', name, ...(role === 'host' ? copies : []), '--context-file', context];
    return new RolePart(role as 'host' | 'node', words, place, clock);
  });
}

interface Reached {
  readonly url: string;
  /** Absent on loopback. */
  readonly ca?: string;
}

/** Writes the context files: one per process with its own credential, and the administrator's for users. */
async function saveContexts(place: Place, plan: Plan, { url, ca }: Reached): Promise<void> {
  const shared = { cluster: plan.cluster, server: url, ca };
  const { creds } = serverPaths(place.nats);
  for (const { role, name } of membersOf(plan)) {
    await saveContext(place.contextOf(role), { ...shared, creds: creds(`${role}-${name}`) });
  }
  // Written last, because other commands wait for this file.
  await saveContext(place.context, { ...shared, creds: creds('admin') });
}

async function keep(part: Part, options: SupervisorOptions, started: boolean): Promise<void> {
  const { clock, signal, log } = options;
  let failures = 0;
  let running = started;
  while (!signal.aborted) {
    const since = clock.monotonic();
    try {
      if (!running) {
        await part.start();
        log(`${part.name} runs as process ${part.pid}`);
      }
      running = false;
      const why = await part.ended(signal);
      if (signal.aborted) return;
      log(`${part.name}, process ${part.pid}, ${why}`);
    } catch (error) {
      running = false;
      log(`${part.name} cannot be started: ${(error as Error).message}`);
    }
    failures = clock.monotonic() - since >= SOUND_MS ? 1 : failures + 1;
    const delayMs = backOff(failures - 1, FIRST_DELAY_MS, MOST_DELAY_MS);
    log(`restarting ${part.name} in ${delayMs / 1_000} s`);
    await clock.sleep(delayMs, signal);
  }
}
