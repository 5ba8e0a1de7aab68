// Compares the limits of an account with what one more process of a cluster or service needs.
import { type AccountNeeds, checkStreamName, type Shortfall } from '../jetstream.ts';
import { inParallel } from '../parallel.ts';
import { bucketsOf, factStreamOf } from '../subjects.ts';
import { allowedReplicas, maxWatchesIn, quotaOf, tierOf } from './account-quota.ts';
import { isJetStreamError, JS_ERROR } from './jetstream-errors.ts';
import type { Link } from './link.ts';
import { type AccountInfo, CLUSTER_REPLICAS, StreamApi, type StreamInfo } from './stream-api.ts';

const MIB = 1_048_576;
const REQUEST_MS = 1_000;
const PARALLEL_REQUESTS = 8;
const MIN_PAYLOAD_BYTES = 65_536;
/** For the definitions, the leases, the reserve for deletions and the first actors. */
const MIN_DISK_BYTES = 4 * MIB;
/** For stored facts, and for the brief reads of history, timers and compaction. */
const SPARE_CONSUMERS = 4;
/** A rolling update runs two processes. */
const MIN_PROCESSES = 2;

interface OwnStreams {
  readonly objects: StreamInfo | undefined;
  readonly leases: StreamInfo | undefined;
  readonly existing: readonly StreamInfo[];
  readonly missingCount: number;
}

/** Never rejects. It leaves out what this user may not read, or NATS does not answer. */
export async function accountShortfalls(link: Link, needs: AccountNeeds): Promise<Shortfall[]> {
  const api = new StreamApi(link, REQUEST_MS);
  const account = link.credential ? undefined : await api.account().catch(() => undefined);
  // The server announces the limit of an account or user after the login, so it is read after a request.
  const payload = below('"max_payload" ("payload" in a JWT)', link.maxPayloadBytes, MIN_PAYLOAD_BYTES);
  if (!account || !hasLimits(account)) return payload;
  const own = await ownStreams(api, needs);
  if (!own) return payload;
  const wanted =
    own.objects?.config.num_replicas ?? needs.replicas ?? (link.mayBeReplicated ? CLUSTER_REPLICAS : 1);
  const replicas = allowedReplicas(account, wanted);
  const tier = {
    found: `the NATS account has no storage in the tier R${wanted}`,
    fix: `add that tier${own.objects || !link.mayBeReplicated ? '' : `, or set --replicas (replicas) to ${replicas}`}`,
  };
  return [
    ...(replicas === wanted ? [] : [tier]),
    ...payload,
    ...countShortfalls(account, replicas, own, needs),
    ...diskShortfalls(account, replicas, own),
  ];
}

function hasLimits({ tiers, limits }: AccountInfo): boolean {
  return (
    tiers !== undefined ||
    limits.max_storage === 0 ||
    Object.values(limits).some((limit) => Number(limit) > 0)
  );
}

/** Undefined if NATS does not say whether the bucket of objects exists. */
async function ownStreams(api: StreamApi, needs: AccountNeeds): Promise<OwnStreams | undefined> {
  const { cluster, streams = {}, factRetention } = needs;
  const { objects, leases, events } = bucketsOf(cluster);
  const names = [...[objects, leases, events].map((bucket) => `KV_${bucket}`), ...Object.keys(streams)];
  if (factRetention) names.push(factStreamOf(cluster));
  const found = new Map<string, StreamInfo | undefined>();
  await inParallel(names, PARALLEL_REQUESTS, async (name) => {
    try {
      checkStreamName(name);
      found.set(name, await api.info(name));
    } catch (error) {
      if (isJetStreamError(error, JS_ERROR.streamNotFound)) found.set(name, undefined);
    }
  });
  if (!found.has(`KV_${objects}`)) return undefined;
  const existing = [...found.values()].filter((info) => info !== undefined);
  const missingCount = found.size - existing.length;
  return { objects: found.get(`KV_${objects}`), leases: found.get(`KV_${leases}`), existing, missingCount };
}

function countShortfalls(
  account: AccountInfo,
  replicas: number,
  own: OwnStreams,
  needs: AccountNeeds,
): Shortfall[] {
  const { streams = 0, limits } = tierOf(account, replicas) ?? account;
  // Each process watches the leases, and nothing reads them only briefly.
  const processes = Math.max(MIN_PROCESSES, (own.leases?.state.consumer_count ?? 0) + 1);
  const subscribed =
    needs.definitions?.flatMap(({ subscribes = [] }) => subscribes.map(({ stream }) => stream)) ?? [];
  const durables = subscribed.map((stream) => subscribed.filter((other) => other === stream).length);
  const consumers = '"max_consumers" ("consumer" in a JWT)';
  const watches = processes + SPARE_CONSUMERS;
  const maxDurables = limits.max_consumers || -1;
  const forDurables = below(consumers, maxDurables, Math.max(0, ...durables));
  return [
    ...below(
      '"max_streams" ("streams" in a JWT)',
      limits.max_streams || -1,
      own.missingCount && streams + own.missingCount,
    ),
    ...(forDurables.length > 0
      ? below(consumers, maxDurables, Math.max(watches, ...durables))
      : below(consumers, maxWatchesIn(account, replicas), watches)),
  ];
}

function diskShortfalls(
  account: AccountInfo,
  replicas: number,
  { objects, existing }: OwnStreams,
): Shortfall[] {
  const quota = quotaOf({ storage: 'file', num_replicas: replicas }, account);
  const onDisk = existing.filter(({ config }) => config.storage === 'file');
  const ownBytes = onDisk.reduce((sum, { state }) => sum + state.bytes, 0);
  const otherBytes = Math.max(quota.usedBytes - ownBytes, objects ? 0 : quota.reservedBytes);
  // Rounded, because the account and the streams were read at different times.
  const neededBytes = Math.floor(otherBytes / MIB) * MIB + MIN_DISK_BYTES;
  return [
    ...below(
      '"max_file" ("disk_storage" in a JWT)',
      Math.round(quota.limitBytes * quota.cost),
      neededBytes * quota.cost,
    ),
    ...below('"disk_max_stream_bytes"', quota.streamBytes, MIN_DISK_BYTES),
    ...below(`"max_bytes" of stream ${objects?.config.name}`, Number(objects?.config.max_bytes ?? -1), MIB),
  ];
}

/** A negative limit is none. */
function below(setting: string, limit: number, needed: number): Shortfall[] {
  if (limit < 0 || limit >= needed) return [];
  return [{ found: `the NATS limit ${setting} is ${limit}`, fix: `raise it to at least ${needed}` }];
}
