// Runs users' kinds without a cluster. The process is then a host that serves the NATS API, and whose only built-in
// kinds are definitions, dead letters and bulk operations. Records and subjects are a cluster's, so a cluster can
// adopt the store. There is no Namespace kind, so a namespace needs no object.
import { isUnanswered, whileProgressing } from '../../messaging/start-up.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { kindOf } from '../../schemas/kind-table.ts';
import { CustomResourceDefinition } from '../cluster/definitions/actor.ts';
import { registerCustomKinds } from '../cluster/definitions/registration.ts';
import { garbageCollection } from '../cluster/garbage-collector.ts';
import {
  FactRelay,
  Host,
  type HostOptions,
  type OpenBuckets,
  openBuckets,
  ownedKinds,
  passiveActor,
  reconciledKinds,
  serveHostMetrics,
  watchedKinds,
} from '../resources/index.ts';
import {
  allowsSelection,
  Compactor,
  checkedFactRetention,
  checkedRetention,
  ReplicaMail,
  type Retention,
  saveFactSetting,
  Waker,
} from '../runtime/index.ts';
import { answerAsStandalone, belongsToCluster, STANDALONE, untilAdopted } from './adoption.ts';
import { BulkOperation } from './bulk/actor.ts';
import { DeadLetter } from './dead-letters/actor.ts';
import { HostedCollector } from './hosting/hosted-collector.ts';
import { withSharedLeases } from './hosting/shared-leases.ts';
import { type KindHosts, startKindHosts } from './kind-hosts.ts';
import { OwnerKinds } from './owner-kinds.ts';

export type StandaloneOptions = Pick<
  HostOptions,
  'world' | 'cluster' | 'name' | 'definitions' | 'isStoreExternal' | 'freeDiskBytes' | 'limits' | 'replicas'
> & {
  readonly historyRetention?: Retention;
  readonly factRetention?: Retention | false;
};

export interface Standalone extends Omit<KindHosts, 'crash'> {
  /** The host of the built-in kinds. */
  readonly kernel: Host;
  /** Resolves when a cluster's host has opened the store. This process must then stop, and join as a service. */
  readonly adopted: Promise<void>;
}

const BUILT_IN = [CustomResourceDefinition, DeadLetter, BulkOperation];

/**
 * Resolves when the process serves the API and holds its share of the actors, or to undefined if the store belongs to a
 * cluster. Errors: `SETUP` if a kind owns or watches one that only a cluster has.
 */
export async function startStandalone(options: StandaloneOptions): Promise<Standalone | undefined> {
  const open = (settings = {}) =>
    whileProgressing(options.world, { waitingFor: 'the store' }, () => openBuckets(options, settings));
  if (belongsToCluster((await open()).settings)) return undefined;
  checkRelatedKinds(options);
  const pings = answerAsStandalone(options);
  const owners = new OwnerKinds(garbageCollection());
  const startingKinds = new Set(options.definitions.map(({ kind }) => kind.plural));
  let kernel: Host | undefined;
  let opened: OpenBuckets;
  try {
    opened = withSharedLeases(await open(STANDALONE));
    if (belongsToCluster(opened.settings)) return undefined;
    const facts = checkedFactRetention(options.factRetention);
    if (facts !== undefined)
      await saveFactSetting(options.world.bus, opened.buckets.objects, options.cluster, facts);
    kernel = await startKernel({ ...options, startingKinds }, opened, owners);
    kernel.stopped.addEventListener('abort', () => pings.unsubscribe());
  } finally {
    if (!kernel) pings.unsubscribe();
  }
  const standalone = await startKinds(options, kernel, opened);
  startingKinds.clear();
  for (const host of standalone.hosts) owners.observe(host);
  return standalone;
}

function checkRelatedKinds({ definitions }: StandaloneOptions): void {
  for (const definition of definitions) {
    const related = [...ownedKinds([definition]), ...watchedKinds([definition])];
    const missing = related.find((one) => kindOf(one) && !BUILT_IN.some(({ kind }) => kind === one));
    if (!missing) continue;
    const text = `kind ${definition.kind.kind} owns or watches ${missing.plural}, which only a cluster has`;
    throw new TroupeError('SETUP', `${text}: start the cluster first, or use startCluster in a test`);
  }
}

async function startKernel(
  options: StandaloneOptions & Pick<HostOptions, 'startingKinds'>,
  opened: OpenBuckets,
  owners: OwnerKinds,
): Promise<Host> {
  const collector = new HostedCollector(owners.rule);
  const own = { definitions: BUILT_IN, sharedRule: collector.rule, prepare: registerCustomKinds };
  const keptKinds = reconciledKinds(options.definitions);
  const isSelective = await allowsSelection(opened.buckets.objects);
  const followedKinds = isSelective ? BUILT_IN.map(({ kind }) => kind.plural) : undefined;
  const mail = new ReplicaMail(options);
  const kernel = await Host.start(
    { ...options, ...own, mail, keptKinds, followedKinds, omitsWaiting: true },
    opened,
  );
  const compactor = new Compactor(kernel, checkedRetention(options.historyRetention));
  kernel.stopped.addEventListener('abort', () => compactor.stop());
  new FactRelay(kernel).start();
  collector.start(kernel);
  owners.start(kernel);
  return kernel;
}

async function startKinds(
  options: StandaloneOptions,
  kernel: Host,
  opened: OpenBuckets,
): Promise<Standalone> {
  const { view, stopped, mail } = kernel;
  const step = {
    waitingFor: 'the hosted kinds',
    progress: () => `${view.revision} ${kernel.shardCount}`,
    retryIf: (error: unknown) => isUnanswered(error) && !stopped.aborted,
  };
  const builtIn = BUILT_IN.map(({ kind }) => passiveActor(kind));
  const start = () => startKindHosts({ ...options, kernel, view, mail, builtIn, opened });
  const kinds = await whileProgressing(options.world, step, start).catch(async (error) => {
    await kernel.stop();
    throw error;
  });
  stopped.addEventListener('abort', kinds.crash);
  new Waker(kernel, kinds.hosts).start();
  serveHostMetrics([kernel, ...kinds.hosts]);
  return {
    kernel,
    hosts: kinds.hosts,
    adopted: untilAdopted(view, options.cluster),
    stop: () => kinds.stop().finally(() => kernel.stop()),
  };
}
