// A node's place in its cluster. The machine claims the node's name, registers, gets its range of pod addresses and
// takes pods; it asks again now and then, and whenever something says that it may have lost its place. Another machine
// may have the name by then: this one ends its pods, says nothing more, and goes on asking. The Node object may have
// been deleted: this one waits until the cluster has removed its pods, and comes back as a new node. It never listens
// to the bus itself, and never runs a pod.

import type { Random } from '../../../../messaging/ports.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import type { Node } from '../../../../schemas/node.ts';
import type { NodeClaimAnswer } from '../../../../schemas/protocols/node-holder.ts';
import type { Wire } from '../api/wire.ts';
import type { Roster } from '../pod/roster.ts';
import type { NodeScope } from '../scope.ts';
import type { Registration } from './registration.ts';
import { type RememberedNode, rememberedNode, rememberNode } from './remembered-node.ts';

/** Which machine this is. Default: as its files say, never booted anew. */
export interface MachineIdentity {
  readonly id?: string;
  /** Changes whenever it boots. */
  readonly boot?: string;
}

export interface MembershipOptions {
  readonly scope: NodeScope;
  readonly random: Random;
  readonly wire: Wire;
  readonly registration: Registration;
  readonly roster: Roster;
  readonly identity: MachineIdentity;
  /** Resolves when it is known what is here already. */
  readonly adopted: () => Promise<void>;
  /** Prepares the pod network, and what else there is to prepare before pods can get addresses. */
  readonly open: (podCIDR: string) => Promise<void>;
  /** This machine may be spoken to as the node, or may not any more; `isNew`: it was granted the name anew. */
  readonly onChange: (isNew: boolean) => void;
}

type Verdict = 'held' | 'taken' | 'absent' | 'unknown';

const VERSION_WITHIN_MS = 200;
/** How often it is looked whether the cluster has removed the pods of a deleted node. */
const REMOVAL_LOOK_MS = 2_000;

export class Membership {
  private readonly options: MembershipOptions;
  private known: RememberedNode = {};
  private machine = '';
  private readonly boot: string;
  private isHeld = false;
  /** The Node object was deleted; orders to stop what is here are still taken. */
  private isLeaving = false;
  private openCIDR: string | undefined;
  private opening: Promise<void> = Promise.resolve();
  private described: Promise<void> = Promise.resolve();
  private registered: Node | undefined;
  private isJoined = false;
  private wake: (() => void) | undefined;
  private isAskedFor = false;
  private onJoined!: () => void;
  private onFailed!: (error: unknown) => void;
  /** Resolves when the node takes pods for the first time; rejects when it cannot. */
  readonly joined: Promise<void>;

  constructor(options: MembershipOptions) {
    this.options = options;
    this.boot = options.identity.boot ?? '';
    this.joined = new Promise((resolve, reject) => {
      this.onJoined = resolve;
      this.onFailed = reject;
    });
    this.joined.catch(() => {});
  }

  /** Pods can get addresses, and orders for them are this machine's to take. */
  get isOpen(): boolean {
    return this.openCIDR !== undefined && this.isHeld;
  }

  /** May speak as the node, and be spoken to. */
  get isNode(): boolean {
    return this.isHeld || this.isLeaving;
  }

  /** A known range is used at once, and a name that was granted in this boot is taken for granted still. */
  async run(): Promise<void> {
    const { scope, registration, identity, random, wire } = this.options;
    this.known = await rememberedNode(scope.files);
    this.machine = identity.id ?? this.known.machine ?? random.uuid();
    const { podCIDR, epoch, boot, machine } = this.known;
    const isSame = boot === this.boot && machine === this.machine;
    if (epoch !== undefined && isSame) {
      wire.epoch = epoch;
      this.isHeld = true;
    } else {
      // Of another boot or machine: it would not count even if it stayed in the file.
      await this.rememberEpoch(undefined);
    }
    if (podCIDR === undefined) registration.trouble('KubeletNotReady', 'the node has no pod CIDR yet');
    // If it fails, `join` tries again and reports the error.
    else this.opening = this.open(podCIDR).catch(() => {});
    this.described = this.describeRuntime();
    if (this.isHeld) this.options.onChange(false);
    await this.keep();
  }

  /** Once the agent's signal is aborted. */
  stop(): void {
    this.wake?.();
    this.onFailed(new TroupeError('UNAVAILABLE', 'the agent was stopped'));
  }

  /** Something says that this machine may have lost its place: asks at once. */
  check(): void {
    this.isAskedFor = true;
    this.wake?.();
  }

  private async keep(): Promise<void> {
    const { clock, limits, signal, trace, node } = this.options.scope;
    for (let attempt = 0; !signal.aborted; ) {
      try {
        if (await this.look()) {
          attempt = 0;
          continue;
        }
      } catch (error) {
        // A disk that is full, say. An agent that is being stopped has nothing more to say.
        if (!signal.aborted)
          trace.log('warn', "failed to confirm the node's registration", { node, error: String(error) });
      }
      await clock.sleep(backOff(attempt++, limits.repeatFirstMs, limits.repeatMostMs), signal);
    }
  }

  /** Claims the name and does what follows; false when it is to be claimed again after a while. */
  private async look(): Promise<boolean> {
    const { scope, random, registration } = this.options;
    this.isAskedFor = false;
    const verdict = await this.claim();
    if (verdict === 'absent') {
      await this.leave();
      this.registered = await registration.register();
    } else if (verdict === 'held') await this.rest(scope.limits.confirmMs * (0.5 + random.next()));
    else if (verdict === 'taken') await this.giveUp();
    return verdict === 'absent' || verdict === 'held';
  }

  private async claim(): Promise<Verdict> {
    const { wire, scope } = this.options;
    const { machine, boot } = this;
    const id = { plural: 'nodes', namespace: '', name: scope.node };
    const claim = { type: 'node.claim', machine, boot, address: scope.hostIP };
    try {
      const { granted, epoch, holder } = ((await wire.tell(id, claim)) ?? {}) as Partial<NodeClaimAnswer>;
      if (granted === false) {
        const fields = { node: scope.node, holder };
        scope.trace.log('error', 'another machine is registered under this node name', fields);
        return 'taken';
      }
      await this.hold(epoch);
      return 'held';
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return 'absent';
      scope.trace.log('debug', 'failed to register the node name', { error: String(error) });
      return 'unknown';
    }
  }

  private async hold(epoch: number | undefined): Promise<void> {
    const { wire, onChange, registration } = this.options;
    const isNew = !this.isHeld || wire.epoch !== epoch;
    wire.epoch = epoch;
    this.isHeld = true;
    this.isLeaving = false;
    if (isNew) {
      await this.rememberEpoch(epoch);
      onChange(true);
    }
    if (!this.isJoined) {
      this.isJoined = true;
      void this.join();
    } else if (isNew) registration.announce();
  }

  private async join(): Promise<void> {
    const { scope, registration } = this.options;
    const { clock, signal, trace, node } = scope;
    try {
      const object = this.registered ?? (await registration.register());
      this.registered = undefined;
      // A runtime that is away must not keep the node from saying so.
      await Promise.race([this.described, clock.sleep(VERSION_WITHIN_MS, signal)]);
      registration.announce();
      const podCIDR = await registration.podCIDR(object);
      await this.opening;
      if (podCIDR !== this.openCIDR) {
        await this.remember({ podCIDR });
        await this.open(podCIDR);
      }
      this.onJoined();
    } catch (error) {
      if (signal.aborted) return;
      trace.log('error', 'the node cannot accept pods', { node, error: String(error) });
      this.onFailed(error);
      await clock.sleep(scope.limits.repeatMostMs, signal);
      this.isJoined = false;
      this.check();
    }
  }

  private async open(podCIDR: string): Promise<void> {
    await this.options.open(podCIDR);
    this.openCIDR = podCIDR;
    this.options.registration.trouble('KubeletNotReady', undefined);
  }

  /** Another machine is the node now: what runs here runs without its word. */
  private async giveUp(): Promise<void> {
    const { scope, roster, adopted } = this.options;
    await this.retire();
    this.options.onChange(false);
    await adopted();
    if (roster.size === 0) return;
    scope.trace.log('error', 'terminating local pods: another machine has replaced this node', {
      pods: roster.size,
    });
    await roster.removeAll();
  }

  /** The node was deleted: its pods are the cluster's to remove, and until then it does not come back. */
  private async leave(): Promise<void> {
    const { scope, roster, adopted } = this.options;
    const { clock, signal, trace, node } = scope;
    if (!this.isHeld) return;
    trace.log('warn', 'the Node object was deleted: it will be re-created after its pods terminate', {
      node,
    });
    this.isLeaving = true;
    await this.retire();
    await adopted();
    while (roster.size > 0 && !signal.aborted && !(await this.isThere())) {
      roster.confirm();
      await clock.sleep(REMOVAL_LOOK_MS, signal);
    }
  }

  private async retire(): Promise<void> {
    this.options.registration.retire();
    this.options.wire.epoch = undefined;
    this.isHeld = false;
    this.isJoined = false;
    await this.remember({ epoch: undefined });
  }

  /** Somebody else has made the object again. */
  private async isThere(): Promise<boolean> {
    const { wire, scope } = this.options;
    const id = { plural: 'nodes', namespace: '', name: scope.node };
    return wire.ask('get', id).then(
      () => true,
      () => false,
    );
  }

  /** A full disk must not keep the node from taking requests. Without a saved epoch, the next start claims one. */
  private async rememberEpoch(epoch: number | undefined): Promise<void> {
    await this.remember({ epoch }).catch((error) =>
      this.options.scope.trace.log('warn', "failed to save the node's registration", {
        error: String(error),
      }),
    );
  }

  private async remember(change: RememberedNode): Promise<void> {
    const { files } = this.options.scope;
    this.known = { ...this.known, machine: this.machine, boot: this.boot, ...change };
    await rememberNode(files, this.known);
  }

  private async describeRuntime(): Promise<void> {
    const { scope, registration } = this.options;
    try {
      const version = await scope.runtime.call((runtime) => runtime.version());
      registration.describe({
        containerRuntimeVersion: `${version.runtimeName}://${version.runtimeVersion}`,
      });
    } catch (error) {
      scope.trace.log('debug', 'failed to get the runtime version', { error: String(error) });
    }
  }

  private async rest(ms: number): Promise<void> {
    const { clock, signal } = this.options.scope;
    if (this.isAskedFor || signal.aborted) return;
    await new Promise<void>((resolve) => {
      const timer = clock.after(ms, () => this.wake?.());
      this.wake = () => {
        this.wake = undefined;
        timer.cancel();
        resolve();
      };
    });
  }
}
