// Keeps a member's damaged replica from leading or serving (decision 60). Before the server starts, the replica is
// checked against the checkpoint. While it runs, the replica is compared with the others at an interval.
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { NatsAdmin } from '../../messaging/nats/admin.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { REPLICA_CHECKPOINT, usableCheckpoint } from '../store/checkpoint.ts';
import { type Comparison, compareReplicas, lostEverywhere } from '../store/comparison.ts';
import { listed } from '../store/damage.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { streamName } from '../store/object-stream.ts';
import {
  compareWithCheckpoint,
  damageOf,
  describeDamage,
  type Expectation,
} from '../store/replica-damage.ts';
import { surveyMembers } from './health.ts';
import {
  forgetDamage,
  type Hold,
  IF_NO_GOOD_COPY,
  isLossAccepted,
  NO_GOOD_COPY,
  readHold,
  releaseHold,
  writeHold,
} from './hold.ts';
import { type Membership, nameOf, ownEntry, replicasFor, urlOf } from './list.ts';
import { connectAdmin } from './list-store.ts';
import { damagedFolder, holdersOf, META_GROUP, metaRebuild, saveGroup, startRebuild } from './rebuild.ts';
import { isServer } from './replication.ts';
import { serveSourceChecks } from './source-check.ts';
import { checkedStreams, readStoppedReplicas } from './stopped-replica.ts';

const INTERVAL_MS = 60_000;
/** A large store is compared less often, so that comparisons take a hundredth of the time. */
const INTERVAL_PER_DURATION = 100;
const MAX_INTERVAL_MS = 3_600_000;
/** The pause while a replica is not known to be intact. */
const RETRY_MS = 2_000;
const RETRY_PER_DURATION = 3;
/** A replica that is behind and applies nothing for this long is rebuilt. */
const STUCK_MS = 60_000;
/** How long a member that lacks no object stays down for a rebuild. The others may need it for their quorum. */
const PATIENCE_MS = 30_000;

interface DamagedReplica extends Hold {
  readonly stream: string;
  /** The last revision that this member knows of. */
  readonly reached: number;
  readonly hasAllObjects: boolean;
}

export class ReplicaGuard {
  readonly #store: PrivateStore;
  readonly #log: (line: string) => void;
  /** Found by a comparison, and rebuilt before the next start. */
  #found: DamagedReplica | undefined;
  #running: Promise<void> | undefined;
  #connections: NatsAdmin[] = [];
  #sourceChecks: { readonly stop: AbortController; readonly done: Promise<void> } | undefined;
  #compareAtMs = 0;
  /** Counts the starts of the server, because a comparison says nothing about a later run. */
  #starts = 0;
  readonly #behind = new Map<string, { readonly last: number | undefined; readonly sinceMs: number }>();
  readonly #logged = new Map<string, string>();

  constructor(store: PrivateStore, log: (line: string) => void) {
    this.#store = store;
    this.#log = log;
  }

  /**
   * Call while the server is stopped. Resolves when it may start: its replicas are intact or being rebuilt, or
   * `mustStart` resolves to true. Errors: `SETUP` if `signal` is aborted first.
   */
  async beforeStart(
    membership: Membership,
    signal: AbortSignal,
    mustStart: () => Promise<boolean>,
  ): Promise<void> {
    const found = this.#found;
    this.#starts += 1;
    this.#found = undefined;
    this.#compareAtMs = 0;
    this.#behind.clear();
    await this.#stopSourceChecks();
    const damaged = await this.#checkStopped(membership).catch(({ message }: Error) => {
      this.#log(`WARNING: the replica could not be checked before the start: ${message}`);
      return [];
    });
    const others = damaged.filter(({ stream }) => stream !== found?.stream);
    for (const replica of found ? [found, ...others] : others)
      await this.#rebuild(membership, replica, signal, mustStart);
    await releaseHold(this.#store.directory);
  }

  /** Returns true if the server refused a damaged log of its meta group, which the next start then rebuilds. */
  afterFailedStart({ message }: Error): boolean {
    const [cause] = /raft: (snapshot corrupt|corrupt peer state)/.exec(message) ?? [];
    if (cause)
      this.#found = {
        stream: META_GROUP,
        reached: 0,
        objects: [],
        hasAllObjects: false,
        description: describe(META_GROUP, cause),
      };
    return cause !== undefined;
  }

  /** Call often while the server runs. Returns true if it must be stopped for a rebuild. */
  poll(membership: Membership): boolean {
    if (!this.#sourceChecks && ownEntry(membership)) {
      const stop = new AbortController();
      this.#sourceChecks = { stop, done: serveSourceChecks(this.#store, membership, stop.signal) };
    }
    const isDue = this.#store.clock.monotonic() >= this.#compareAtMs;
    // The first member is still copying its store.
    const isGrowing = ownEntry(membership)?.joining && membership.list.members.length <= 2;
    if (!this.#found && isDue && !isGrowing)
      this.#running ??= this.#compareAll(membership).finally(() => {
        this.#running = undefined;
      });
    return this.#found !== undefined;
  }

  /** Ends a running comparison, which would keep the supervisor from exiting. */
  async close(): Promise<void> {
    this.#starts += 1;
    await Promise.all(this.#connections.map((connection) => connection[Symbol.asyncDispose]()));
    await this.#stopSourceChecks();
  }

  async #stopSourceChecks(): Promise<void> {
    this.#sourceChecks?.stop.abort();
    await this.#sourceChecks?.done;
    this.#sourceChecks = undefined;
  }

  async #expectation(stream: string): Promise<Expectation | undefined> {
    const { directory, cluster } = this.#store;
    const checkpoint =
      stream === streamName(cluster) ? await usableCheckpoint(directory, cluster) : undefined;
    return checkpoint && { revision: checkpoint.revision, keys: checkpoint.keys };
  }

  async #checkStopped(membership: Membership): Promise<DamagedReplica[]> {
    const damaged: DamagedReplica[] = [];
    const replicas = await readStoppedReplicas(this.#store, membership);
    for (const { stream, replica, damage, isMissing, hasAllObjects, checkpoint } of replicas) {
      if (!damage || (isMissing && !(await this.#shouldHave(membership, stream)))) continue;
      const what = isMissing ? 'it is missing or unreadable' : describeDamage(damage);
      const reached = Math.max(replica.last, checkpoint?.revision ?? 0);
      damaged.push({
        stream,
        reached,
        objects: damage.objects,
        hasAllObjects,
        description: describe(stream, what),
      });
    }
    return damaged;
  }

  async #shouldHave(membership: Membership, stream: string): Promise<boolean> {
    const { list, self } = membership;
    if (ownEntry(membership)?.joining) return false;
    if (list.members.length <= replicasFor(list)) return true;
    const holders = holdersOf(await surveyMembers(this.#store, membership), stream);
    return holders.some(({ cluster }) => cluster?.replicas?.some(({ name }) => isServer(name, self)));
  }

  async #rebuild(
    membership: Membership,
    { stream, reached, objects, hasAllObjects, description }: DamagedReplica,
    signal: AbortSignal,
    mustStart: () => Promise<boolean>,
  ): Promise<void> {
    const { directory, clock } = this.#store;
    const sinceMs = clock.monotonic();
    this.#report(stream, description);
    writeHold(directory, { description, objects });
    const request = { stream, reached, expected: await this.#expectation(stream) };
    const isMeta = stream === META_GROUP;
    const start = isMeta
      ? metaRebuild(this.#store, membership)
      : () => startRebuild(this.#store, membership, request, signal);
    const advice = isMeta || hasAllObjects ? '' : `. ${IF_NO_GOOD_COPY}`;
    // Not retry(): it ends in four ways, and reports each new obstacle.
    for (; !signal.aborted; await clock.sleep(RETRY_MS, signal)) {
      const obstacle = await start().catch(({ message }: Error) => message);
      if (obstacle === undefined) return this.#report(stream, `rebuilding stream ${stream} from the others`);
      const isHarmless = hasAllObjects && clock.monotonic() - sinceMs >= PATIENCE_MS;
      if (isHarmless || !readHold(directory) || (await mustStart()))
        return this.#report(stream, `WARNING: starting with the damaged replica of stream ${stream}`);
      this.#report(
        stream,
        `nats-server does not start until the replica can be rebuilt: ${obstacle}${advice}`,
      );
    }
    throw new TroupeError('SETUP', description);
  }

  /** Never rejects. It fails without a quorum, which the supervisor reports. */
  async #compareAll(membership: Membership): Promise<void> {
    const { cluster, clock } = this.#store;
    const [starts, startMs] = [this.#starts, clock.monotonic()];
    let isSettled = true;
    try {
      const urls = [urlOf(ownEntry(membership)!)];
      await using admin = await connectAdmin(this.#store, urls);
      await using system = await connectAdmin(this.#store, urls, 'system');
      this.#connections = [admin, system];
      if (starts !== this.#starts) return;
      for (const stream of checkedStreams(cluster)) {
        const expected = await this.#expectation(stream);
        const server = await system.server(membership.self);
        if (!server) throw new TroupeError('TIMEOUT', 'nats-server did not list its streams');
        const own = server.streams.find(({ config }) => config.name === stream);
        saveGroup(this.#store, stream, own?.cluster?.raft_group);
        const comparison = await compareReplicas({ admin, system, clock }, stream, { expected });
        if (starts !== this.#starts) return;
        const successor = await this.#judge(membership, comparison, own?.state?.last_seq);
        if (successor) await admin.stepDown(stream, successor);
        isSettled &&= !comparison.verdicts.some(
          ({ server, state }) => server === membership.self && state !== 'intact',
        );
      }
    } catch {
      this.#behind.clear();
      isSettled = false;
    }
    const tookMs = clock.monotonic() - startMs;
    const pauseMs = isSettled
      ? Math.max(INTERVAL_MS, tookMs * INTERVAL_PER_DURATION)
      : Math.max(RETRY_MS, tookMs * RETRY_PER_DURATION);
    if (starts === this.#starts) this.#compareAtMs = clock.monotonic() + Math.min(pauseMs, MAX_INTERVAL_MS);
  }

  /** `last` is the last revision of this member's replica. Resolves to the server that should lead in its place. */
  async #judge(
    membership: Membership,
    comparison: Comparison,
    last: number | undefined,
  ): Promise<string | undefined> {
    const { stream, leader, verdicts } = comparison;
    const own = verdicts.find(({ server }) => server === membership.self);
    const reached = Math.max(...verdicts.map(({ replica }) => replica?.last ?? 0));
    // A replica that has everything, but was too slow to be read, is not stuck.
    const isBehind = own?.state === 'behind' && (own.replica !== undefined || (last ?? 0) < reached);
    const isStuck = this.#isStuck(stream, isBehind, last);
    if (own?.state === 'intact') await this.#finishRebuild(comparison, own);
    if (!own) return undefined;
    const others = verdicts.filter((other) => other !== own);
    const source = others.find(({ state }) => state === 'intact');
    const successor = leader === own.server ? source?.server : undefined;
    // A replica that copies from a damaged leader may never catch up.
    const hopeless = others.filter(({ server, state, damage, replica }) => {
      const isStalled = this.#isStuck(`${stream} ${server}`, state === 'behind' && !!replica, replica?.last);
      return damage !== undefined || isStalled;
    });
    const description = describe(stream, own.damage ? describeDamage(own.damage) : 'it does not catch up');
    const objects = own.damage?.objects ?? [];
    const hasNoSource = hopeless.length === others.length;
    if (stream === streamName(this.#store.cluster)) {
      const { directory } = this.#store;
      const allLackObjects = hasNoSource && others.every(({ damage }) => damage?.objects.length !== 0);
      if (own.state === 'intact') await forgetDamage(directory);
      else if (isLossAccepted(directory)) await releaseHold(directory);
      else if (allLackObjects && (objects.length > 0 || isStuck))
        writeHold(directory, { description, objects, isServerRunning: true });
    }
    if (!own.damage && !isStuck) return isBehind ? successor : undefined;
    if (hasNoSource) {
      const lost = listed('lost on every member', lostEverywhere(comparison));
      const text = [description, 'No member has an intact replica', ...lost, NO_GOOD_COPY].join('. ');
      return void this.#report(stream, text);
    }
    const behind = others.find(({ state }) => state === 'behind');
    // A rebuild takes this server away, so the others must keep the quorum. Members take turns, by name.
    const blocker =
      behind ?? others.find(({ server, damage }) => damage && (!own.damage || server < own.server));
    if (blocker) {
      const name = nameOf(membership, blocker.server);
      this.#report(stream, `${description}. It is rebuilt once member "${name}" has an intact replica`);
    } else {
      this.#found ??= { stream, reached, description, objects, hasAllObjects: objects.length === 0 };
    }
    return successor;
  }

  #isStuck(replica: string, isBehind: boolean, last: number | undefined): boolean {
    const now = this.#store.clock.monotonic();
    const before = this.#behind.get(replica);
    if (!isBehind) this.#behind.delete(replica);
    else if (before && before.last === last) return now - before.sinceMs >= STUCK_MS;
    else this.#behind.set(replica, { last, sinceMs: now });
    return false;
  }

  /** The source may have been damaged too, so the old files are kept unless the new replica has what they should. */
  async #finishRebuild({ stream }: Comparison, { replica }: Comparison['verdicts'][number]): Promise<void> {
    const { directory, cluster } = this.#store;
    const folder = damagedFolder(this.#store, stream);
    if (existsSync(folder) && stream === streamName(cluster)) {
      const expected = await usableCheckpoint(directory, cluster, join(folder, REPLICA_CHECKPOINT));
      const lost = expected && damageOf(compareWithCheckpoint(replica!, expected, expected.revision), 0);
      if (lost) {
        const text = `after the rebuild of stream ${stream}, ${describeDamage(lost)}. The old files are in ${folder}`;
        return this.#report(stream, `WARNING: ${text}`);
      }
    }
    const wasDamaged = this.#logged.delete(stream) || existsSync(folder);
    await rm(folder, { recursive: true, force: true });
    if (wasDamaged) this.#log(`the replica of stream ${stream} is intact again`);
  }

  #report(stream: string, line: string): void {
    if (this.#logged.get(stream) !== line) this.#log(line);
    this.#logged.set(stream, line);
  }
}

const describe = (stream: string, what: string): string =>
  `the replica of stream ${stream} is damaged: ${what}`;
