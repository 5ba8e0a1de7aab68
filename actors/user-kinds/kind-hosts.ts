// Runs users' kinds in this process. Each kind has its own shards, shared among the processes that host it, so a
// service can gain a kind during a rolling update. All kinds of one process share one view and one watch of the leases.
// These hosts do not serve the NATS API (`serveApi: false`).

import { idOfKey } from '../../messaging/identity.ts';
import { type Consumers, jetStreamOf } from '../../messaging/jetstream.ts';
import { exponential, retry } from '../../messaging/retry.ts';
import { isUnanswered } from '../../messaging/start-up.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { definitionKind } from '../../schemas/custom/definition.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { groupOf } from '../../schemas/kind.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { registerCustomKinds } from '../cluster/definitions/registration.ts';
import {
  asDurable,
  checkSubscriptions,
  divergences,
  followRollbacks,
  namesOf,
  releasesIn,
  startPresence,
  startSubscriptions,
} from '../machines/index.ts';
import {
  type ActorDefinition,
  checkDroppedKinds,
  checkRelease,
  type DurableKind,
  Host,
  type HostOptions,
  type OpenBuckets,
  openBuckets,
} from '../resources/index.ts';
import { hasHost, WAKE } from '../runtime/index.ts';
import { serveRepublishing, withSubscriptionsIn } from './hosting/pod-streams.ts';
import { connectService, type ServiceOptions } from './hosting/service-connection.ts';
import { withPacedLeases, withSharedLeases } from './hosting/shared-leases.ts';
import { allFinished, drain, handOver } from './kind-lifecycle.ts';
import { publishChecked } from './publish-kinds.ts';

export type KindHostOptions = Pick<
  HostOptions,
  'world' | 'cluster' | 'name' | 'limits' | 'definitions' | 'view' | 'freeDiskBytes'
> &
  Pick<ServiceOptions, 'credential'> & {
    /** How long `stop` waits for running work before the handover. Default: 0. */
    readonly drainMs?: number;
    /** The name of the service. It cannot host a kind that belongs to another one. */
    readonly service?: string | undefined;
    /** @internal The option of `serve`. */
    readonly hotReload?: boolean | undefined;
    /** @internal */
    readonly mail?: Host['mail'];
    /** With `view`: the host in this process. */
    readonly kernel?: Pick<Host, 'peers'>;
    /** With `view`: the built-in kinds that the process knows, with their admission. */
    readonly builtIn?: readonly ActorDefinition[];
    /** With `view`: the result of `withSharedLeases`, if the process already watches the leases through it. */
    readonly opened?: OpenBuckets;
  };

export interface KindHosts {
  readonly hosts: readonly Host[];
  /** Hands the actors over to the other replicas. */
  stop(): Promise<void>;
  crash(): void;
}

/** With `view`, the kinds run in the process of one of the cluster's hosts. Otherwise this process is a service. */
export async function startKindHosts(options: KindHostOptions): Promise<KindHosts> {
  const { cluster, name, limits, freeDiskBytes, kernel } = options;
  const definitions = options.definitions.map(asDurable);
  checkDistinct(definitions);
  const service = options.view ? undefined : await connectService(options);
  const { world, builtIn = [] } = service ?? options;
  const view = (service ?? options).view!;
  const ownView = options.view ? undefined : view;
  const hosts: Host[] = [];
  const kinds = { world, cluster, definitions };
  const stop = async () => {
    try {
      if (options.drainMs) await drain(world, hosts, options.drainMs);
      if (hosts.length > 0) await handOver(kinds, hosts.splice(0));
    } finally {
      ownView?.stop();
    }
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
    mail: options.mail,
    serveApi: false,
    prepare: registerCustomKinds,
  };
  const consumers = () => service?.consumers ?? jetStreamOf(world.store);
  try {
    await ownView?.start();
    const opened = (service ?? options).opened ?? withSharedLeases(await openBuckets(shared));
    const source = { world, cluster, view, bucket: opened.buckets.objects };
    const replica = { definitions, hotReload: options.hotReload, service: options.service };
    const check = () => checkKinds(replica, source, consumers);
    const paced = withPacedLeases(opened, world.clock);
    const start = async (definition: DurableKind) => {
      const own = {
        definitions: [...builtIn, definition],
        hostedKind: definition.kind.plural,
      };
      const host = await Host.start({ ...shared, ...own, view }, paced);
      hosts.unshift(host);
      startStreams(host, consumers, definition, service?.podNamespace);
      if (definition.presence) startPresence(host, definition);
      host.peers.ofCluster =
        service?.oldestRelease ?? (kernel && (() => kernel.peers.oldest(definition.kind.plural)));
      followRollbacks(host, definition);
      stopIfReplaced(host, definition);
      publishInEachEpoch(host, definition);
      if (service) wakeLateArrivals(host);
    };
    // Older replicas of every kind learn of this release before any of its actors sends them a new event.
    const stopAnswering = await publishChecked(check, {
      ...shared,
      view,
      definitions,
      shards: opened.settings.shards,
    });
    await allFinished(definitions.map(start)).finally(stopAnswering);
  } catch (error) {
    await stop();
    throw error;
  }
  return { hosts: [...hosts], stop, crash };
}

/** Resolves to the definitions to publish. No kind is published or started unless all can continue their actors. */
async function checkKinds(
  replica: Pick<KindHostOptions, 'hotReload' | 'service'> & { readonly definitions: readonly DurableKind[] },
  source: Parameters<typeof checkRelease>[1],
  consumers: () => Consumers,
): Promise<KubeObject[]> {
  await checkDroppedKinds(replica, source);
  const plurals = replica.definitions.map(({ kind }) => kind.plural);
  const areHosted = await Promise.all(
    plurals.map((one) => hasHost(source.world.bus, subjectsOf(source.cluster), one)),
  );
  const unhosted = plurals.filter((_, at) => !areHosted[at]);
  const crds: KubeObject[] = [];
  for (const one of replica.definitions) crds.push(await checkRelease(one, source, { ...replica, unhosted }));
  const subscribers = replica.definitions.filter(({ subscribes }) => subscribes);
  await allFinished(subscribers.map((one) => checkSubscriptions(consumers(), source, one)));
  return crds;
}

function startStreams(
  host: Host,
  consumers: () => Consumers,
  definition: DurableKind,
  podNamespace: string | undefined,
): void {
  if (podNamespace) serveRepublishing(host);
  if (!definition.subscribes) return;
  startSubscriptions(
    host,
    consumers(),
    podNamespace ? withSubscriptionsIn(podNamespace, definition) : definition,
  );
}

/** The definitions are published together, so their admission does not compare them with each other. */
export function checkDistinct(definitions: readonly ActorDefinition[]): void {
  const [plurals, names] = [new Set<string>(), new Set<string>()];
  for (const { kind } of definitions) {
    const name = `${kind.kind}.${groupOf(kind)}`;
    if (plurals.has(kind.plural)) {
      const text = `kind ${kind.kind} is listed twice, or has the group and plural of another kind`;
      throw new TroupeError('BAD_REQUEST', text);
    }
    if (names.has(name))
      throw new TroupeError('INVALID', `kind ${kind.kind} is already in use in the group ${groupOf(kind)}`);
    plurals.add(kind.plural);
    names.add(name);
  }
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

/**
 * After a rollback, another entry of `upgrades` can take the position of one of this release. A replica that is still
 * running, or was frozen, would then misread the records.
 */
function stopIfReplaced(host: Host, definition: DurableKind): void {
  const { view, world, stopped } = host;
  const check = () => {
    const releases = releasesIn(view, definition);
    // A view that lags shows the releases that this one has replaced, and does not list this one.
    const isListed = releases.started.some(({ id }) => id === definition.announced().id);
    if (!isListed || divergences(namesOf(definition), releases).length === 0) return;
    const fields = { kind: definition.kind.kind };
    world.trace.log(
      'error',
      'stopped hosting a kind, because a release with other upgrades has started',
      fields,
    );
    host.crash();
  };
  stopped.addEventListener('abort', view.onChange(check, [definitionKind.plural]));
  check();
}

/** A store that went back may lack the kind, or have an earlier release of it. */
function publishInEachEpoch(host: Host, definition: DurableKind): void {
  const { world, cluster, mail, view, limits, stopped } = host;
  const policy = {
    clock: world.clock,
    delayMs: exponential(100, 5_000),
    maxAttempts: 20,
    retryIf: isUnanswered,
  };
  const check = async () => [await checkRelease(definition, host)];
  const publisher = { world, cluster, mail, view, definitions: [definition], shards: limits.shards };
  const publishAgain = () => publishChecked(check, publisher).then((stopAnswering) => stopAnswering());
  const unsubscribe = view.onEpoch(() => {
    retry(policy, stopped, publishAgain).catch((error: unknown) => {
      const fields = { kind: definition.kind.kind, message: String(error) };
      if (!stopped.aborted) world.trace.log('error', 'cannot define the kind in the restored store', fields);
    });
  });
  stopped.addEventListener('abort', unsubscribe);
}
