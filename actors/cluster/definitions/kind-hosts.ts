// Runs users' kinds in this process. Each kind has its own shards, shared among the processes that host it, so a
// service can gain a kind during a rolling update. All kinds of one process read one view. These hosts do not serve the
// NATS API (`serveApi: false`).

import { idOfKey } from '../../../messaging/identity.ts';
import { jetStreamOf } from '../../../messaging/jetstream.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { definitionKind, HOSTED } from '../../../schemas/custom/definition.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { checkSubscriptions, followRollbacks, startSubscriptions } from '../../machines/index.ts';
import {
  type ActorDefinition,
  checkRelease,
  Host,
  type HostOptions,
  KERNEL_LIMITS,
  openBuckets,
  resolveLimits,
} from '../../resources/index.ts';
import { backlogLimits, CompactedLog, Router, View, WAKE } from '../../runtime/index.ts';
import { garbageCollection } from '../garbage-collector.ts';
import { connectService, type ServiceOptions } from '../hosting/service-connection.ts';
import { registerCustomKinds } from './registration.ts';

export type KindHostOptions = Pick<
  HostOptions,
  'world' | 'cluster' | 'name' | 'limits' | 'definitions' | 'view' | 'freeDiskBytes'
> &
  Pick<ServiceOptions, 'credential'> & {
    /** With `view`: the built-in kinds that the process knows, with their admission. */
    readonly builtIn?: readonly ActorDefinition[];
  };

export interface KindHosts {
  readonly hosts: readonly Host[];
  /** Hands the actors over to the other replicas. */
  stop(): Promise<void>;
  crash(): void;
}

/** With `view`, the kinds run in the process of one of the cluster's hosts. Otherwise this process is a service. */
export async function startKindHosts(options: KindHostOptions): Promise<KindHosts> {
  const { definitions, cluster, name, limits, freeDiskBytes } = options;
  checkDistinct(definitions);
  const service = options.view ? undefined : await connectService(options);
  const { world, view: given } = service ?? options;
  // COMPAT(0.2.0): hosts of that release do not admit a service's writes.
  const builtIn = (service ?? options).builtIn ?? (await import('./local-admission.ts')).WITH_LOCAL_ADMISSION;
  const view = given ?? (await wholeView(options));
  const ownView = options.view ? undefined : view;
  const hosts: Host[] = [];
  const stop = async () => {
    for (const host of hosts.splice(0)) await host.stop();
    ownView?.stop();
  };
  const crash = () => {
    for (const host of hosts.splice(0)) host.crash();
    ownView?.stop();
  };
  const shared = {
    world,
    cluster,
    name,
    limits,
    freeDiskBytes,
    serveApi: false,
    prepare: registerCustomKinds,
  };
  const consumers = () => service?.consumers ?? jetStreamOf(world.store);
  const subscribers = definitions.filter(({ subscribes }) => subscribes);
  try {
    await ownView?.start();
    // No kind is published or started unless all can continue their stored actors.
    const crds = new Map<ActorDefinition, KubeObject>();
    for (const one of definitions) crds.set(one, await checkRelease(one, { world, cluster, view }));
    for (const one of subscribers) await checkSubscriptions(consumers(), cluster, one);
    const opened = service?.opened ?? (await openBuckets(shared));
    // Older replicas of every kind learn of this release before any of its actors sends them a new event.
    for (const crd of crds.values()) await publish(crd, shared, opened.settings.shards);
    for (const definition of definitions) {
      const own = {
        definitions: [...builtIn, definition],
        hostedKind: definition.kind.plural,
        // COMPAT(0.2.0): hosts of that release do not collect the garbage of hosted kinds.
        sharedRule: given ? undefined : garbageCollection(),
      };
      hosts.unshift(await Host.start({ ...shared, ...own, view }, opened));
      if (definition.subscribes) startSubscriptions(hosts[0]!, consumers(), definition);
      followRollbacks(hosts[0]!, definition);
      if (service) wakeLateArrivals(hosts[0]!);
    }
  } catch (error) {
    await stop();
    throw error;
  }
  return { hosts: [...hosts], stop, crash };
}

function checkDistinct(definitions: readonly ActorDefinition[]): void {
  const plurals = definitions.map(({ kind }) => kind.plural);
  const repeated = definitions.find(({ kind }, at) => plurals.indexOf(kind.plural) < at);
  if (!repeated) return;
  const text = `kind ${repeated.kind.kind} is listed twice, or has the group and plural of another kind`;
  throw new TroupeError('BAD_REQUEST', text);
}

// COMPAT(0.2.0): hosts of that release do not feed a service's view.
async function wholeView(options: KindHostOptions): Promise<View> {
  const { clock, trace } = options.world;
  const bucket = new CompactedLog((await openBuckets(options)).buckets.objects);
  return new View({ bucket, clock, trace, ...backlogLimits(resolveLimits(options.limits)) });
}

/**
 * A service's view lags while the host that feeds it is down. A shard that the service takes over meanwhile can have
 * unsettled actors that only a later change reveals.
 */
function wakeLateArrivals(host: Host): void {
  const unsubscribe = host.view.onWork(
    ({ key, now }) => {
      const id = idOfKey(key);
      if (!now || host.catalog.find(key) || !host.accepts(id) || !host.mustResumeEffects(id)) return;
      const { settled, quarantine } = now.record.actor;
      if (!settled && !quarantine) host.deliver(id, { type: WAKE });
    },
    [host.hostedKind!],
  );
  host.stopped.addEventListener('abort', unsubscribe);
}

/** Stores the kind as a CustomResourceDefinition, from which every host and gateway serves it. */
async function publish(
  body: KubeObject,
  { world, cluster }: Pick<HostOptions, 'world' | 'cluster'>,
  shards: number,
): Promise<void> {
  const limits = { ...KERNEL_LIMITS, shards };
  const router = new Router({
    ...world,
    subjects: subjectsOf(cluster),
    limits,
    newId: () => world.random.uuid(),
  });
  const id = { plural: definitionKind.plural, namespace: '', name: body.metadata.name };
  try {
    await router.ask(id, { type: 'object.apply', body }, { from: 'host' });
  } catch (cause) {
    if (!hasCode(cause, 'INVALID') || !cause.message.includes(HOSTED)) throw cause;
    const text = `the CustomResourceDefinition ${id.name} exists and does not come from defineKind`;
    throw new TroupeError('CONFLICT', `${text}: delete it, or choose another group or plural`, { cause });
  }
}
