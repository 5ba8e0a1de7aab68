// Manages the volumes of one pod: sets them up before the sandbox, provides each container's mounts, keeps ConfigMap
// and Secret files up to date, monitors size limits, and tears everything down. Volumes survive an agent restart, and
// every operation is idempotent.

import { exponential, poll, retryUntilAborted } from '../../../../messaging/retry.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type { Container } from '../../../../schemas/pod/container.ts';
import type { Pod } from '../../../../schemas/pod/kind.ts';
import type { Volume } from '../../../../schemas/pod/volume.ts';
import { isAutomounted } from '../../../access/service-account/automount.ts';
import type { Mount } from '../../ports/runtime.ts';
import { VolumeProblem } from '../../ports/volumes.ts';
import { downwardContextOf } from '../pod/downward.ts';
import { AttachRefused } from '../storage/attachments.ts';
import { claimPath } from '../storage/claims.ts';
import { PodAttachments } from '../storage/pod-attachments.ts';
import { hostsText } from './hosts.ts';
import { memorySizeBytes } from './memory-size.ts';
import { nestedMountPoints, volumeMounts } from './mounts.ts';
import { PodNatsIdentity } from './nats-identity.ts';
import type { PodVolumesOptions } from './options.ts';
import { payloadOf } from './payload.ts';
import { type VolumeUsage, watchSizes } from './size-watch.ts';
import { VolumeSourceWatcher } from './source-watcher.ts';
import {
  isAttached,
  isProjectedVolume,
  kubeletFolderOf,
  memoryFolder,
  mountedVolumes,
  podFolder,
  unsupportedVolumeField,
  volumeFolderOf,
  volumeReferences,
} from './sources.ts';
import { mountTerminationLog } from './termination.ts';
import { PodTokens, withSimulatedRootCa } from './tokens.ts';

const DIRECTORY_MODE = 0o777;
/** kubelet keeps the default mode of a tmpfs, which has the sticky bit. */
const MEMORY_MODE = 0o1777;
const HOSTS = '/etc/hosts';
const HOSTS_MODE = 0o644;
/** Immediate setup attempts if referenced objects change during setup. */
const MAX_ATTEMPTS = 3;
const RETRY_DELAY = exponential(500, 60_000);

/** The container run to provide mounts for. */
export interface MountRequest {
  readonly container: Container;
  readonly attempt: number;
  readonly env: ReadonlyMap<string, string>;
  readonly ips: readonly string[];
}

export class PodVolumes {
  /** An adopted pod can restart while no host is reachable, and gets a new token later. */
  isAdopted = false;
  readonly natsIdentity: PodNatsIdentity;
  private readonly options: PodVolumesOptions;
  private readonly sourceWatcher: VolumeSourceWatcher;
  private readonly tokens: PodTokens;
  private readonly attachments: PodAttachments;
  private isPrepared = false;
  private preparing: Promise<void> | undefined;
  private isWatching = false;
  /** A referenced object changed during setup. */
  private hasChanges = false;
  private isStopped = false;

  constructor(options: PodVolumesOptions) {
    this.options = options;
    this.sourceWatcher = new VolumeSourceWatcher(options.node.references, options.lastKnown, () =>
      this.onSourceChange(),
    );
    this.natsIdentity = new PodNatsIdentity(options);
    this.attachments = new PodAttachments(options);
    this.tokens = new PodTokens(options, () => this.onSourceChange());
  }

  /**
   * Sets up all volumes that are not ready. Concurrent calls share one attempt. If a volume fails, records an Event
   * with the reason and rejects.
   */
  prepare(): Promise<void> {
    if (this.isPrepared) return Promise.resolve();
    this.preparing ??= this.setUpAll().finally(() => {
      this.preparing = undefined;
    });
    return this.preparing;
  }

  /** Sets up the volumes again before the next container starts. */
  invalidate(): void {
    this.isPrepared = false;
  }

  /** Resumes the volumes that a previous agent set up, retrying with back-off. */
  async resume(): Promise<void> {
    const { node, signal } = this.options;
    this.natsIdentity.resume();
    const prepare = () => (this.isStopped ? undefined : this.prepare());
    await retryUntilAborted({ clock: node.clock, delayMs: RETRY_DELAY }, signal(), prepare);
  }

  /** Throws a `ConfigProblem` if a volume cannot be mounted. */
  async mountsOf(request: MountRequest): Promise<Mount[]> {
    const { node } = this.options;
    // A volume may have been unmounted since the last container started.
    for (const volume of mountedVolumes(this.pod).filter(isAttached)) {
      if (!(await node.storage.driver.isPublished(claimPath(this.uid, volume)))) this.invalidate();
    }
    await this.prepare();
    const { container, attempt, env } = request;
    const mounts = await volumeMounts(node.volumes, { pod: this.pod, container, env });
    const run = { uid: this.uid, container: container.name, attempt };
    mounts.push(await mountTerminationLog(node.volumes, container, run));
    mounts.push(...this.natsIdentity.mountsBeside(mounts));
    const isCovered = mounts.some(({ containerPath }) => containerPath === HOSTS);
    return isCovered ? mounts : [...mounts, await this.hosts(request)];
  }

  /** The usage of each disk-backed emptyDir. */
  async usage(): Promise<VolumeUsage[]> {
    const onDisk = mountedVolumes(this.pod).filter(
      ({ emptyDir }) => emptyDir && emptyDir.medium !== 'Memory',
    );
    return Promise.all(
      onDisk.map(async (volume) => ({
        name: volume.name,
        usedBytes: await this.options.node.volumes.usageBytes(volumeFolderOf(this.uid, volume)),
      })),
    );
  }

  /** Removes the volumes of a terminated pod, but keeps its termination messages. */
  async release(): Promise<void> {
    this.stop();
    const { volumes } = this.options.node;
    const { lastKnown } = this.options;
    if (this.isAdopted || lastKnown.isUsed) await lastKnown.remove();
    await volumes.remove(`${podFolder(this.uid)}/parts`);
    await this.detach();
    await volumes.remove(`${podFolder(this.uid)}/volumes`);
    await volumes.remove(memoryFolder(this.uid));
  }

  /** Unmounts the persistent volumes of a pod whose containers have stopped. Its own volumes stay. */
  async detachClaims(): Promise<void> {
    const { volumes, storage } = this.options.node;
    this.stop();
    await volumes.remove(`${podFolder(this.uid)}/parts`);
    await storage.release(this.uid, ({ isOfPod }) => !isOfPod);
  }

  private async detach(): Promise<void> {
    const { node, recordEvent } = this.options;
    try {
      await node.storage.release(this.uid);
    } catch (error) {
      recordEvent('Warning', 'FailedUnmount', `UnmountVolume.TearDown failed: ${(error as Error).message}`);
      throw error;
    }
  }

  async remove(): Promise<void> {
    await this.release();
    await this.options.node.volumes.remove(podFolder(this.uid));
  }

  /** Stops watching and leaves the volumes in place. */
  stopWatching(): void {
    this.natsIdentity.stop({ leavesPod: true });
    this.stop();
  }

  private async setUpAll(): Promise<void> {
    const volumes = mountedVolumes(this.pod);
    // Watches before reading, so that no change is missed.
    this.sourceWatcher.watch(volumes.flatMap((volume) => volumeReferences(this.pod, volume)));
    // Not retry(): a pod that is already prepared makes no attempt, and only a changed source causes another.
    for (let attempt = 1; !this.isPrepared; attempt += 1) {
      this.hasChanges = false;
      const outcomes = await Promise.allSettled(volumes.map((volume) => this.setUp(volume)));
      const failed = outcomes.find((outcome) => outcome.status === 'rejected');
      if (!failed) this.isPrepared = true;
      else if (!this.hasChanges || attempt === MAX_ATTEMPTS) throw failed.reason;
    }
    // An object may have changed after it was read, while another volume was still being set up.
    if (this.hasChanges) void this.refresh();
    this.watchLimits();
  }

  private stop(): void {
    this.isStopped = true;
    this.sourceWatcher.stop();
    this.options.lastKnown.stop();
    this.tokens.stop();
    this.natsIdentity.stop();
    this.attachments.stop();
  }

  private get pod(): Pod {
    return this.options.pod();
  }

  private get uid(): string {
    return this.pod.metadata.uid!;
  }

  private async setUp(volume: Volume): Promise<void> {
    try {
      await this.create(volume);
    } catch (error) {
      if (this.isAdopted && isAutomounted(volume) && hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) {
        this.hasChanges = true;
        return;
      }
      const detail = error instanceof Error ? error.message : String(error);
      const isRefused = error instanceof AttachRefused;
      const operation = isRefused ? 'AttachVolume.Attach' : 'MountVolume.SetUp';
      const message = `${operation} failed for volume "${volume.name}" : ${detail}`;
      this.options.recordEvent('Warning', isRefused ? 'FailedAttachVolume' : 'FailedMount', message);
      throw new VolumeProblem(message, { cause: error });
    }
  }

  private async create(volume: Volume): Promise<void> {
    const { node } = this.options;
    const { emptyDir, hostPath } = volume;
    // The pod's containers fail later with the reason.
    if (unsupportedVolumeField(volume) !== undefined) return;
    if (hostPath) return node.volumes.checkHostPath(hostPath.path, hostPath.type ?? '');
    if (isAttached(volume)) return this.attachments.attach(volume);
    const owner = { mode: DIRECTORY_MODE, group: this.pod.spec?.securityContext?.fsGroup };
    const folder = volumeFolderOf(this.uid, volume);
    if (node.volumes.hostPaths) await node.volumes.hostPaths.link(kubeletFolderOf(this.uid, volume), folder);
    if (emptyDir?.medium === 'Memory') {
      await node.volumes.mountMemory(
        folder,
        { ...owner, mode: MEMORY_MODE },
        memorySizeBytes(this.pod, volume, node.capacity.memoryBytes),
      );
      return;
    }
    await node.volumes.makeDirectory(folder, owner);
    // Saved values count as a change, so `refresh` retries until it has the current ones.
    const onStale = () => {
      this.hasChanges = true;
    };
    if (isProjectedVolume(volume)) await this.publish(volume, onStale);
  }

  private async publish(volume: Volume, onStale?: () => void): Promise<void> {
    const { node } = this.options;
    const [stored, tokens] = await Promise.all([
      this.sourceWatcher.read(volumeReferences(this.pod, volume), onStale),
      this.tokens.read(volume, onStale),
    ]);
    const object = node.requestToken ? stored : withSimulatedRootCa(stored);
    const payload = payloadOf(volume, {
      pod: this.pod,
      downwardContext: downwardContextOf(node, this.pod, []),
      object,
      tokens,
    });
    if (this.isStopped) return;
    await node.volumes.publish(
      volumeFolderOf(this.uid, volume),
      payload,
      this.pod.spec?.securityContext?.fsGroup,
      nestedMountPoints(this.pod, volume),
    );
  }

  private onSourceChange(): void {
    this.hasChanges = true;
    if (this.isPrepared) void this.refresh();
    else this.options.onChange();
  }

  /** Updates projected files from their objects. If an object cannot be read, the files stay unchanged. */
  async refresh(): Promise<void> {
    const { node, signal } = this.options;
    await this.sourceWatcher.coalesce(async () => {
      await poll({ clock: node.clock, delayMs: RETRY_DELAY }, signal(), async () => {
        if (this.isStopped) return true;
        const volumes = mountedVolumes(this.pod).filter(isProjectedVolume);
        const outcomes = await Promise.allSettled(volumes.map((volume) => this.publish(volume)));
        for (const [index, outcome] of outcomes.entries()) {
          if (outcome.status === 'rejected') this.recordRefreshFailure(volumes[index]!, outcome.reason);
        }
        // A missing object needs no retry, because the watch reports when it reappears.
        return outcomes.every((one) => one.status === 'fulfilled' || one.reason instanceof VolumeProblem);
      });
    });
  }

  private recordRefreshFailure({ name }: Volume, reason: unknown): void {
    if (!(reason instanceof VolumeProblem) || this.isStopped) return;
    const message = `MountVolume.SetUp failed for volume "${name}" : ${reason.message}`;
    this.options.recordEvent('Warning', 'FailedMount', message);
  }

  private async hosts({ ips }: MountRequest): Promise<Mount> {
    const { volumes, resolver } = this.options.node;
    const file = `${podFolder(this.uid)}/hosts`;
    const computer = this.pod.spec?.hostNetwork ? await volumes.readMachine(HOSTS) : undefined;
    const { clusterDomain } = resolver;
    const text = hostsText(this.pod, { clusterDomain, ips, computer: new TextDecoder().decode(computer) });
    await volumes.writeFile(file, new TextEncoder().encode(text), HOSTS_MODE);
    return { containerPath: HOSTS, hostPath: volumes.absolute(file) };
  }

  private watchLimits(): void {
    if (this.isWatching) return;
    this.isWatching = true;
    const { node, signal, onExceeded } = this.options;
    const watched = {
      node,
      signal,
      isStopped: () => this.isStopped,
      usage: () => this.usage(),
      onExceeded,
    };
    void watchSizes(this.pod, watched);
  }
}
