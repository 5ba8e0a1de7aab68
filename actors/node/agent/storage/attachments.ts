// Tracks which pods on this node use which persistent volumes. To attach, a use is checkpointed, granted by the
// PersistentVolume, staged and published. To detach, it is unpublished, unstaged after the last pod, and released.
// Every step is idempotent, so a restarted agent can repeat the sequence. Each volume runs one step at a time, and a
// step that hangs fails with a timeout.
//
// Stored and sent names: `isOver` marks a use that is unpublished but not yet released, and `isOfPod` an inline volume.
// `lostMachines` lists the lost nodes that still have the volume attached; `takeFrom` force-detaches it from them, and
// `takenFrom` confirms that. `nameFor` returns this node's ID in the CSI driver.

import type { Clock, Trace } from '../../../../messaging/ports.ts';
import { exponential, poll } from '../../../../messaging/retry.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type {
  AttachAnswer,
  Expand,
  ExpandAnswer,
  MeasureAnswer,
} from '../../../../schemas/protocols/volume.ts';
import type { Files } from '../../ports/computer.ts';
import type { NodeVolume, Storage, VolumeUse } from '../../ports/storage.ts';
import { VolumeProblem } from '../../ports/volumes.ts';
import type { AgentClient } from '../api/agent-client.ts';
import type { AgentLimits } from '../limits.ts';
import {
  readVolumeCheckpoints,
  type VolumeCheckpoint,
  type VolumeUseRecord,
  writeVolumeCheckpoint,
} from './checkpoint.ts';
import { StepTimeout, VolumeOperations } from './operations.ts';
import { PodPauses } from './pod-pauses.ts';

type Granted = Extract<AttachAnswer, { granted: true }>;

export interface Attachment {
  readonly pod: { readonly uid: string; readonly namespace: string; readonly name: string };
  readonly volume: NodeVolume;
  /** The path that containers mount, relative to the Volumes port. */
  readonly path: string;
  readonly use: VolumeUse;
}

interface AttachInFlight {
  readonly attachment: Attachment;
  /** Set if the volume hung meanwhile. Otherwise each pod in its queue would wait for a timeout of its own. */
  timeout?: StepTimeout;
}

export interface AttachmentsOptions {
  readonly node: string;
  readonly files: Files;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly limits: AgentLimits;
  readonly signal: AbortSignal;
  readonly driver: Storage;
  readonly client: Pick<AgentClient, 'sendEvent'>;
}

/** How often, and how many times in one attempt, the agent asks whether an external attacher has finished. */
const ATTACHER_POLL_MS = 500;
const ATTACHER_POLLS = 20;

/** Thrown while the PersistentVolume refuses to attach to the pod. */
export class AttachRefused extends VolumeProblem {}

export class Attachments {
  readonly pauses = new PodPauses();
  private readonly options: AttachmentsOptions;
  private readonly volumes = new Map<string, VolumeCheckpoint>();
  private readonly steps: VolumeOperations;
  private readonly attaching = new Map<Promise<void>, AttachInFlight>();

  constructor(options: AttachmentsOptions) {
    this.options = options;
    this.steps = new VolumeOperations(options.clock, options.limits.volumeOperationMs);
  }

  /** The computer's storage driver. */
  get driver(): Storage {
    return this.options.driver;
  }

  /** Loads the previous agent's checkpoints. */
  async open(): Promise<void> {
    const { files, trace } = this.options;
    const { checkpoints: checkpoint, unreadable } = await readVolumeCheckpoints(files);
    for (const name of unreadable) trace.log('warn', 'skipping an unreadable volume file', { name });
    for (const one of checkpoint) {
      this.volumes.set(one.volume.name, one);
      const detached = one.uses.filter(({ isOver }) => isOver).map(({ uid }) => uid);
      for (const uid of new Set(detached)) void this.notifyDetach(one.volume.name, uid);
    }
  }

  /** UIDs of the pods that use, or may use, a volume on this node. */
  get pods(): string[] {
    return [...this.volumes.values()].flatMap(({ uses }) =>
      uses.filter(({ isOver }) => !isOver).map(({ uid }) => uid),
    );
  }

  /** Pods that use the volume. */
  usersOf(name: string): readonly VolumeUseRecord[] {
    return (this.volumes.get(name)?.uses ?? []).filter(({ isOver }) => !isOver);
  }

  /** Calls `work` with the UIDs of the pods that can write to the volume. No other pod gets the volume meanwhile. */
  withWriters<T>(name: string, work: (pods: readonly string[]) => Promise<T>): Promise<T> {
    return this.steps.serialize(name, () => {
      const writers = this.usersOf(name).filter(({ isGranted, isReadOnly }) => isGranted && !isReadOnly);
      return work([...new Set(writers.map(({ uid }) => uid))]);
    });
  }

  /** Measures the volume's usage through one of its mounts. */
  async measure(name: string): Promise<MeasureAnswer> {
    const use = this.usersOf(name).find(({ isGranted }) => isGranted);
    const { volume } = this.volumes.get(name) ?? {};
    const usedBytes = use && volume && (await this.driver.usedBytes(volume, use.path));
    return usedBytes === undefined ? {} : { usedBytes };
  }

  async expand(request: Expand): Promise<ExpandAnswer> {
    const use = this.usersOf(request.name).find(({ isGranted, isReadOnly }) => isGranted && !isReadOnly);
    return this.driver.expand(request, use?.path);
  }

  /** The volume that was granted at this path, for use while the cluster is unreachable. */
  grantedAt(path: string): NodeVolume | undefined {
    return [...this.volumes.values()].find(({ uses }) =>
      uses.some((use) => use.path === path && use.isGranted),
    )?.volume;
  }

  /** Resolves when the volume is published at its path. Errors: VolumeProblem, and the storage driver's errors. */
  async attach(attachment: Attachment): Promise<void> {
    const { path, use } = attachment;
    const { driver } = this.options;
    const own: AttachInFlight = { attachment };
    const done = this.steps.serialize(attachment.volume.name, async () => {
      if (own.timeout) throw own.timeout;
      const volume = await this.acquire(attachment);
      try {
        await this.steps.runStep(volume.name, 'staging', () => driver.stage(volume));
        await this.steps.runStep(volume.name, 'publishing', () => driver.publish(volume, path, use));
      } catch (error) {
        for (const other of this.attaching.values())
          if (error instanceof StepTimeout && other.attachment.volume.name === volume.name)
            other.timeout = error;
        throw error;
      }
    });
    this.attaching.set(done, own);
    await done.finally(() => this.attaching.delete(done));
  }

  /** Detaches all volumes of a pod. */
  async release(uid: string, isSelected: (volume: NodeVolume) => boolean = () => true): Promise<void> {
    // Waits for attach operations in flight, so that their volumes are detached too.
    const inFlight = [...this.attaching]
      .filter(([, one]) => one.attachment.pod.uid === uid)
      .map(([done]) => done);
    await Promise.allSettled(inFlight);
    const podUses = [...this.volumes.values()].flatMap(({ volume, uses }) =>
      uses
        .filter((use) => use.uid === uid && !use.isOver && isSelected(volume))
        .map((use) => ({ volume, use })),
    );
    const outcomes = await Promise.allSettled(podUses.map(({ volume, use }) => this.detach(volume, use)));
    const failed = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failed) throw failed.reason;
  }

  private async detach(volume: NodeVolume, use: VolumeUseRecord): Promise<void> {
    const { driver } = this.options;
    const { name } = volume;
    const detached = { ...use, isOver: true };
    await this.steps.serialize(name, async () => {
      await this.steps.runStep(name, 'unpublishing', () => driver.unpublish(volume, use.path));
      // Ungranted uses do not count: a refusal would leave the volume staged with no user, and a grant stages it again.
      const others = this.usersOf(name).filter(({ path, isGranted }) => isGranted && path !== use.path);
      if (use.isGranted && others.length === 0)
        await this.steps.runStep(name, 'unstaging', () => driver.unstage(volume));
      await this.saveUse(volume, use.path, volume.isOfPod ? undefined : detached);
    });
    // A pod can use the volume at several paths.
    const hasMore = this.usersOf(name).some(({ uid }) => uid === use.uid);
    if (!volume.isOfPod && !hasMore) await this.notifyDetach(name, use.uid);
  }

  /** Checkpoints the use, then requests permission from the PersistentVolume. Returns the volume to stage. */
  private async acquire({ volume, pod, path, use: { isReadOnly } }: Attachment): Promise<NodeVolume> {
    const before = this.usersOf(volume.name).find((use) => use.path === path);
    const use = { ...pod, path, isReadOnly, isGranted: before?.isGranted ?? false, isOver: false };
    const { publishContext: known } = this.volumes.get(volume.name)?.volume ?? {};
    const resumed = known ? { ...volume, publishContext: known } : volume;
    if (!before) await this.saveUse(resumed, path, use);
    const answer = volume.isOfPod ? ({ granted: true } as const) : await this.awaitAttach(volume, use);
    if (!answer.granted) {
      // A use that was granted earlier is mounted, and is removed with the pod.
      if (!use.isGranted) await this.saveUse(resumed, path, undefined);
      throw new AttachRefused(answer.reason);
    }
    const { pending, publishContext }: Granted = answer;
    if (pending !== undefined) throw new AttachRefused(pending);
    const attached = publishContext ? { ...volume, publishContext } : resumed;
    if (!use.isGranted) await this.saveUse(attached, path, { ...use, isGranted: true });
    return attached;
  }

  /** Waits for an external attacher, but not so long that the pod's Events hide the delay. */
  private async awaitAttach(volume: NodeVolume, use: VolumeUseRecord): Promise<AttachAnswer> {
    const { clock, signal } = this.options;
    for (let polls = 1; ; polls += 1) {
      const answer = await this.requestAttach(volume, use);
      const isPending = answer.granted && answer.pending !== undefined;
      if (!isPending || polls === ATTACHER_POLLS || signal.aborted) return answer;
      await clock.sleep(ATTACHER_POLL_MS, signal);
    }
  }

  /** An earlier grant stays valid while the cluster is unreachable. */
  private async requestAttach(
    volume: NodeVolume,
    { uid, namespace, name, isReadOnly, isGranted }: VolumeUseRecord,
  ): Promise<AttachAnswer> {
    const { node, client, driver } = this.options;
    const own = driver.nameFor(volume);
    const attacher = driver.needsAttacher?.(volume) ? { needsAttacher: true } : own && { machine: own };
    const attachRequest = {
      type: 'volume.attach',
      node,
      pod: { uid, namespace, name },
      isReadOnly,
      ...attacher,
    };
    let answer: AttachAnswer;
    try {
      answer = (await client.sendEvent(idOf(volume.name), attachRequest)) as AttachAnswer;
    } catch (error) {
      if (isGranted && hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return { granted: true };
      throw error;
    }
    const takenFrom = (answer.granted && answer.lostMachines) || [];
    if (takenFrom.length === 0) return answer;
    const take = () => driver.takeFrom(takenFrom, volume);
    await this.steps.runStep(volume.name, 'force-detaching', take);
    await client.sendEvent(idOf(volume.name), { ...attachRequest, takenFrom });
    return answer;
  }

  /**
   * Notifies the PersistentVolume of the detach. Resolves after the first attempt; retries continue in the background.
   */
  private async notifyDetach(name: string, uid: string): Promise<void> {
    if (!(await this.sendDetach(name, uid))) void this.retryDetach(name, uid);
  }

  private async retryDetach(name: string, uid: string): Promise<void> {
    const { clock, limits, signal } = this.options;
    const delayMs = exponential(limits.retryInitialMs, limits.retryMaxMs);
    await poll({ clock, delayMs, waitsFirst: true }, signal, () => this.sendDetach(name, uid));
  }

  private async sendDetach(name: string, uid: string): Promise<boolean> {
    const { node, client, trace } = this.options;
    try {
      await client.sendEvent(idOf(name), { type: 'volume.detach', node, uid }).catch((error: unknown) => {
        if (!hasCode(error, 'NOT_FOUND')) throw error;
      });
      await this.steps.serialize(name, async () => {
        const { volume, uses = [] } = this.volumes.get(name) ?? {};
        if (volume) await this.store({ volume, uses: uses.filter((use) => use.uid !== uid || !use.isOver) });
      });
      return true;
    } catch (error) {
      trace.log('debug', 'failed to release a volume', { volume: name, error: String(error) });
      return false;
    }
  }

  /** Replaces the use at `path`. */
  private async saveUse(volume: NodeVolume, path: string, use: VolumeUseRecord | undefined): Promise<void> {
    const others = (this.volumes.get(volume.name)?.uses ?? []).filter((one) => one.path !== path);
    await this.store({ volume, uses: use ? [...others, use] : others });
  }

  private async store(checkpoint: VolumeCheckpoint): Promise<void> {
    await writeVolumeCheckpoint(this.options.files, checkpoint);
    if (checkpoint.uses.length === 0) this.volumes.delete(checkpoint.volume.name);
    else this.volumes.set(checkpoint.volume.name, checkpoint);
  }
}

const idOf = (name: string) => ({ plural: 'persistentvolumes', namespace: '', name });
