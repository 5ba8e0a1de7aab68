// Which pods of this node have which persistent volumes. It takes the steps in order: written down, granted by the
// PersistentVolume, staged, published; and back: unpublished, unstaged with the last pod, given back. Each step may
// be taken again, so that whatever dies in between, the next agent begins anew and comes to the same end. One volume
// takes one step at a time; a step that does not end is said, not waited for.
import { backOff } from '../../../../schemas/back-off.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import type {
  AttachAnswer,
  Expand,
  ExpandAnswer,
  MeasureAnswer,
} from '../../../../schemas/protocols/volume.ts';
import type { MachineVolume, Storage, VolumeUse } from '../../ports/storage.ts';
import { VolumeProblem } from '../../ports/volumes.ts';
import type { Wire } from '../api/wire.ts';
import type { NodeScope } from '../scope.ts';
import { type KeptUse, type KeptVolume, readKeptVolumes, writeKeptVolume } from './kept.ts';
import { Steps } from './steps.ts';

export interface Attachment {
  readonly pod: { readonly uid: string; readonly namespace: string; readonly name: string };
  readonly volume: MachineVolume;
  /** Where containers find it, as the Volumes port counts. */
  readonly path: string;
  readonly use: VolumeUse;
}

export type AttachmentsOptions = Pick<
  NodeScope,
  'node' | 'files' | 'clock' | 'trace' | 'limits' | 'signal'
> & {
  readonly machine: Storage;
  readonly wire: Pick<Wire, 'tell'>;
};

/** Its PersistentVolume does not let the pod have it now. */
export class AttachRefused extends VolumeProblem {}

export class Attachments {
  private readonly options: AttachmentsOptions;
  private readonly volumes = new Map<string, KeptVolume>();
  private readonly steps: Steps;
  /** What is being attached, with the pod it is for. */
  private readonly attaching = new Map<Promise<void>, string>();

  constructor(options: AttachmentsOptions) {
    this.options = options;
    this.steps = new Steps(options.clock, options.limits.volumeStepMs);
  }

  /** What the volumes are on. */
  get machine(): Storage {
    return this.options.machine;
  }

  /** Learns what a former agent had here. */
  async open(): Promise<void> {
    const { files, trace } = this.options;
    const { kept, broken } = await readKeptVolumes(files);
    for (const name of broken) trace.log('warn', 'skipping an unreadable volume file', { name });
    for (const one of kept) {
      this.volumes.set(one.volume.name, one);
      const over = one.uses.filter(({ isOver }) => isOver).map(({ uid }) => uid);
      for (const uid of new Set(over)) void this.giveBack(one.volume.name, uid);
    }
  }

  /** Uids of pods that have a volume here, or may have. */
  get pods(): string[] {
    return [...this.volumes.values()].flatMap(({ uses }) =>
      uses.filter(({ isOver }) => !isOver).map(({ uid }) => uid),
    );
  }

  /** Pods that use the volume. */
  usersOf(name: string): readonly KeptUse[] {
    return (this.volumes.get(name)?.uses ?? []).filter(({ isOver }) => !isOver);
  }

  /** How much the volume holds, as one of its pods sees it. */
  async measure(name: string): Promise<MeasureAnswer> {
    const use = this.usersOf(name).find(({ isGranted }) => isGranted);
    const { volume } = this.volumes.get(name) ?? {};
    const usedBytes = use && volume && (await this.machine.usedBytes(volume, use.path));
    return usedBytes === undefined ? {} : { usedBytes };
  }

  async expand(order: Expand): Promise<ExpandAnswer> {
    const use = this.usersOf(order.name).find(({ isGranted, isReadOnly }) => isGranted && !isReadOnly);
    return this.machine.expand(order, use?.path);
  }

  /** What the pod was given at this path, for when nobody can be asked. */
  knownAt(path: string): MachineVolume | undefined {
    return [...this.volumes.values()].find(({ uses }) =>
      uses.some((use) => use.path === path && use.isGranted),
    )?.volume;
  }

  /** Resolves when the volume is at its path. Errors: VolumeProblem, and whatever the machine says. */
  async attach(attachment: Attachment): Promise<void> {
    const { volume, path, use } = attachment;
    const { machine } = this.options;
    const done = this.steps.inOrder(volume.name, async () => {
      await this.claim(attachment);
      await this.steps.take(volume.name, 'staging', () => machine.stage(volume));
      await this.steps.take(volume.name, 'publishing', () => machine.publish(volume, path, use));
    });
    this.attaching.set(done, attachment.pod.uid);
    await done.finally(() => this.attaching.delete(done));
  }

  /** Takes all volumes away from a pod; resolves when it has nothing of them. */
  async release(uid: string): Promise<void> {
    // What is about to come has to have come, to be taken away.
    const coming = [...this.attaching].filter(([, whose]) => whose === uid).map(([done]) => done);
    await Promise.allSettled(coming);
    const mine = [...this.volumes.values()].flatMap(({ volume, uses }) =>
      uses.filter((use) => use.uid === uid && !use.isOver).map((use) => ({ volume, use })),
    );
    const outcomes = await Promise.allSettled(mine.map(({ volume, use }) => this.detach(volume, use)));
    const failed = outcomes.find((outcome) => outcome.status === 'rejected');
    if (failed) throw failed.reason;
  }

  private async detach(volume: MachineVolume, use: KeptUse): Promise<void> {
    const { machine } = this.options;
    const { name } = volume;
    const over = { ...use, isOver: true };
    await this.steps.inOrder(name, async () => {
      await this.steps.take(name, 'unpublishing', () => machine.unpublish(volume, use.path));
      // Who still waits for it may be refused, and would leave it here for nobody; who gets it stages it anew.
      const others = this.usersOf(name).filter(({ path, isGranted }) => isGranted && path !== use.path);
      if (others.length === 0) await this.steps.take(name, 'unstaging', () => machine.unstage(volume));
      await this.keep(volume, use.path, volume.isOfPod ? undefined : over);
    });
    // A pod may have it at several places.
    const hasMore = this.usersOf(name).some(({ uid }) => uid === use.uid);
    if (!volume.isOfPod && !hasMore) await this.giveBack(name, use.uid);
  }

  /** Writes down what is about to be done, and asks whether it may be. */
  private async claim({ volume, pod, path, use: { isReadOnly } }: Attachment): Promise<void> {
    const before = this.usersOf(volume.name).find((use) => use.path === path);
    const use = { ...pod, path, isReadOnly, isGranted: before?.isGranted ?? false, isOver: false };
    if (!before) await this.keep(volume, path, use);
    const refusal = volume.isOfPod ? undefined : await this.ask(volume, use);
    if (refusal !== undefined) {
      // What was granted before is mounted, and goes with the pod.
      if (!use.isGranted) await this.keep(volume, path, undefined);
      throw new AttachRefused(refusal);
    }
    if (!use.isGranted) await this.keep(volume, path, { ...use, isGranted: true });
  }

  /** Why the pod cannot have it, or undefined. What was granted once holds while nobody can be asked. */
  private async ask(volume: MachineVolume, { uid, namespace, name, isReadOnly, isGranted }: KeptUse) {
    const { node, wire, machine } = this.options;
    const own = machine.nameFor(volume);
    const pod = { uid, namespace, name };
    const asked = { type: 'volume.attach', node, pod, isReadOnly, ...(own && { machine: own }) };
    let answer: AttachAnswer;
    try {
      answer = (await wire.tell(idOf(volume.name), asked)) as AttachAnswer;
    } catch (error) {
      if (isGranted && hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return undefined;
      throw error;
    }
    if (!answer.granted) return answer.reason;
    const { lostMachines: takenFrom = [] } = answer;
    if (takenFrom.length === 0) return undefined;
    const take = () => machine.takeFrom(takenFrom, volume);
    await this.steps.take(volume.name, 'force-detaching', take);
    await wire.tell(idOf(volume.name), { ...asked, takenFrom });
    return undefined;
  }

  /** Tells the PersistentVolume until it answers; resolves after the first time, however that went. */
  private async giveBack(name: string, uid: string): Promise<void> {
    if (!(await this.tellOver(name, uid))) void this.repeatOver(name, uid);
  }

  private async repeatOver(name: string, uid: string): Promise<void> {
    const { clock, limits, signal } = this.options;
    for (let attempt = 0; !signal.aborted; attempt += 1) {
      await clock.sleep(backOff(attempt, limits.repeatFirstMs, limits.repeatMostMs), signal);
      if (signal.aborted || (await this.tellOver(name, uid))) return;
    }
  }

  private async tellOver(name: string, uid: string): Promise<boolean> {
    const { node, wire, trace } = this.options;
    try {
      await wire.tell(idOf(name), { type: 'volume.detach', node, uid }).catch((error: unknown) => {
        if (!hasCode(error, 'NOT_FOUND')) throw error;
      });
      await this.steps.inOrder(name, async () => {
        const { volume, uses = [] } = this.volumes.get(name) ?? {};
        if (volume) await this.store({ volume, uses: uses.filter((use) => use.uid !== uid || !use.isOver) });
      });
      return true;
    } catch (error) {
      trace.log('debug', 'failed to release a volume', { volume: name, error: String(error) });
      return false;
    }
  }

  /** Puts one use in the place of what was at its path. */
  private async keep(volume: MachineVolume, path: string, use: KeptUse | undefined): Promise<void> {
    const others = (this.volumes.get(volume.name)?.uses ?? []).filter((one) => one.path !== path);
    await this.store({ volume, uses: use ? [...others, use] : others });
  }

  private async store(kept: KeptVolume): Promise<void> {
    await writeKeptVolume(this.options.files, kept);
    if (kept.uses.length === 0) this.volumes.delete(kept.volume.name);
    else this.volumes.set(kept.volume.name, kept);
  }
}

const idOf = (name: string) => ({ plural: 'persistentvolumes', namespace: '', name });
