// Connects a service to a running cluster: a view of only the kinds that it hosts, owns or watches, and the ports
// through which it reaches the store and other actors.

import type { Consumers } from '../../../messaging/jetstream.ts';
import type { World } from '../../../messaging/ports.ts';
import { definitionKind } from '../../../schemas/custom/definition.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { builtInKinds } from '../../../schemas/kind-table.ts';
import { OLDEST_PEER, olderProcessText, RELEASE } from '../../../schemas/version.ts';
import { digestIfIdle } from '../../machines/index.ts';
import {
  type ActorDefinition,
  type OpenBuckets,
  type OpenBucketsOptions,
  openBuckets,
  ownedKinds,
  passiveActor,
  reconciledKinds,
  resolveLimits,
  watchedKinds,
} from '../../resources/index.ts';
import {
  backlogLimits,
  heartbeatIn,
  type OldestRelease,
  pluralOf,
  releaseOf,
  View,
} from '../../runtime/index.ts';
import { clusterAdmission } from './cluster-admission.ts';
import { ClusterLink } from './cluster-link.ts';
import { Feed } from './feed.ts';
import { KERNEL_PLURALS, type Needs, type Opened } from './protocol.ts';
import { RelayedBucket } from './relayed-bucket.ts';
import { relayedBus } from './relayed-bus.ts';
import { withSharedLeases } from './shared-leases.ts';
import { relayedConsumers } from './stream-relay.ts';

const RELEASE_CHECK_MS = 2_000;
/** Longer than the interval of a host's heartbeats. */
const LISTEN_MS = 1_500;
const ANY_HOST = 'a host of the cluster';

export interface ServiceConnection {
  readonly world: World;
  readonly opened: OpenBuckets;
  /** Set if the service cannot reach JetStream itself. */
  readonly consumers?: Consumers;
  /** Set if the service has the identity of a pod. */
  readonly podNamespace?: string;
  /** Of the cluster's hosts. */
  oldestRelease(): OldestRelease | undefined;
  /** Not started yet. */
  readonly view: View;
  /** The built-in kinds, with the admission that stands for that of the cluster's hosts. */
  readonly builtIn: readonly ActorDefinition[];
}

export interface ServiceOptions extends OpenBucketsOptions {
  readonly definitions: readonly ActorDefinition[];
  /** The ID of the connection's limited credential, if it has one. */
  readonly credential?: string;
}

/** Errors: `FORBIDDEN`, `UNAUTHORIZED`, and `SETUP` if a host of the cluster is too old. */
export async function connectService(options: ServiceOptions): Promise<ServiceConnection> {
  const { world, cluster, credential, definitions } = options;
  const link = new ClusterLink(world, cluster, credential);
  const needs = needsOf(definitions);
  const first = (await link.read('open', needs))[0]!.head as Opened;
  // A host answers 0 until it has heard the other hosts.
  if (first.troupe !== 0 && releaseOf(first) < OLDEST_PEER)
    throw new TroupeError('SETUP', olderProcessText(first.process ?? (await olderHost(link))));
  const { settings, grant } = first;
  const relayed = (name: RelayedBucket['name']) =>
    new RelayedBucket(link, name, name === 'objects' ? (): number => view.epoch : undefined);
  const opened = grant
    ? {
        settings,
        buckets: { objects: relayed('objects'), leases: relayed('leases'), events: relayed('events') },
      }
    : withSharedLeases(await openBuckets(options));
  // A service that writes to the store itself must respect the space that is reserved for deletions.
  const kernel = [...KERNEL_PLURALS, definitionKind.plural, ...(grant ? [] : ['reserves'])];
  const keptKinds = reconciledKinds(definitions);
  const feed = new Feed(link, [...kernel, ...needs.kinds, ...needs.owns, ...needs.watches], keptKinds);
  const limits = resolveLimits(options.limits);
  const { objects } = opened.buckets;
  const view: View = new View({
    bucket: {
      name: objects.name,
      lastRevision: () => objects.lastRevision(),
      watch: (how) => feed.watch(how),
    },
    clock: world.clock,
    trace: world.trace,
    ...backlogLimits(limits),
    idle: {
      digestIfIdle,
      omitsWaiting: true,
      maxBytes: limits.idleRecordBytes,
      keptKinds,
      scan: (filter, signal) => feed.scan(pluralOf(filter), signal),
    },
  });
  return {
    world: grant ? { ...world, bus: relayedBus(link, grant) } : world,
    opened,
    oldestRelease: releaseOfHosts(link, needs, first),
    consumers: grant && !grant.serviceAccount ? relayedConsumers(link) : undefined,
    podNamespace: grant?.serviceAccount && grant.namespace,
    view,
    builtIn: [
      // Without this kind, the service leaves the check of a new object's namespace to the hosts.
      ...builtInKinds()
        .filter(({ plural }) => plural !== 'namespaces')
        .map(passiveActor),
      { ...passiveActor(definitionKind), admission: [clusterAdmission(link)] },
    ],
  };
}

/** An older host does not name itself in its reply. Only an administrator may listen to its heartbeats. */
async function olderHost({ world: { bus, clock }, subjects, credential }: ClusterLink): Promise<string> {
  let name = ANY_HOST;
  if (credential) return name;
  const listener = bus.subscribe(subjects.hostBeats, (message) => {
    const beat = heartbeatIn(message, subjects);
    if (beat && releaseOf(beat) < OLDEST_PEER) name = `host "${beat.host}"`;
  });
  await clock.sleep(LISTEN_MS);
  listener.unsubscribe();
  return name;
}

/** A service does not get the hosts' heartbeats, so it asks again in the background while it uses the answer. */
function releaseOfHosts(link: ClusterLink, needs: Needs, first: Opened): () => OldestRelease | undefined {
  const { clock } = link.world;
  let opened = first;
  let askedAt = clock.monotonic();
  let answeredAt = askedAt;
  const ask = async () => {
    askedAt = clock.monotonic();
    opened = (await link.call('open', [{ head: needs }]))[0]!.head as Opened;
    answeredAt = clock.monotonic();
  };
  return () => {
    const nowMs = clock.monotonic();
    if (nowMs - askedAt >= RELEASE_CHECK_MS) ask().catch(() => {});
    const release = releaseOf(opened);
    // A commit cannot wait for a new answer, so one that shows a finished upgrade holds until the next.
    const hasExpired = release < RELEASE && nowMs - answeredAt >= 2 * RELEASE_CHECK_MS;
    if (release === 0 || hasExpired) return undefined;
    return { release, process: opened.process ?? ANY_HOST };
  };
}

function needsOf(definitions: readonly ActorDefinition[]): Needs {
  const kinds = definitions.map(({ kind }) => kind);
  const [owns, watches] = [ownedKinds(definitions), watchedKinds(definitions)];
  const plurals = (list: typeof kinds) => list.map(({ plural }) => plural);
  return {
    kinds: plurals(kinds),
    owns: plurals(owns),
    watches: plurals(watches),
    clusterScoped: plurals([...kinds, ...owns, ...watches].filter(({ namespaced }) => !namespaced)),
  };
}
