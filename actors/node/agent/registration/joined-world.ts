// Connects a node to its cluster. On the first start it waits until a host replies, and stores the cluster's settings.
// Later starts fall back to the stored settings after a short timeout, so that pods and DNS keep working while NATS or
// all hosts are unavailable.
import { AwaitedBus } from '../../../../messaging/awaited-bus.ts';
import type { Clock, Store, World } from '../../../../messaging/ports.ts';
import { POD_NETWORK } from '../../../../schemas/addresses.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { OLDEST_PEER, olderProcessText } from '../../../../schemas/version.ts';
import type { ClusterShape } from '../../../resources/index.ts';
import type { Files } from '../../ports/computer.ts';
import { fetchClusterShape } from './cluster-shape.ts';

/** Longer than an available host needs to reply. */
const FALLBACK_TIMEOUT_MS = 3_000;
const WARNING_INTERVAL_MS = 30_000;
export const SHAPE_FILE = 'cluster.json';

export interface JoiningOptions extends Pick<World, 'clock' | 'random' | 'trace'> {
  /** Resolves when the connection is established. There is no timeout. */
  readonly connecting: Promise<Pick<World, 'bus' | 'store'>>;
  readonly cluster: string;
  readonly node: string;
  readonly files: Files;
  readonly signal: AbortSignal;
}

export interface JoinedWorld {
  readonly world: World;
  /** The cluster's number of shards. */
  readonly shards: number;
  readonly podNetwork: string;
  /** Never resolves. Rejects if the connection fails permanently, the settings change or the hosts are too old. */
  readonly refused: Promise<never>;
}

/**
 * Returns undefined if `signal` is aborted first. Errors: connection errors; `FORBIDDEN` if the credentials belong to
 * another node; `SETUP` if the hosts are too old.
 */
export async function joinWorld(options: JoiningOptions): Promise<JoinedWorld | undefined> {
  const { connecting, cluster, node, files, signal, clock, random, trace } = options;
  const bus = new AwaitedBus(
    connecting.then((one) => one.bus),
    clock,
  );
  const stored = parseShape(new TextDecoder().decode(await files.read(SHAPE_FILE)));
  const known = stored?.cluster === cluster ? stored : undefined;
  const fetching = connecting.then(async (one) => {
    const answer = await fetchClusterShape({ bus: one.bus, clock }, cluster, node, signal);
    if (answer && (answer.troupe ?? 0) < OLDEST_PEER)
      throw new TroupeError('SETUP', olderProcessText(`a host of cluster "${cluster}"`));
    const text = JSON.stringify({ ...answer, cluster, troupe: undefined });
    if (answer && text !== JSON.stringify(known))
      await files.write(SHAPE_FILE, new TextEncoder().encode(text));
    return answer;
  });
  const shape =
    known === undefined ? await withWarnings(options, fetching) : await withFallback(clock, fetching, known);
  if (shape === undefined || signal.aborted) return undefined;
  const { shards } = shape;
  const podNetwork = podNetworkOf(shape);
  const refused = fetching.then((answer = shape) => {
    const changed = (what: string) => new TroupeError('CONFLICT', `cluster "${cluster}" has ${what}`);
    if (answer.shards !== shards) throw changed(`${answer.shards} shards now, not ${shards}`);
    if (podNetworkOf(answer) !== podNetwork)
      throw changed(`the pod network ${podNetworkOf(answer)}, not ${podNetwork}`);
    return new Promise<never>(() => {});
  });
  refused.catch(() => {});
  return {
    world: { clock, random, trace, bus, store: deferredStore(connecting) },
    shards,
    podNetwork,
    refused,
  };
}

/** A wrong server or cluster name looks like a cluster that has not started yet, so the wait is logged. */
async function withWarnings<T>({ clock, trace, cluster }: JoiningOptions, fetching: Promise<T>): Promise<T> {
  const warn = () => {
    trace.log('warn', 'no host has replied yet: check the server, the cluster name and the permissions', {
      cluster,
    });
    timer = clock.after(WARNING_INTERVAL_MS, warn);
  };
  let timer = clock.after(FALLBACK_TIMEOUT_MS, warn);
  return fetching.finally(() => timer.cancel());
}

/** Resolves to the fetched value, or to the stored one after a timeout. */
async function withFallback<T>(clock: Clock, fetching: Promise<T>, known: T): Promise<T> {
  let timer = { cancel() {} };
  const fallback = new Promise<T>((resolve) => {
    timer = clock.after(FALLBACK_TIMEOUT_MS, () => resolve(known));
  });
  return Promise.race([fetching, fallback]).finally(() => timer.cancel());
}

function deferredStore(connecting: JoiningOptions['connecting']): Store {
  const store = connecting.then((one) => one.store);
  store.catch(() => {});
  return {
    bucket: async (...args) => (await store).bucket(...args),
    destroy: async (name) => (await store).destroy(name),
    durability: async (buckets) => (await store).durability(buckets),
    close: async () => (await store).close(),
  };
}

/** Parses {@link SHAPE_FILE}; undefined if it is missing or damaged. */
export function parseShape(text = ''): ClusterShape | undefined {
  try {
    const shape = JSON.parse(text) as ClusterShape;
    return Number.isSafeInteger(shape.shards) ? shape : undefined;
  } catch {
    return undefined;
  }
}

function podNetworkOf({ networks }: ClusterShape): string {
  return networks?.podNetwork ?? POD_NETWORK;
}
