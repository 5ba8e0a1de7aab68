// The invariants that must hold in every simulation, under any fault. They are checked at every commit, when a node
// accepts a request, when a write is acknowledged, or after all faults are healed. A failed check ends the simulation,
// and never throws into the code under test.

import type { ContainerStatus } from '../../../actors/node/ports/runtime.ts';
import type { ActorRecord } from '../../../actors/runtime/index.ts';
import type { AcknowledgedWrite } from '../../../lab/sim/process.ts';
import { NO_ENTRY } from '../../../messaging/buckets.ts';
import type { Entry } from '../../../messaging/ports.ts';
import type { AlarmContext } from './alarm-machine.ts';
import type { CounterContext } from './counter-machine.ts';
import type { History } from './history.ts';
import { NameChecks } from './name-checks.ts';
import { NodeChecks } from './node-checks.ts';
import type { CheckedNode, NodeObserverHooks } from './nodes.ts';
import { checkUniqueAllocations, findRouteToStoppingPod } from './service-checks.ts';
import { StorageChecks } from './storage-checks.ts';

export interface BrokenInvariant {
  readonly invariant: string;
  readonly expected: string;
  readonly actual: string;
}

export interface Committed {
  readonly entry: Entry;
  /** Undefined for deletions. */
  readonly record: ActorRecord | undefined;
  /** The key's previous revision, or 0. */
  readonly former: number;
}

const REQUESTING_STATES: Readonly<Record<string, readonly string[]>> = {
  offer: ['placing'],
  run: ['bound', 'running'],
  stop: ['stopping', 'yielding'],
};

export class Invariants implements NodeObserverHooks {
  readonly log = new Map<number, Committed>();
  /** Newest entry of each key, deletions included. */
  readonly newest = new Map<string, Committed>();
  readonly nodes: CheckedNode[] = [];
  private readonly nodeChecks = new NodeChecks(this.nodes, this.check.bind(this), (node) =>
    this.nameChecks.isHolder(node),
  );
  readonly storage = new StorageChecks(this.newest, this.nodes, this.check.bind(this));
  private readonly nameChecks = new NameChecks(this.newest, this.check.bind(this));
  private readonly bucket: string;
  private readonly history: History;
  private readonly onBroken: (broken: BrokenInvariant) => void;
  /** The maximum difference between clocks in this simulation. */
  private readonly clocksDifferMs: number;
  private readonly uids = new Map<string, string>();
  private readonly deletedUids = new Set<string>();
  private readonly creations = new Map<string, string>();
  private readonly labels = new Map<string, Set<number>>();
  private readonly acceptedFences = new Map<string, { fence: number; arrival: number }[]>();
  /**
   * The effects that have run, by key and requesting revision. Checked only in runs without faults other than
   * handovers.
   */
  private readonly performed = new Set<string>();
  private readonly isGracefulOnly: boolean;
  /** The run has no faults at all, so no wait reaches its timeout. */
  private readonly isFaultFree: boolean;
  private latest = 0;
  private arrivals = 0;

  constructor(options: {
    bucket: string;
    history: History;
    clocksDifferMs: number;
    /** True if the only faults are graceful host restarts. */
    isGracefulOnly: boolean;
    isFaultFree: boolean;
    onBroken: (broken: BrokenInvariant) => void;
  }) {
    this.isGracefulOnly = options.isGracefulOnly;
    this.isFaultFree = options.isFaultFree;
    this.bucket = options.bucket;
    this.history = options.history;
    this.clocksDifferMs = options.clocksDifferMs;
    this.onBroken = options.onBroken;
  }

  /** Called for every entry of the objects bucket, in order, when it is stored. */
  committed(entry: Entry, record: ActorRecord | undefined): void {
    const former = this.newest.get(entry.key);
    const committed = { entry, record, former: former?.entry.revision ?? 0 };
    this.log.set(entry.revision, committed);
    this.newest.set(entry.key, committed);
    const { metadata } = record?.object ?? {};
    const state = record ? JSON.stringify(record.actor.value) : '';
    this.history.log(
      `  commit ${entry.key}@${entry.revision} after ${committed.former} ${entry.operation} ${state}`,
    );
    this.check(entry.revision > this.latest, 'revisions only grow', `> ${this.latest}`, entry.revision);
    this.latest = entry.revision;
    if (!record) {
      if (former?.record) this.deletedUids.add(former.record.object.metadata.uid!);
      return;
    }
    const uid = metadata?.uid ?? '';
    if (uid === '') return;
    if (entry.key.startsWith('pods.')) this.nodeChecks.onStored(uid, record.object);
    if (entry.key.startsWith('nodes.')) this.nameChecks.onStored(entry.key, record);
    if (entry.key.startsWith('services.')) checkUniqueAllocations(entry.key, record, this);
    this.checkIdentity(entry.key, uid, record, former?.record);
    const before = former?.record?.object.metadata.uid === uid ? former.record : undefined;
    this.storage.onStored(entry.key, record, before);
    if (before) this.checkUpdate(entry, before, record);
  }

  private checkIdentity(
    key: string,
    uid: string,
    record: ActorRecord,
    former: ActorRecord | undefined,
  ): void {
    this.check(!this.deletedUids.has(uid), 'a deleted uid never reappears', 'another uid', `${key} ${uid}`);
    const formerUid = former?.object.metadata.uid;
    const same = formerUid === undefined || formerUid === uid;
    this.check(same, 'the uid of an existing object never changes', formerUid, `${uid} of ${key}`);
    const owner = this.uids.get(uid) ?? key;
    this.check(owner === key, 'a uid has one name', owner, key);
    this.uids.set(uid, key);
    const { createdBy } = record.actor;
    if (createdBy === '') return;
    const created = this.creations.get(`${key} ${createdBy}`) ?? uid;
    this.check(
      created === uid,
      'one request creates one object',
      created,
      `${uid} of ${key} by ${createdBy}`,
    );
    this.creations.set(`${key} ${createdBy}`, uid);
  }

  private checkUpdate({ key, revision }: Entry, before: ActorRecord, after: ActorRecord): void {
    const generations = [before, after].map((record) => record.object.metadata.generation ?? 1);
    const at = `${key}@${revision}`;
    this.check(
      generations[1]! >= generations[0]!,
      'the generation only grows',
      generations[0],
      `${generations[1]} ${at}`,
    );
    const wasDeleting = before.object.metadata.deletionTimestamp !== undefined;
    const isDeleting = after.object.metadata.deletionTimestamp !== undefined;
    this.check(isDeleting || !wasDeleting, 'a deletionTimestamp is never removed', 'deletionTimestamp', at);
    if (key.startsWith('counters.')) this.checkCounter(at, before, after);
    if (key.startsWith('alarms.')) this.checkAlarm(at, before, after);
    if (key.startsWith('pods.')) this.checkPod(at, before, after);
    this.checkLabels(at, before, after);
  }

  private checkCounter(at: string, before: ActorRecord, after: ActorRecord): void {
    const [former, now] = [before, after].map((record) => record.actor.context as unknown as CounterContext);
    const kept = former!.counted.every((op, index) => now!.counted[index] === op);
    const grown = now!.counted.length - former!.counted.length;
    this.check(
      kept && grown <= 1,
      'no update is lost',
      former!.counted.join(),
      `${now!.counted.join()} in ${at}`,
    );
    for (const [alarm, round] of Object.entries(former!.rounds)) {
      const recorded = now!.rounds[alarm] ?? 0;
      this.check(
        recorded >= round,
        'an actor rejects a sender with a stale fence',
        `${alarm} ≥ ${round}`,
        `${recorded} in ${at}`,
      );
    }
  }

  private checkAlarm(at: string, before: ActorRecord, after: ActorRecord): void {
    const [former, now] = [before, after].map((record) => record.actor.context as unknown as AlarmContext);
    const more = now!.rings - former!.rings;
    this.check(
      more === 0 || more === 1,
      'a deadline fires once',
      `${former!.rings} or one more`,
      `${now!.rings} in ${at}`,
    );
    if (more === 0) return;
    const formerAt = this.log.get(Number(at.split('@')[1]))!;
    // A write can be stored long after its step, and the deadline counts from the step.
    const armedAt = before.actor.storedAt!;
    const { everyMs } = after.object.spec as { everyMs: number };
    const earliest = armedAt + everyMs - 2 * this.clocksDifferMs;
    const passed = formerAt.entry.createdAt;
    this.check(
      passed >= earliest,
      'a deadline does not fire early',
      `≥ ${everyMs} ms after`,
      `${passed - armedAt} in ${at}`,
    );
  }

  private checkPod(at: string, before: ActorRecord, after: ActorRecord): void {
    const [former, now] = [before, after].map(
      ({ object }) => (object.spec as { nodeName?: string }).nodeName,
    );
    const wasRejected = after.actor.value === 'unschedulable' || before.actor.value === 'yielding';
    const unbound = now === undefined && wasRejected;
    const allowed = former === undefined || former === now || unbound;
    this.check(
      allowed,
      'a bound pod changes its node only after a rejection or conflict',
      former,
      `${now} in ${at}`,
    );
    const counters = [before, after].map(({ actor }) => Number(actor.context.counter ?? 0));
    const rebound = former !== now;
    // If the node returns in a new epoch, the pod lowers its counter so that the same report can make it ready again.
    const [gone, back] = [before, after].map(
      ({ actor }) => actor.context.node as { ready: boolean; lastReport?: { counter: number } } | undefined,
    );
    const hasReturned = gone?.lastReport?.counter === counters[0] && back?.ready !== false;
    this.check(
      rebound || counters[1]! >= counters[0]! - Number(hasReturned),
      'status reports are applied in order',
      counters[0],
      `${counters[1]} in ${at}`,
    );
  }

  /**
   * Each client writes increasing values to its `seq-<client>` label. A write that the client gave up on may be applied
   * at any time. An acknowledged value must not reappear after a later one.
   */
  private checkLabels(at: string, before: ActorRecord, after: ActorRecord): void {
    const { uid, labels = {} } = after.object.metadata;
    for (const [label, former] of Object.entries(before.object.metadata.labels ?? {})) {
      const now = Number(labels[label] ?? 0);
      const acknowledged = this.labels.get(`${uid}/${label}`);
      const undone = now !== Number(former) && now < Math.max(...(acknowledged ?? [0]));
      const known = now === 0 || acknowledged?.has(now) === true;
      const invariant = 'an acknowledged patch is never undone';
      this.check(!(undone && known), invariant, `${label} ≥ ${former}`, `${now} in ${at}`);
    }
  }

  /** Called when a client's patch is acknowledged. */
  patched(uid: string, label: string, value: number): void {
    const known = this.labels.get(`${uid}/${label}`) ?? new Set();
    this.labels.set(`${uid}/${label}`, known.add(value));
  }

  /** Called when a client receives a reply that this object is stored at this revision. */
  replied(key: string, uid: string | undefined, revision: number): void {
    const committed = this.log.get(revision);
    const stored = committed?.entry.key === key && committed.record?.object.metadata.uid === uid;
    this.check(
      stored === true,
      'an acknowledged change is a stored change',
      `${key}@${revision} ${uid}`,
      committed?.entry.key,
    );
  }

  /** Called when a host's write is acknowledged. */
  acknowledged({ writer, key, expected, revision }: AcknowledgedWrite): void {
    const [bucket, ...rest] = key.split('/');
    if (bucket !== this.bucket) return;
    const committed = this.log.get(revision);
    const former = committed && this.log.get(committed.former);
    const isFree = expected === 0 && !former?.record;
    const matches = isFree || committed?.former === (expected === NO_ENTRY ? 0 : expected);
    this.check(
      committed?.entry.key === rest.join('/') && matches,
      'every commit replaces the latest revision',
      `${key}@${revision} after ${expected} by ${writer}`,
      `after ${committed?.former}`,
    );
  }

  /** Called when an effect of a test kind runs with this fence. */
  effectPerformed(
    key: string,
    fence: number,
    isRequested: (context: Record<string, unknown>) => boolean,
  ): void {
    const once = !this.isGracefulOnly || !this.performed.has(`${key}@${fence}`);
    this.check(once, 'a graceful shard handover repeats no effect', 'once', `again: ${key}@${fence}`);
    this.performed.add(`${key}@${fence}`);
    const committed = this.log.get(fence);
    const stored =
      committed?.entry.key === key && committed.record && isRequested(committed.record.actor.context);
    this.check(
      stored === true,
      'effects follow the commit',
      `${key}@${fence} stored and asking`,
      committed?.entry.key,
    );
  }

  /**
   * Called when a node accepts a request. `arrival` is the request's position in arrival order, which may differ from
   * the order of the replies.
   */
  accepted(
    node: string,
    verb: 'offer' | 'run' | 'stop',
    uid: string,
    key: string,
    fence: number,
    arrival = ++this.arrivals,
    machine = node,
  ): void {
    this.history.log(`  ${node} obeys ${verb} ${key} of ${fence}`);
    const committed = this.log.get(fence);
    const isHere = committed?.entry.key === key;
    // A pod that is deleted without a grace period is removed by the same commit that requests the stop.
    const isForced = verb === 'stop' && isHere && committed.record === undefined;
    const record = isForced ? this.log.get(committed.former)?.record : isHere ? committed.record : undefined;
    const at = `${verb} ${key}@${fence} at ${node}`;
    const isRequestingState = isForced || REQUESTING_STATES[verb]!.includes(String(record?.actor.value));
    const isRequested = isRequestingState && record?.object.metadata.uid === uid;
    this.check(
      isRequested,
      'effects follow the commit',
      `${at}: state ${REQUESTING_STATES[verb]!.join(' or ')}`,
      JSON.stringify(record?.actor.value),
    );
    if (verb === 'offer') return;
    const { nodeName } = (record?.object.spec ?? {}) as { nodeName?: string };
    this.check(nodeName === node, 'a pod runs where it is bound', nodeName, at);
    const earlierRequests = this.acceptedFences.get(`${machine} ${uid}`) ?? [];
    const seen = Math.max(
      0,
      ...earlierRequests.filter((request) => request.arrival < arrival).map((request) => request.fence),
    );
    this.check(fence >= seen, 'a node never accepts a lower fence', `≥ ${seen}`, at);
    this.acceptedFences.set(`${machine} ${uid}`, [...earlierRequests, { fence, arrival }]);
  }

  /** Called when an agent crashes. It kept the fences of deleted pods only in memory, so they are lost. */
  agentCrashed(machine: string): void {
    for (const entryKey of this.acceptedFences.keys()) {
      const [where, uid = ''] = entryKey.split(' ');
      if (where === machine && this.deletedUids.has(uid)) this.acceptedFences.delete(entryKey);
    }
  }

  started(node: CheckedNode, uid: string, container: string, runs: readonly ContainerStatus[]): void {
    this.history.log(`  ${node.machine} starts ${container} of ${uid}`);
    this.nameChecks.started(node, uid);
    if (runs.length > 0) this.storage.started(uid);
    this.nodeChecks.started(node, uid, container, runs);
  }

  stopping(
    node: CheckedNode,
    uid: string,
    container: string,
    runs: readonly ContainerStatus[],
    graceSeconds: number,
  ): void {
    this.nodeChecks.stopping(node, uid, container, runs);
    const fault = this.isFaultFree
      ? findRouteToStoppingPod({ uid, graceSeconds }, this.newest, this.nodes)
      : undefined;
    this.check(!fault, 'traffic is drained from a pod before it is stopped', uid, fault);
  }

  check(holds: boolean, invariant: string, expected: unknown, actual: unknown): void {
    if (!holds) this.onBroken({ invariant, expected: String(expected), actual: String(actual) });
  }
}
