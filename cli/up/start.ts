// Brings a cluster up on this machine: writes the plan, leaves the rest to a supervisor in the background, and
// waits until the node takes pods. What it started before an error is not taken away: `down` does that, and
// says so.
import { hostname } from 'node:os';
import { durabilityLine } from '../../messaging/nats/index.ts';
import type { Clock, Durability } from '../../messaging/ports.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { silentTrace } from '../../messaging/system/index.ts';
import type { Node } from '../../schemas/node.ts';
import { type Context, loadContext, saveContext } from '../context.ts';
import { preflight } from '../doctor/preflight.ts';
import { UsageError } from '../errors.ts';
import { notServedYet, untilServed } from '../gateway/served.ts';
import { connectFrom } from './connect.ts';
import { type GivenKeys, takeKeys } from './keys.ts';
import type { NodeLimits } from './node-flags.ts';
import { spawnRole } from './parts.ts';
import { makePlace, namesOf, type Place, type Plan, placeOf, readPlan, writePlan } from './place.ts';
import type { Progress } from './progress.ts';
import { untilReady } from './ready.ts';
import { isAlive, roleProcesses, SUPERVISE } from './roles.ts';
import { sayWarnings } from './say.ts';
import { applyStoreFlags, type StoreFlags } from './store-flags.ts';

export interface UpOptions {
  readonly directory: string;
  readonly cluster: string;
  /** Default: this machine's name. */
  readonly node?: string;
  /** The user's own NATS; absent: a private nats-server. */
  readonly external?: Pick<Context, 'server' | 'user' | 'pass' | 'system'>;
  /** Of a cluster whose nats-servers have machines of their own. */
  readonly keys?: GivenKeys;
  /** Where the private nats-server is reached by other machines; absent: it is not. */
  readonly listen?: Plan['listen'];
  /** Where the Kubernetes API is served to others; absent: it is not. */
  readonly apiListen?: Plan['apiListen'];
  readonly syncAlways?: boolean;
  readonly replicas?: number;
  readonly runtime?: Plan['runtime'];
  readonly criSocket?: string;
  readonly nodeIp?: string;
  readonly registryMirrors?: Readonly<Record<string, string>>;
  readonly limits?: NodeLimits;
  readonly imageThresholds?: Plan['imageThresholds'];
  readonly evictionHard?: Plan['evictionHard'];
  readonly reserved?: Plan['reserved'];
  readonly proxy?: Plan['proxy'];
  readonly liveness?: Plan['liveness'];
  readonly historyRetention?: Plan['historyRetention'];
  readonly services?: Plan['services'];
  readonly loadBalancerPool?: string;
  readonly store?: StoreFlags;
  readonly clock: Clock;
  readonly progress: Progress;
  readonly signal: AbortSignal;
  readonly withinMs?: number;
}

type PlanOptions = Omit<UpOptions, 'clock' | 'progress' | 'signal'>;

export interface Up {
  readonly place: Place;
  readonly plan: Plan;
  readonly node: Node;
  /** It ran before; nothing was started. */
  readonly already: boolean;
  readonly supervisor: number | undefined;
  /** What the store does not promise, in sentences. */
  readonly warnings: readonly string[];
  /** What it does promise, in one. */
  readonly durability: string;
}

/** Errors: `SETUP`, `TIMEOUT`, `UNAUTHORIZED`. */
export async function bringUp(options: UpOptions): Promise<Up> {
  const running = supervisorOf(options.directory);
  const former = readPlan(placeOf(options.directory));
  if (running !== undefined && former) {
    await applyStoreFlags(options, former, true);
    return arrived(options, former, running, true);
  }
  const plan = planOf(options, former);
  if (plan.listen && !plan.privateServer)
    throw new UsageError('--listen is for a private nats-server, and this cluster has others', 'up');
  sayWarnings(options.progress, await preflight(options.directory, plan, options.clock));
  const place = makePlace(options.directory);
  if (former && former.runtime !== plan.runtime) {
    const how = `${place.directory} belongs to a cluster with the ${former.runtime} runtime`;
    throw new UsageError(`${how}: take it down first, or choose another --directory`, 'down');
  }
  await applyStoreFlags(options, plan);
  if (options.keys) await takeKeys(options.keys, place);
  writePlan(place, plan);
  if (options.external) await saveContext(place.context, { ...options.external, cluster: plan.cluster });
  notServedYet(place);
  const supervisor = spawnRole('up', [SUPERVISE], place);
  supervisor.release();
  return arrived(options, plan, supervisor.pid, false);
}

async function arrived(
  options: UpOptions,
  plan: Plan,
  supervisor: number | undefined,
  already: boolean,
): Promise<Up> {
  const place = placeOf(options.directory);
  const isSupervised = () => supervisor !== undefined && isAlive(supervisor);
  const node = await untilReady({ ...options, place, plan, isSupervised });
  const durability = await durabilityOf(place, plan, options);
  const isServed = await untilServed(place, options.clock, options.signal);
  const unserved = `the Kubernetes API is not served yet: ${place.log('host')} tells why`;
  const warnings = isServed ? durability.warnings : [...durability.warnings, unserved];
  return { place, plan, node, already, supervisor, warnings, durability: durabilityLine(durability) };
}

/** Exported for its spec. */
export function planOf(options: PlanOptions, former: Plan | undefined): Plan {
  const { external, keys } = options;
  // Once begun with its keys, it goes on with them.
  const servers = external ? undefined : (keys?.servers ?? former?.servers);
  return {
    cluster: options.cluster,
    node: options.node ?? machineName(),
    privateServer: !external && !servers,
    servers,
    listen: options.listen,
    apiListen: options.apiListen,
    syncAlways: options.syncAlways ?? false,
    replicas: options.replicas,
    runtime: options.runtime ?? 'containerd',
    criSocket: options.criSocket,
    nodeIp: options.nodeIp,
    registryMirrors: options.registryMirrors ?? {},
    limits: options.limits,
    imageThresholds: options.imageThresholds,
    evictionHard: options.evictionHard,
    reserved: options.reserved,
    proxy: options.proxy,
    liveness: options.liveness,
    historyRetention: options.historyRetention,
    services: options.services,
    loadBalancerPool: options.loadBalancerPool,
    ...namesOf(options.directory),
  };
}

/** The supervisor of the cluster in `directory`, if one lives. */
export function supervisorOf(directory: string): number | undefined {
  return roleProcesses(placeOf(directory).directory).find(({ role }) => role === 'up')?.pid;
}

/** This machine's name as an object may be named. */
export function machineName(): string {
  const name = hostname()
    .toLowerCase()
    .replace(/[^a-z0-9.-]/g, '-')
    .replace(/^[^a-z0-9]+|[^a-z0-9]+$/g, '');
  return name || 'node';
}

async function durabilityOf(place: Place, plan: Plan, { clock, signal }: UpOptions): Promise<Durability> {
  const syncAlways = plan.privateServer ? plan.syncAlways : undefined;
  const { world, nats } = await connectFrom({
    contextFile: place.context,
    name: 'troupe up',
    clock,
    trace: silentTrace,
    signal,
    syncAlways,
    asksServers: true,
    natsDirectory: place.nats,
    withinMs: 5_000,
  });
  try {
    return await world.store.durability(Object.values(bucketsOf(plan.cluster)));
  } finally {
    await nats.close();
  }
}

/** The context a later command finds. */
export async function contextOf(place: Place): Promise<Context> {
  return (await loadContext(place.context))!;
}
