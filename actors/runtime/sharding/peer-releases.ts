// The rule for mixed releases of Troupe: a release runs beside the one before it.
//
// Each heartbeat names its sender's release. From them, a host knows one number, the oldest release that runs.
// Whatever that release cannot read or do, such as a new stored format, waits until the number has risen.
//
// Of this host and a process that is too old, the one that starts later is refused:
// - If the old process holds a shard, this host does not start.
// - Otherwise this host does not count it as a member, so it gets no shard, and tells it to stop.

import { encode } from '../../../messaging/envelope.ts';
import { fromToken } from '../../../messaging/identity.ts';
import type { World } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { OLDEST_PEER, olderProcessText, RELEASE } from '../../../schemas/version.ts';
import type { RuntimeLimits } from '../limits.ts';
import { type HostHeartbeat, heartbeatIn, refusalOf, releaseOf } from './heartbeat.ts';
import type { HostMembership } from './host-membership.ts';
import type { Leases } from './leases.ts';
import { subjectsFor } from './shard-groups.ts';
import { isHostResponding } from './unique-name.ts';

const POLL_MS = 100;
/** The most replicas that one kind can add to the table of a cluster's host. */
const MAX_REPLICAS = 256;
/** A refused process that starts again and again is logged once in this time. */
const LOG_MS = 60_000;

/** The oldest release that runs. */
export interface OldestRelease {
  /** 6 for 0.6.x. */
  readonly release: number;
  /** A process that runs it, such as `host "h1"`. */
  readonly process: string;
}

export interface PeerReleasesOptions {
  readonly world: World;
  readonly cluster: string;
  readonly host: string;
  readonly shardGroup: string | undefined;
  readonly limits: RuntimeLimits;
  readonly hosts: HostMembership;
  readonly leases: Leases;
}

export class PeerReleases {
  /** For the host of a user's kind, which does not receive the heartbeats of the cluster's hosts. */
  ofCluster: (() => OldestRelease | undefined) | undefined;
  private readonly options: PeerReleasesOptions;
  /** By plural and name, the replicas of an earlier release that {@link followReplicas} has heard. */
  private readonly replicas = new Map<string, Map<string, { release: number; heardAt: number }>>();
  private readonly own: OldestRelease;
  private hasStarted = false;
  private logged = { process: '', at: 0 };

  constructor(options: PeerReleasesOptions) {
    this.options = options;
    this.own = { release: RELEASE, process: processName(options.host, options.shardGroup) };
  }

  /**
   * Among the hosts, and the replicas of the kind `plural`: by default of all kinds, and with '' of none. Undefined
   * just after a start, until every holder of a lease has been heard.
   */
  oldest(plural?: string): OldestRelease | undefined {
    const { hosts, leases, shardGroup, world, limits } = this.options;
    let oldest = this.own;
    const consider = (release: number, name: string, group: string | undefined) => {
      if (release < oldest.release) oldest = { release, process: processName(name, group) };
    };
    for (const beat of hosts.runningPeers()) consider(releaseOf(beat), beat.host, shardGroup);
    for (const [kind, replicas] of this.replicas)
      for (const [name, { release, heardAt }] of replicas)
        if (world.clock.monotonic() - heardAt >= limits.leaseMs) replicas.delete(name);
        else if (kind === (plural ?? kind)) consider(release, name, kind);
    const ofCluster = this.ofCluster?.();
    if (ofCluster && ofCluster.release < oldest.release) oldest = ofCluster;
    if (oldest.release <= OLDEST_PEER) return oldest;
    return hosts.hasHeard(leases.byShard.values()) && (ofCluster || !this.ofCluster) ? oldest : undefined;
  }

  /** True if every running process is known to have that release or a newer one. */
  allRun(release: number, plural?: string): boolean {
    return (this.oldest(plural)?.release ?? 0) >= release;
  }

  /** Call it once the leases are loaded. Errors: `SETUP` if a process that is too old holds one. */
  checkHolders(): Promise<void> | undefined {
    const holders = this.options.leases.undatedHolders;
    this.hasStarted = holders.length === 0;
    if (this.hasStarted) return undefined;
    const checks = holders.map(({ host, shardGroup }) => this.checkHolder(host, shardGroup));
    return Promise.all(checks).then(() => {
      this.hasStarted = true;
    });
  }

  /** A lease outlives its holder, and a newer process may have taken the name, so only a heartbeat is proof. */
  private async checkHolder(host: string, shardGroup: string | undefined): Promise<void> {
    const { world, cluster, limits } = this.options;
    const { bus, clock } = world;
    const subjects = subjectsFor(cluster, shardGroup);
    let beat: HostHeartbeat | undefined;
    const listener = bus.subscribe(subjects.hostBeat(host), (message) => {
      beat ??= heartbeatIn(message, subjects);
    });
    const isDecided = async () =>
      beat !== undefined || !(await isHostResponding(host, { bus, subjects, withinMs: limits.heartbeatMs }));
    await poll({ clock, delayMs: POLL_MS, withinMs: limits.leaseMs }, undefined, isDecided).finally(() =>
      listener.unsubscribe(),
    );
    if (!beat || beat.state === 'gone' || releaseOf(beat) >= OLDEST_PEER) return;
    // The old process takes back the shards that it has begun to hand over.
    this.options.hosts.stop();
    throw new TroupeError('SETUP', olderProcessText(processName(host, shardGroup)));
  }

  /** False if the sender is too old. It is then told to stop, unless this host is still starting. */
  admits(beat: HostHeartbeat, subjects: Subjects, shardGroup = this.options.shardGroup): boolean {
    if (releaseOf(beat) >= OLDEST_PEER) return true;
    if (!this.hasStarted || beat.state === 'gone') return false;
    const { bus, clock, trace } = this.options.world;
    // Every release stops when a newer process has its name.
    const since = Number.MAX_SAFE_INTEGER;
    // From 0.6 on, a process ignores `isRefusal`. It admits the release before its own, which newer processes do not.
    const mark = beat.troupe === undefined ? { isRefusal: true } : { troupe: beat.troupe - 1, holds: [] };
    const refusal = { ...beat, incarnation: refusalOf(releaseOf(beat)), since, state: 'serving', ...mark };
    bus.publish(subjects.hostBeat(beat.host), encode(refusal));
    const process = processName(beat.host, shardGroup);
    if (process !== this.logged.process || clock.monotonic() - this.logged.at >= LOG_MS) {
      this.logged = { process, at: clock.monotonic() };
      trace.log('error', `refused: ${olderProcessText(process)}`, { host: beat.host });
    }
    return false;
  }

  /** For a cluster's host: applies the rule to the services that host kinds. */
  followReplicas(until: AbortSignal): void {
    const { world, cluster } = this.options;
    const listener = world.bus.subscribe(subjectsFor(cluster, '*').hostBeats, (message) => {
      const plural = message.subject.split('.').at(-2)!;
      const subjects = subjectsFor(cluster, plural);
      const beat = heartbeatIn(message, subjects);
      if (!beat || !this.admits(beat, subjects, plural)) return;
      const release = releaseOf(beat);
      if (release >= RELEASE || beat.state === 'gone')
        return void this.replicas.get(plural)?.delete(beat.host);
      const replicas = this.replicas.get(plural) ?? new Map();
      replicas.delete(beat.host);
      replicas.set(beat.host, { release, heardAt: world.clock.monotonic() });
      if (replicas.size > MAX_REPLICAS) replicas.delete(replicas.keys().next().value!);
      this.replicas.set(plural, replicas);
    });
    until.addEventListener('abort', () => listener.unsubscribe());
  }
}

function processName(host: string, shardGroup: string | undefined): string {
  return shardGroup ? `replica "${host}" of ${fromToken(shardGroup)}` : `host or replica "${host}"`;
}
