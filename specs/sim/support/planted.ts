// Planted bugs, which prove that the simulation detects real ones. Each breaks one guarantee of the kernel or the
// agent, and must be detected within a stated number of seeds. None needs a hook in production code: it wraps a port,
// or temporarily replaces one method of a class.

import { PodWorkers } from '../../../actors/node/agent/pod/pod-workers.ts';
import { PodWorker } from '../../../actors/node/agent/pod/worker.ts';
import { ClusterReferences } from '../../../actors/node/agent/references/cluster.ts';
import { Host } from '../../../actors/resources/index.ts';
import { Activation } from '../../../actors/runtime/activation/activation.ts';
import { CachedRecord } from '../../../actors/runtime/activation/cached-record.ts';
import { Fences } from '../../../actors/runtime/activation/fences.ts';
import type { Decision } from '../../../actors/runtime/index.ts';
import { HostMembership } from '../../../actors/runtime/sharding/host-membership.ts';
import { Shards } from '../../../actors/runtime/sharding/shards.ts';
import { Deadlines } from '../../../actors/runtime/timers/deadlines.ts';
import { Timers } from '../../../actors/runtime/timers/timers.ts';
import { decode, encode } from '../../../messaging/envelope.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { AgentModel } from './agent-model.ts';
import { PLANTED_NODE_BUGS, REAL_AGENTS } from './planted-nodes.ts';
import { PLANTED_STORAGE_BUGS } from './planted-storage.ts';
import { combineBugs, type PlantedBug, replaceMethod } from './planting.ts';
import { NO_FAULTS, type Swarm } from './swarm.ts';

function wrapping(wrap: (bucket: Bucket) => Partial<Bucket>) {
  const wrapBucket = (bucket: Bucket): Bucket => ({ ...delegateTo(bucket), ...wrap(bucket) });
  return { options: { wrapBucket }, remove: () => {} };
}

function delegateTo(bucket: Bucket): Bucket {
  return {
    name: bucket.name,
    get: (key) => bucket.get(key),
    getRevision: (key, revision) => bucket.getRevision(key, revision),
    update: (...args) => bucket.update(...args),
    put: (key, value) => bucket.put(key, value),
    delete: (...args) => bucket.delete(...args),
    history: (key) => bucket.history(key),
    trim: (key, revision, options) => bucket.trim(key, revision, options),
    usage: () => bucket.usage(),
    lastRevision: () => bucket.lastRevision(),
    watch: (options) => bucket.watch(options),
  };
}

const isObjects = (bucket: Bucket) => !/_(leases|events)$/.test(bucket.name);

const LATE_MESSAGES: Partial<Swarm> = {
  ...NO_FAULTS,
  clients: 3,
  requestIntervalMs: 300,
  rates: { ...NO_FAULTS.rates, delayed: 0.4, doubled: 0.2, lost: 0.05 },
};

/** Graceful host restarts, and no other faults. */
export const ROLLING_RESTARTS: Partial<Swarm> = {
  ...NO_FAULTS,
  hosts: 3,
  alarms: 3,
  shards: 16,
  requestIntervalMs: 300,
  faultEveryMs: 3_000,
  faultPhaseMs: 20_000,
  processFaults: { ...NO_FAULTS.processFaults, restartHost: true },
};

export const PLANTED_BUGS: readonly PlantedBug[] = [
  {
    name: 'a write skips the compare-and-set on the revision',
    expectedViolations: [
      'no update is lost',
      'every commit replaces the latest revision',
      'the uid of an existing object never changes',
      'an acknowledged write is never lost',
      'a deadline fires once',
      'a bound pod changes its node only after a rejection or conflict',
      'a deleted uid never reappears',
    ],
    withinSeeds: 10,
    plant: () =>
      wrapping((bucket) => (isObjects(bucket) ? { update: (key, value) => bucket.put(key, value) } : {})),
  },
  {
    name: 'effects run before the commit',
    expectedViolations: ['effects follow the commit'],
    withinSeeds: 2,
    plant: () =>
      replaceMethod(
        Activation,
        'commit',
        (commit) =>
          async function early(this: any, first: { decision: Decision }, mayGroup: boolean) {
            const { decision } = first;
            const revision = this.current?.revision ?? 0;
            this.perform(decision.effects, { record: decision.record, revision }, true);
            return commit.call(this, { ...first, decision: { ...decision, effects: [] } }, mayGroup);
          },
      ),
  },
  {
    name: 'actors ignore fences and accept a stale sender',
    expectedViolations: ['an actor rejects a sender with a stale fence'],
    withinSeeds: 10,
    swarm: LATE_MESSAGES,
    plant: () => replaceMethod(Fences, 'check', () => () => {}),
  },
  {
    name: 'the agent model ignores fences and accepts a late request',
    expectedViolations: ['a node never accepts a lower fence'],
    withinSeeds: 10,
    swarm: { ...LATE_MESSAGES, realAgents: false },
    plant: () => replaceMethod(AgentModel, 'checkFence', () => () => {}),
  },
  {
    name: 'the agent ignores fences and accepts a late request',
    expectedViolations: ['a node never accepts a lower fence'],
    withinSeeds: 10,
    swarm: { ...LATE_MESSAGES, realAgents: true },
    plant: () =>
      replaceMethod(
        PodWorkers,
        'checkFence',
        () =>
          function ignoringFence(this: any, uid: string) {
            return this.fences.get(uid);
          },
      ),
  },
  {
    name: 'a deadline is not stored and is lost with its host',
    expectedViolations: ['everything settles'],
    withinSeeds: 5,
    plant: () =>
      wrapping((bucket) => ({
        update: (key, value, expected) =>
          bucket.update(key, isObjects(bucket) ? withoutDeadlines(value) : value, expected),
      })),
  },
  {
    name: 'a write with an unknown outcome is assumed to be stored',
    expectedViolations: [
      'an acknowledged change is a stored change',
      'effects follow the commit',
      'an acknowledged write is never lost',
    ],
    withinSeeds: 10,
    plant: () =>
      replaceMethod(
        CachedRecord,
        'write',
        (write) =>
          function assumingStored(
            this: unknown,
            value: Uint8Array,
            send: (expected: number) => Promise<number>,
          ) {
            const assumed = (expected: number) =>
              send(expected).catch((error) => {
                if (!hasCode(error, 'UNSURE')) throw error;
                return Math.max(expected, 0) + 1;
              });
            return write.call(this, value, assumed);
          },
      ),
  },
  {
    name: 'a write is acknowledged before the commit',
    expectedViolations: ['an acknowledged write is never lost', 'an acknowledged change is a stored change'],
    withinSeeds: 15,
    swarm: { ...NO_FAULTS, counters: 3, rates: { ...NO_FAULTS.rates, lostRequest: 0.4 } },
    plant: () =>
      replaceMethod(
        Activation,
        'process',
        (process) =>
          function tooEarly(this: any, message: any) {
            if (message.event.type === 'counter.add') message.answer({ ok: true, value: { accepted: true } });
            return process.call(this, message);
          },
      ),
  },
  {
    name: 'a shard whose handover was lost is neither handed over again nor taken over',
    expectedViolations: ['everything settles'],
    withinSeeds: 10,
    swarm: {
      hosts: 3,
      shards: 16,
      faultEveryMs: 4_000,
      rates: { ...NO_FAULTS.rates, lostRequest: 0.15 },
      processFaults: { ...NO_FAULTS.processFaults, restartHost: true },
    },
    plant: () =>
      combineBugs(
        replaceMethod(HostMembership, 'disownsShard', () => () => false),
        replaceMethod(
          Shards,
          'handOver',
          (handOver) =>
            async function once(this: any, shard: number, finished?: boolean) {
              this.given ??= new Set();
              if (finished === undefined && !this.held.has(shard) && this.given.has(shard)) return;
              this.given.add(shard);
              await handOver.call(this, shard, finished);
            },
        ),
      ),
  },
  {
    name: 'the new owner of an actor repeats effects that the previous owner completed',
    expectedViolations: ['a graceful shard handover repeats no effect'],
    withinSeeds: 10,
    swarm: ROLLING_RESTARTS,
    plant: () => replaceMethod(Host, 'mustResumeEffects', () => () => true),
  },
  {
    name: 'an expired deadline is dropped instead of delivered',
    expectedViolations: ['everything settles'],
    withinSeeds: 10,
    swarm: {
      hosts: 1,
      alarms: 3,
      faultEveryMs: 4_000,
      ...NO_FAULTS,
      processFaults: { ...NO_FAULTS.processFaults, pauseHost: true },
    },
    plant: () =>
      replaceMethod(
        Deadlines,
        'fire',
        () =>
          function droppingDeadline(this: any, key: string) {
            this.timers.forget(key);
          },
      ),
  },
  {
    name: 'a fired deadline that could not be stored is not fired again',
    expectedViolations: ['everything settles'],
    withinSeeds: 15,
    swarm: { ...NO_FAULTS, alarms: 9, rates: { ...NO_FAULTS.rates, lostRequest: 0.4, lostReply: 0.4 } },
    plant: () => replaceMethod(Timers, 'retry', () => () => {}),
  },
  {
    name: 'sidecars are stopped together with the main containers',
    expectedViolations: ['a sidecar is stopped only after the main containers have exited'],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...REAL_AGENTS, shapes: ['accompanied'] },
    plant: () =>
      replaceMethod(
        PodWorker,
        'stopContainers',
        (stop) =>
          function tooEarly(this: any, _names: readonly string[], by: number) {
            stop.call(this, this.state.context.live, by, []);
          },
      ),
  },
  {
    name: 'containers do not wait for the init containers',
    expectedViolations: ['init containers succeed once and in order before other containers start'],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...REAL_AGENTS, shapes: ['prepared'] },
    plant: () =>
      replaceMethod(
        PodWorker,
        'startContainers',
        (start) =>
          function tooEarly(this: any, names: readonly string[]) {
            start.call(this, [...names, 'main']);
          },
      ),
  },
  ...PLANTED_NODE_BUGS,
  ...PLANTED_STORAGE_BUGS,
  {
    name: 'a ConfigMap is not fetched again after its change notification is lost',
    expectedViolations: ['everything settles'],
    withinSeeds: 5,
    swarm: { ...NO_FAULTS, ...REAL_AGENTS, shapes: ['configured'], configMapShare: 0.4 },
    plant: () => {
      const plants = ['onFact', 'refresh'].map((method) =>
        replaceMethod(ClusterReferences, method, () => async () => {}),
      );
      return { remove: () => plants.forEach(({ remove }) => void remove()) };
    },
  },
];

function withoutDeadlines(value: Uint8Array): Uint8Array {
  const record = decode(value) as { actor?: { deadlines?: object } };
  return record.actor?.deadlines ? encode({ ...record, actor: { ...record.actor, deadlines: {} } }) : value;
}
