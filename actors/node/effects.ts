// Effects of the Node actor: allocates a pod CIDR and records Events. Each CIDR is a key in the store, and the node
// that creates the key owns it, so no coordinator is needed. The key outlives a deleted node, whose pods may still use
// its addresses. Another node takes it over only if no better CIDR is available. The effect `claimCidr` allocates the
// CIDR, and `note` and `noteReadiness` record Events.

import { type ActorId, hashOf, keyOf } from '../../messaging/identity.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { networkOf, overlaps, subnetsOf } from '../../schemas/ipv4-range.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { EffectScope, EventDetails, PerformEffect } from '../machines/index.ts';
import {
  objectBucket,
  plainRecord,
  type RecordOf,
  readPlainRecord,
  type View,
  writePlainRecord,
} from '../runtime/index.ts';

/** The prefix length of a node's share of the pod network. */
export const NODE_PREFIX = 24;
const VIEW_TIMEOUT_MS = 1_000;

function cidrRecordId(cidr: string): ActorId<'podcidrs'> {
  return { plural: 'podcidrs', namespace: '', name: cidr.replace(/[./]/g, '-') };
}

export interface AllocateCidrParams {
  readonly podNetwork: string;
  readonly avoid: readonly string[];
  /** Undefined while no computer holds the node name. */
  readonly machine?: string;
}

/** Each host's allocation queue: its last entry, and the UIDs of the waiting nodes. */
const queues = new WeakMap<View, { last: Promise<unknown>; readonly uids: Set<string> }>();

/**
 * A host allocates one range at a time. Concurrent allocations would all compete for the first free range, and a node
 * whose slow allocation is retried would get two.
 */
const claimCidr: PerformEffect = async (params: AllocateCidrParams, scope) => {
  const queue = queues.get(scope.view) ?? { last: Promise.resolve(), uids: new Set<string>() };
  queues.set(scope.view, queue);
  if (queue.uids.has(scope.uid)) return undefined;
  queue.uids.add(scope.uid);
  const allocation = queue.last.then(() => (scope.signal.aborted ? undefined : allocate(params, scope)));
  queue.last = allocation.catch(() => {}).then(() => queue.uids.delete(scope.uid));
  return allocation;
};

const allocate: PerformEffect = async (params: AllocateCidrParams, scope) => {
  const bucket = await objectBucket(scope);
  for (const cidr of candidates(params, scope)) {
    if (await tryAllocate(bucket, cidr, params.machine, scope)) return { type: 'node.cidrClaimed', cidr };
  }
  const routed = params.avoid.filter((cidr) => overlaps(cidr, params.podNetwork)).join(', ');
  const cause = routed && `: its machine has routes to ${routed}`;
  const message = `no pod CIDR in ${params.podNetwork} is available for node ${scope.self.name}${cause}`;
  scope.recordEvent({ type: 'Warning', reason: 'CIDRNotAvailable', message });
  throw new TroupeError('REFUSED', message);
};

/**
 * Yields CIDRs in order of preference, according to this host's view:
 *
 * 1. The node's own.
 * 2. The one that its computer had before the Node was deleted, since the computer knows which addresses are in use.
 * 3. Those that were never allocated.
 * 4. Those of deleted nodes, unless pods still use them. A computer may not yet know that its Node was deleted.
 */
function* candidates(
  { podNetwork, avoid, machine }: AllocateCidrParams,
  scope: EffectScope,
): Iterable<string> {
  const own: string[] = [];
  const free: string[] = [];
  const abandoned: { readonly cidr: string; readonly node: string }[] = [];
  for (const cidr of subnetsOf(podNetwork, NODE_PREFIX)) {
    if (avoid.some((other) => overlaps(other, cidr))) continue;
    const entry = scope.view.get(keyOf(cidrRecordId(cidr)));
    const owner = entry && cidrOwnerOf(entry);
    if (!owner) free.push(cidr);
    else if (isOurs(owner, scope)) own.unshift(cidr);
    else if (isOwnerInView(owner, scope)) continue;
    else if (machine && machine === owner.machine && owner.node === scope.self.name) own.push(cidr);
    else abandoned.push({ cidr, node: owner.node });
  }
  yield* own;
  yield* inHashedOrder(free, scope);
  if (abandoned.length === 0) return;
  const pods = usedByPods(scope);
  const empty = abandoned.filter(({ cidr, node }) => !pods.has(cidr) && !pods.has(node));
  yield* inHashedOrder(
    empty.map(({ cidr }) => cidr),
    scope,
  );
}

/** Hosts compete for the first free CIDR, so each lost attempt widens the window that the next one is picked from. */
function* inHashedOrder(ranges: string[], { uid }: EffectScope): Iterable<string> {
  for (let lost = 0; ranges.length > 0; lost += 1) {
    const ahead = Math.min(2 ** Math.max(0, lost - 2), ranges.length);
    yield* ranges.splice(hashOf(`${uid}/${lost}`) % ahead, 1);
  }
}

/** The CIDR of each pod's address, or its node's name if the pod has no address yet. */
function usedByPods({ view }: EffectScope): ReadonlySet<string> {
  const used = new Set<string>();
  for (const { record } of view.all('pods')) {
    const { spec, status } = record.object;
    const cidrOrNode = status?.podIP ? networkOf(`${status.podIP}/${NODE_PREFIX}`) : spec?.nodeName;
    if (cidrOrNode) used.add(cidrOrNode);
  }
  return used;
}

/** Creates the CIDR's key, or takes it over from a node that no longer exists. */
async function tryAllocate(
  bucket: Bucket,
  cidr: string,
  machine: string | undefined,
  scope: EffectScope,
): Promise<boolean> {
  const id = cidrRecordId(cidr);
  const stored = scope.view.get(keyOf(id)) === undefined ? undefined : await readPlainRecord(bucket, id);
  const owner = stored && cidrOwnerOf(stored);
  if (owner && isOurs(owner, scope)) return true;
  if (owner && (await nodeExists(bucket, owner))) return false;
  const record = plainRecord({
    apiVersion: 'troupe.dev/v1',
    kind: 'PodCIDR',
    metadata: { name: id.name },
    spec: { cidr, node: scope.self.name, uid: scope.uid, ...(machine && { machine }) },
  });
  try {
    const revision = await writePlainRecord(bucket, id, record, stored?.revision ?? 0);
    // The next allocation reads the view.
    await scope.view.reach(revision, VIEW_TIMEOUT_MS).catch(() => {});
    return true;
  } catch (error) {
    if (!hasCode(error, 'STALE_REVISION', 'UNSURE')) throw error;
    const now = await readPlainRecord(bucket, id);
    return now !== undefined && isOurs(cidrOwnerOf(now), scope);
  }
}

type Owner = {
  readonly node: string;
  readonly uid: string;
  readonly machine?: string;
};

declare module '../../schemas/kind-types.ts' {
  interface PlainKinds {
    podcidrs: KubeObject<Owner>;
  }
}

function cidrOwnerOf({ record }: { readonly record: RecordOf<'podcidrs'> }): Owner {
  return record.object.spec!;
}

function isOurs({ node, uid }: Owner, scope: EffectScope): boolean {
  return node === scope.self.name && uid === scope.uid;
}

function isOwnerInView({ node, uid }: Owner, { view }: EffectScope): boolean {
  const entry = view.get(keyOf({ plural: 'nodes', namespace: '', name: node }));
  return entry?.record.object.metadata.uid === uid;
}

/** Reads the store, because a lagging view can miss a new node that has just allocated its CIDR. */
async function nodeExists(bucket: Bucket, { node, uid }: Owner): Promise<boolean> {
  const stored = await readPlainRecord(bucket, { plural: 'nodes', namespace: '', name: node });
  return stored?.record.object.metadata.uid === uid;
}

/** Records the same Event as Kubernetes' node controller. */
const noteReadiness: PerformEffect = async ({ reason }: { reason: string }, scope) => {
  const message = `Node ${scope.self.name} status is now: ${reason}`;
  scope.recordEvent({ type: 'Normal', reason, message });
  return undefined;
};

const note: PerformEffect = async (details: EventDetails, scope) => {
  scope.recordEvent(details);
  return undefined;
};

export const nodeEffects = { claimCidr, note, noteReadiness };
