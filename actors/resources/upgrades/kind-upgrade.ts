// Upgrades all actors of a user's kind after a deploy, and reports the progress in the kind's definition.
//
// While releases are mixed, each replica upgrades the actors of its own shards, and nothing is final: a shard can
// return to the former release. Once a single release runs, one of its replicas claims the upgrade. It reads the kind
// once, and asks the owner of each actor that cannot wait for its next message. No other release writes meanwhile, so
// every stored object is then as this release shows it, and lists stop waiting (api/upgraded-reads.ts).
//
// A replica stores the former record version until it has heard all others. If the pass began before that, a second
// one stores the records in the newest version. The replica keeps checking the actors that it had to skip.

import { backgroundOf } from '../../../messaging/background-clock.ts';
import { isStoreFull } from '../../../messaging/buckets.ts';
import { asTroupeError, encode } from '../../../messaging/envelope.ts';
import { type ActorId, fromToken, keyOf } from '../../../messaging/identity.ts';
import { inParallel } from '../../../messaging/parallel.ts';
import type { Subscription } from '../../../messaging/ports.ts';
import { updateWithRetry } from '../../../messaging/retry.ts';
import { SERVICE_GROUP } from '../../../messaging/service.ts';
import { backOff } from '../../../schemas/back-off.ts';
import { definitionKind } from '../../../schemas/custom/definition.ts';
import { releasesOf } from '../../../schemas/custom/releases.ts';
import {
  isCurrent,
  isReadable,
  pendingUpgrade,
  UPGRADE_PROGRESS,
  type UpgradeProgress,
  upgradeProgressOf,
  upgradeText,
} from '../../../schemas/custom/upgrade.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import {
  type ActorRecord,
  newestVersion,
  type Release,
  type Runtime,
  recordIn,
  versionOf,
} from '../../runtime/index.ts';
import { askToUpgrade, definitionId, storedDefinition } from './actor-upgrade.ts';

const CHECK_MS = 1_000;
const REPORT_MS = 2_000;
/** A release that started later may still be starting, so the former one waits this long before it upgrades. */
const SUCCESSOR_MS = 15_000;
/** How long lists wait for the actors whose upgrade fails for a reason that may pass. */
const PATIENCE_MS = 10_000;
const FIRST_RETRY_MS = 250;
const MAX_RETRY_MS = 30_000;
const PARALLEL = 64;
const MAX_REMEMBERED = 1_024;
const MAX_REPORTED = 16;

/** The other replicas of the kind. Undefined while the holder of a lease has not been heard. */
type Peers = () => readonly { readonly host: string; readonly release?: string }[] | undefined;

/** Another replica or release has taken the upgrade over. */
class Superseded extends Error {}

export class KindUpgrade {
  private readonly host: Runtime;
  private readonly plural: string;
  private readonly peers: Peers;
  private pause = new AbortController();
  private isRunning = false;
  private requests: Subscription | undefined;
  /** The last sign of another release: its start, or a heartbeat. */
  private other = { serial: 0, seenAt: 0 };
  /** Progress that the cluster has refused to store, as a full store does. */
  private unstored: { readonly progress: UpgradeProgress; readonly at: number } | undefined;
  /** By `namespace/name`, the first of the skipped actors. True if the reason may pass without an operator. */
  private skipped = new Map<string, boolean>();
  /** The skipped actors beyond those, which only another pass finds. */
  private forgotten = { count: 0, mayPass: false };
  private retries = { count: 0, at: 0 };

  constructor(host: Runtime, peers: Peers) {
    this.host = host;
    this.plural = host.shardGroup!;
    this.peers = peers;
    host.ownership.idleUpgrades.isLeftToKindPass = () =>
      this.progress !== undefined && this.releases() !== 'mixed';
  }

  /** Undefined if the kind has had only one release. */
  get progress(): UpgradeProgress | undefined {
    const { definition, unstored } = this;
    return unstored && isCurrent(unstored.progress, definition)
      ? unstored.progress
      : upgradeProgressOf(definition);
  }

  /** Call it before the host acquires shards. Afterwards, the view shows that this release has started. */
  async prepare(): Promise<void> {
    const { checked } = releasesOf(this.definition);
    if (checked && checked.digest !== this.release.digest()) await this.host.view.freshness.confirm();
    if (this.progress) this.answerHosts();
    this.readAgreedVersion();
    // A release that has stopped for a while can find the actors returned to the former one.
    if (this.progress && isReadable(this.progress) && !this.isOwn(this.progress))
      await this.report(pendingUpgrade(this.definition), () => true);
  }

  /** Runs until the host stops. It costs nothing while the kind has had only one release. */
  start(): void {
    const { view, stopped } = this.host;
    const check = () => {
      this.readAgreedVersion();
      if (this.isRunning) this.pause.abort();
      else if (this.progress) void this.run();
    };
    stopped.addEventListener('abort', view.onChange(check, [definitionKind.plural]));
    stopped.addEventListener('abort', () => this.pause.abort());
    check();
  }

  /** Without it, a replica would create actors in the first version for some seconds after each start. */
  private readAgreedVersion(): void {
    const { host, progress } = this;
    host.agreedVersion = progress && this.isOwn(progress) ? progress.version : 1;
  }

  private get definition(): KubeObject | undefined {
    return storedDefinition(this.host.view, this.plural);
  }

  private get release(): Release {
    return this.host.catalog.behavior(this.plural)!.release!;
  }

  /** The record version in which the upgrade ends. */
  private get targetVersion(): number {
    const { codec = {} } = this.host.catalog.behavior(this.plural)!;
    return codec.heldVersion?.() ?? newestVersion(codec);
  }

  private get mayRewrite(): boolean {
    return this.host.newestCommonVersion(this.plural) >= this.targetVersion;
  }

  private isOwn({ release }: UpgradeProgress): boolean {
    return release === this.release.digest();
  }

  private releases(): 'single' | 'mixed' | 'unknown' {
    const { definition } = this;
    const { started } = releasesOf(definition);
    const latest = pendingUpgrade(definition);
    const digest = this.release.digest();
    const running = this.peers();
    const isAlike = (id: string | undefined) =>
      id === this.host.releases.own || started.some((one) => one.id === id && one.digest === digest);
    const isMixed = running?.some(({ release }) => !isAlike(release));
    const nowMs = this.host.world.clock.monotonic();
    if (isMixed || latest.serial !== this.other.serial) this.other = { serial: latest.serial, seenAt: nowMs };
    if (isMixed || (latest.release !== digest && nowMs - this.other.seenAt < SUCCESSOR_MS)) return 'mixed';
    return running ? 'single' : 'unknown';
  }

  /** A host asks before it lets a list wait, since the stored progress does not show that a replica is at work. */
  private answerHosts(): void {
    const { world, subjects, stopped } = this.host;
    if (this.requests) return;
    this.requests = world.bus.subscribe(
      subjects.upgradeProgress(this.plural),
      (message) => message.respond(encode(this.progressForReaders())),
      { queue: SERVICE_GROUP },
    );
    stopped.addEventListener('abort', () => this.requests?.unsubscribe());
  }

  private progressForReaders(): UpgradeProgress {
    const { progress } = this;
    const pending = pendingUpgrade(this.definition);
    if (this.releases() === 'mixed') return { ...pending, phase: 'MixedReleases' };
    this.pause.abort();
    return progress && this.isOwn(progress) && progress.phase !== 'MixedReleases' ? progress : pending;
  }

  private async run(): Promise<void> {
    const { world, stopped } = this.host;
    this.isRunning = true;
    this.answerHosts();
    // Not retry(): it runs until the host stops, and each step resets the back-off.
    for (let failures = 0; !stopped.aborted; ) {
      if (this.pause.signal.aborted) this.pause = new AbortController();
      try {
        await this.step();
        failures = 0;
      } catch (error) {
        if (stopped.aborted) return;
        if (!(error instanceof Superseded))
          world.trace.log('warn', 'failed to upgrade idle actors', this.fields(String(error)));
        await world.clock.sleep(backOff(failures++, FIRST_RETRY_MS, MAX_RETRY_MS), stopped);
      }
      if (failures === 0) await backgroundOf(world.clock).sleep(CHECK_MS, this.pause.signal);
    }
  }

  private async step(): Promise<void> {
    const { host, progress, unstored } = this;
    const releases = this.releases();
    if (!progress || releases === 'unknown') return;
    const isUnchanged = (now: UpgradeProgress) => JSON.stringify(now) === JSON.stringify(progress);
    if (releases === 'mixed') {
      host.ownership.idleUpgrades.continueWithShards();
      if (progress.phase !== 'MixedReleases')
        await this.report({ ...pendingUpgrade(this.definition), phase: 'MixedReleases' }, isUnchanged);
      return;
    }
    if (unstored?.progress === progress && host.world.clock.monotonic() - unstored.at >= MAX_RETRY_MS)
      await this.report(progress, isUnchanged);
    const isDone = this.isOwn(progress) && isReadable(progress);
    if (isDone) host.ownership.idleUpgrades.forgetShards();
    if (this.isOwn(progress) && this.peers()?.some(({ host: name }) => name === progress.by)) return;
    const isAtTarget = progress.phase === 'Complete' && progress.version === this.targetVersion;
    if (!isDone) await this.upgradeAll('Upgrading', isUnchanged);
    else if (!isAtTarget && this.mayRewrite) await this.upgradeAll('Rewriting', isUnchanged);
    else if (progress.skipped > 0) await this.checkSkipped(progress, isUnchanged);
  }

  private async upgradeAll(
    phase: 'Upgrading' | 'Rewriting',
    mayClaim: (now: UpgradeProgress) => boolean,
  ): Promise<void> {
    const { host, plural, release } = this;
    const { clock, trace } = host.world;
    const version = this.mayRewrite ? this.targetVersion : 1;
    const { skipped, skippedNames } = phase === 'Rewriting' ? this.progress! : pendingUpgrade(undefined);
    const claim = { phase, release: release.digest(), by: host.name, version, skipped, skippedNames };
    const progress = { ...pendingUpgrade(this.definition), ...claim };
    const isMine = (now: UpgradeProgress) => now.by === host.name && now.phase === phase && this.isOwn(now);
    let reportedAt = clock.monotonic();
    const reportIfDue = async () => {
      if (clock.monotonic() - reportedAt < REPORT_MS) return;
      reportedAt = clock.monotonic();
      if (this.releases() === 'mixed') throw new Superseded();
      await this.report({ ...progress }, isMine);
    };
    await this.report({ ...progress }, mayClaim);
    if (phase === 'Upgrading') trace.log('info', 'upgrading the actors of a kind', this.fields());
    this.skipped = new Map();
    this.forgotten = { count: 0, mayPass: false };
    await host.ownership.idleUpgrades.readKind(plural, release, {
      version,
      onRead: () => {
        progress.checked += 1;
        return reportIfDue();
      },
      upgrade: async (id, record) => {
        const isUpgraded = await this.upgrade(id, record);
        if (isUpgraded) progress.upgraded += 1;
        return isUpgraded;
      },
    });
    const until = clock.monotonic() + PATIENCE_MS;
    // Not retry(): each round takes the actors that are left, and those of the last are skipped without an error.
    for (let round = 0; this.hasPassingFailure && clock.monotonic() < until; round += 1) {
      await clock.sleep(backOff(round, FIRST_RETRY_MS, CHECK_MS), host.stopped);
      host.stopped.throwIfAborted();
      progress.upgraded += await this.retrySkipped(version);
      await reportIfDue();
    }
    if (this.releases() === 'mixed') throw new Superseded();
    const isLast = version === this.targetVersion;
    const ended = { ...progress, ...this.skippedFields, phase: isLast ? 'Complete' : 'Rewriting' } as const;
    await this.report(ended, isMine);
    this.retries = { count: 0, at: clock.monotonic() };
    if (isLast)
      trace.log(
        ended.skipped > 0 ? 'warn' : 'info',
        'the upgrade has ended',
        this.fields(upgradeText(ended)),
      );
  }

  private async checkSkipped(
    progress: UpgradeProgress,
    mayClaim: (now: UpgradeProgress) => boolean,
  ): Promise<void> {
    const { name, world } = this.host;
    const { count, at } = this.retries;
    if (world.clock.monotonic() - at < backOff(count, CHECK_MS, MAX_RETRY_MS)) return;
    if (progress.by !== name || this.skipped.size === 0) {
      this.skipped = new Map(progress.skippedNames.map((one) => [one, false]));
      this.forgotten = { count: progress.skipped - this.skipped.size, mayPass: false };
    }
    const hasResolved = (await this.retrySkipped(progress.version)) > 0;
    this.retries = { count: count + 1, at: world.clock.monotonic() };
    const { forgotten } = this;
    if (forgotten.count > 0 && (this.skipped.size === 0 || (forgotten.mayPass && !this.hasPassingFailure)))
      await this.upgradeAll('Rewriting', mayClaim);
    else if (hasResolved || progress.by !== name)
      await this.report({ ...progress, ...this.skippedFields, by: name }, mayClaim);
  }

  private get hasPassingFailure(): boolean {
    return [...this.skipped.values()].includes(true);
  }

  private get skippedFields(): Pick<UpgradeProgress, 'skipped' | 'skippedNames'> {
    const skippedNames = [...this.skipped.keys()].slice(0, MAX_REPORTED);
    return { skipped: this.skipped.size + this.forgotten.count, skippedNames };
  }

  /** Resolves to the number of actors that are no longer skipped. */
  private async retrySkipped(version: number): Promise<number> {
    const { host, plural, release, skipped } = this;
    const { size } = skipped;
    await inParallel([...skipped.keys()], PARALLEL, async (path) => {
      const at = path.indexOf('/');
      const id = { plural, namespace: path.slice(0, Math.max(0, at)), name: path.slice(at + 1) };
      const entry = await host.bucket.get(keyOf(id)).catch(() => null);
      if (entry === null) return;
      const record = entry && recordIn(entry);
      const needsWork = record && (release.isOutdated(record) || versionOf(record) < version);
      // Its owner has tried, and has stored the reason.
      const isStuck = record?.actor.stuck?.some(({ source }) => source.type === 'record');
      if (needsWork && isStuck) skipped.set(path, false);
      else if (!needsWork || (await this.upgrade(id, record))) skipped.delete(path);
    });
    return size - skipped.size;
  }

  /** Resolves to false if the actor is skipped. */
  private async upgrade(id: ActorId, record: ActorRecord): Promise<boolean> {
    const { codec = {} } = this.host.catalog.behavior(this.plural)!;
    if (record.actor.isPaused || versionOf(record) > newestVersion(codec)) return this.skip(id, false);
    try {
      await askToUpgrade(this.host, id, { mustStore: !this.release.isOutdated(record) });
      return true;
    } catch (error) {
      return hasCode(error, 'NOT_FOUND') || this.skip(id, asTroupeError(error).retry);
    }
  }

  private skip({ namespace, name }: ActorId, mayPass: boolean): false {
    const { skipped, forgotten } = this;
    const path = `${namespace}/${name}`;
    if (skipped.has(path) || skipped.size < MAX_REMEMBERED) skipped.set(path, mayPass);
    else this.forgotten = { count: forgotten.count + 1, mayPass: forgotten.mayPass || mayPass };
    return false;
  }

  /** Replaces the stored progress if `mayReplace` accepts that. Throws `Superseded` otherwise. */
  private report(progress: UpgradeProgress, mayReplace: (now: UpgradeProgress) => boolean): Promise<void> {
    const { router, view, world } = this.host;
    const id = definitionId(this.plural);
    return updateWithRetry({ maxAttempts: 5, conflicts: ['CONFLICT'] }, async (attempt) => {
      if (attempt > 0) await view.freshness.confirm();
      const entry = view.get(keyOf(id));
      if (!entry || !this.progress || !mayReplace(this.progress)) throw new Superseded();
      const annotations = { [UPGRADE_PROGRESS]: JSON.stringify(progress) };
      const body = { metadata: { resourceVersion: String(entry.objectRevision), annotations } };
      try {
        const { value } = await router.ask(id, { type: 'object.patch', body }, { from: 'host' });
        await view.reach(Number((value as KubeObject).metadata.resourceVersion));
        this.unstored = undefined;
      } catch (error) {
        if (!(error instanceof TroupeError)) throw error;
        if (!isStoreFull(error) && (error.retry || hasCode(error, 'CONFLICT', 'TIMEOUT'))) throw error;
        if (!this.unstored)
          world.trace.log('warn', 'cannot store the progress of an upgrade', this.fields(error.message));
        this.unstored = { progress, at: world.clock.monotonic() };
      }
    });
  }

  private fields(message?: string): Record<string, unknown> {
    return { kind: fromToken(this.plural), release: this.host.releases.own, ...(message && { message }) };
  }
}
