// Starts a cluster on this machine: writes the plan, spawns a background supervisor, and waits until the node is Ready.
// A failed start is rolled back.
import { hostname } from 'node:os';
import { durabilityLine } from '../messaging/nats/index.ts';
import type { Clock, Durability } from '../messaging/ports.ts';
import { bucketsOf } from '../messaging/subjects.ts';
import { silentTrace } from '../messaging/system/index.ts';
import type { Node } from '../schemas/node.ts';
import { preflight } from './checks/preflight.ts';
import { connectFrom } from './connect.ts';
import { type Context, loadContext, saveContext } from './context.ts';
import { notServedYet, untilServed } from './gateway/served.ts';
import { type GivenKeys, takeKeys } from './keys.ts';
import { type Spawned, spawnRole } from './parts.ts';
import {
  makePlace,
  namesOf,
  type Place,
  type Plan,
  placeOf,
  readPlan,
  type Settings,
  usesExternalServer,
  writePlan,
} from './place.ts';
import { untilReady } from './ready.ts';
import type { Progress } from './reporting.ts';
import { sayWarnings } from './reporting.ts';
import { isAlive, roleProcesses, SUPERVISE } from './roles.ts';
import { prepareRollback } from './rollback.ts';
import { checkNamesAreFree } from './state-files.ts';
import { applyStoreFlags, type StoreFlags } from './store-settings.ts';
import { UsageError } from './usage-error.ts';

export interface UpOptions {
  readonly directory: string;
  readonly cluster: string;
  /** Default: this machine's hostname. */
  readonly node?: string;
  /** The user's own NATS. Default: a private nats-server. */
  readonly external?: Pick<Context, 'server' | 'user' | 'pass' | 'system'>;
  /** The keys of a cluster whose NATS servers run on separate machines. */
  readonly keys?: GivenKeys;
  readonly syncAlways?: boolean;
  readonly settings?: Partial<Settings>;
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
  /** True if the cluster was already running, so nothing was started. */
  readonly already: boolean;
  readonly supervisor: number | undefined;
  /** Warnings about the store's durability and the Kubernetes API. */
  readonly warnings: readonly string[];
  /** A one-line summary of the store's durability. */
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
  const place = placeOf(options.directory);
  const plan = planOf(options, former);
  checkPlan(place, plan, former);
  const external = usesExternalServer(plan) ? (options.external ?? (await savedServer(place))) : undefined;
  sayWarnings(options.progress, await preflight(options.directory, plan, options.clock));
  makePlace(place.directory);
  const rollBack = await prepareRollback(options);
  let supervisor: Spawned | undefined;
  try {
    writePlan(place, plan);
    await applyStoreFlags(options, plan);
    if (options.keys) await takeKeys(options.keys, place);
    if (external) await saveContext(place.context, { ...external, cluster: plan.cluster });
    notServedYet(place);
    supervisor = spawnRole('up', [SUPERVISE], place);
    supervisor.release();
    return await arrived(options, plan, supervisor.pid, false);
  } catch (error) {
    await rollBack(supervisor?.pid).catch(({ message }: Error) =>
      sayWarnings(options.progress, [`the start could not be rolled back: ${message}`]),
    );
    throw error;
  }
}

function checkPlan({ directory }: Place, plan: Plan, former: Plan | undefined): void {
  if (former?.embedded)
    throw new UsageError(`${directory} belongs to an embedded cluster: choose another --directory`, 'up');
  if (former?.joined) {
    const { role, name } = former.joined;
    throw new UsageError(
      `${directory} belongs to ${role} "${name}": start it with "troupe ${role} join"`,
      role,
    );
  }
  if (plan.listen && !plan.privateServer)
    throw new UsageError(
      '--listen applies only to a private nats-server, and this cluster uses external servers',
      'up',
    );
  if (former) checkSameRuntime(directory, plan, former);
  else checkNamesAreFree(directory, plan);
}

/** Errors: a UsageError. */
export function checkSameRuntime(directory: string, { runtime }: Settings, former: Plan): void {
  if (runtime === former.runtime) return;
  const how = `${directory} belongs to a cluster with the ${former.runtime} runtime`;
  throw new UsageError(`${how}: run troupe down first, or choose another --directory`, 'down');
}

async function savedServer(place: Place): Promise<Context> {
  const context = await loadContext(place.context);
  if (context) return context;
  throw new UsageError(`the cluster in ${place.directory} uses your own NATS: pass --server`, 'up');
}

async function arrived(
  options: UpOptions,
  plan: Plan,
  supervisor: number | undefined,
  already: boolean,
): Promise<Up> {
  const place = placeOf(options.directory);
  // The supervisor of a concurrent `up` may have replaced ours.
  const isSupervised = () =>
    (supervisor !== undefined && isAlive(supervisor)) || supervisorOf(place.directory) !== undefined;
  const node = await untilReady({ ...options, place, plan, isSupervised });
  const durability = await durabilityOf(place, plan, options);
  const isServed = await untilServed(place, options.clock, options.signal);
  const unserved = `the Kubernetes API is not served yet: see ${place.log('host')}`;
  const warnings = isServed ? durability.warnings : [...durability.warnings, unserved];
  return { place, plan, node, already, supervisor, warnings, durability: durabilityLine(durability) };
}

/** Builds the plan from the options and the previous plan. Exported for its spec. */
export function planOf(options: PlanOptions, former: Plan | undefined): Plan {
  const { external, keys } = options;
  // A cluster that was started with `--nats-keys` keeps using those servers.
  const servers = external ? undefined : (keys?.servers ?? former?.servers);
  return {
    runtime: 'containerd',
    registryMirrors: {},
    ...options.settings,
    cluster: options.cluster,
    node: options.node ?? former?.node ?? machineName(),
    privateServer: !external && !servers && !(former && usesExternalServer(former)),
    servers,
    syncAlways: options.syncAlways ?? false,
    ...namesOf(options.directory),
  };
}

/** Returns the pid of the supervisor of `directory`, if it is running. */
export function supervisorOf(directory: string): number | undefined {
  return roleProcesses(placeOf(directory).directory).find(({ role }) => role === 'up')?.pid;
}

/** Returns this machine's hostname as a valid object name. */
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

/** Loads the context file that later commands use. */
export async function contextOf(place: Place): Promise<Context> {
  return (await loadContext(place.context))!;
}
