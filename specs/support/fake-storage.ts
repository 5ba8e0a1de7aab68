// A node's disks reduced to their words: volumes that are made, enlarged and removed as the cluster asks. Shared by nodes
// or not, as its owner says.

import { TroupeError } from '../../schemas/errors.ts';
import type { RemoveSnapshot, TakeSnapshot } from '../../schemas/protocols/snapshot.ts';
import type { Expand, Provision, Provisioned, Unprovision } from '../../schemas/protocols/volume.ts';

export const PROVISIONER = 'troupe.dev/local-path';
const VERBS: ReadonlySet<string> = new Set(['provision', 'unprovision', 'expand', 'snapshot', 'unsnapshot']);

export class FakeStorage {
  /** What there is, by name. */
  readonly made = new Map<string, { sizeBytes: number; from?: Provision['from'] }>();
  /** Snapshots by their handles. */
  readonly snapshots = new Map<string, { sizeBytes: number }>();
  /** Whether volumes can be made of its snapshots. */
  areReady = true;
  /** Does what it is asked for, and cannot say so: so many answers are lost. */
  mute = 0;
  /** Answers so many questions with what is no answer. */
  nonsense = 0;
  /** `provision pvc-…` for each question, repeated ones included. */
  readonly asked: string[] = [];
  /** Refuses everything with this text. */
  refuse: string | undefined;
  /** Says of so many questions more that it is under way. */
  underWay = 0;
  isOnNode = true;
  /** From where its volumes can be reached, as a driver says it. */
  topology: Provisioned['topology'];
  /** The kernel does not let files grow that pods use. */
  isInUse = false;
  /** What it says that a volume holds after it was to grow; undefined: what was asked for. */
  grownBytes: number | undefined;
  /** The CSI driver that makes them; absent: the node itself. */
  driver: string | undefined;
  /** Lost machines that the last volume had to be taken from before its end, and with which Secret. */
  lost: Pick<Unprovision, 'lostMachines' | 'attachSecrets'> = {};
  /** What the driver was told of who asks, by verb. */
  readonly secrets: Record<string, object | undefined> = {};

  serves(verb: string): boolean {
    return VERBS.has(verb);
  }

  answer(verb: string, body: Provision | Unprovision | Expand | TakeSnapshot | RemoveSnapshot): object {
    const { name } = body;
    this.secrets[verb] = body.secrets;
    this.asked.push(`${verb} ${name}`);
    if (this.refuse !== undefined) throw new TroupeError('REFUSED', this.refuse);
    if (this.underWay > 0) {
      this.underWay -= 1;
      return { done: false };
    }
    if (this.nonsense > 0) {
      this.nonsense -= 1;
      return { done: 'perhaps' };
    }
    const answer = this.done(verb, body as never);
    if (this.mute === 0) return answer;
    this.mute -= 1;
    throw new TroupeError('TIMEOUT', 'the driver did not answer');
  }

  private done(verb: string, body: any): object {
    const { name } = body;
    if (verb === 'snapshot') return this.taken(body);
    if (verb === 'unsnapshot') {
      this.snapshots.delete((body as RemoveSnapshot).handle);
      return { done: true };
    }
    if (verb === 'expand' && this.isInUse) return { done: false, isInUse: true };
    if (verb === 'unprovision') {
      this.lost = { lostMachines: body.lostMachines, attachSecrets: body.attachSecrets };
      this.made.delete(name);
      return { done: true };
    }
    if (verb === 'expand' && this.grownBytes !== undefined) {
      return { done: true, capacityBytes: this.grownBytes };
    }
    const { sizeBytes, from } = body as Provision;
    this.made.set(name, { sizeBytes, ...(from && { from }) });
    const capacity = { done: true, capacityBytes: sizeBytes };
    if (verb === 'expand') return capacity;
    const { driver } = this;
    const source = driver ? { csi: { driver, volumeHandle: name } } : { local: { path: `/volumes/${name}` } };
    const { isOnNode, topology } = this;
    return { ...capacity, source, isOnNode, ...(topology && { topology }) };
  }

  private taken({ name, source }: TakeSnapshot): object {
    const handle = 'snapshotHandle' in source ? source.snapshotHandle : `${name}-handle`;
    if ('volumeHandle' in source && !this.snapshots.has(handle)) {
      const volume = this.made.get(source.volumeHandle);
      if (!volume) throw new TroupeError('REFUSED', `there is no volume ${source.volumeHandle}`);
      this.snapshots.set(handle, { sizeBytes: volume.sizeBytes });
    }
    const { sizeBytes } = this.snapshots.get(handle) ?? {};
    if (sizeBytes === undefined) throw new TroupeError('REFUSED', `there is no snapshot ${handle}`);
    return { done: true, handle, isReady: this.areReady, sizeBytes, takenAt: 1_700_000_000_000 };
  }
}
