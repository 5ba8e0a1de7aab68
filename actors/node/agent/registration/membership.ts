// Manages a node's membership in its cluster. The computer acquires the node name, registers the node, gets its pod
// CIDR and starts accepting pods. It reconfirms the name periodically, and whenever it may have lost it. If the Node
// object was deleted, it waits until the cluster has removed its pods, then registers as a new node. This class neither
// subscribes to the bus nor runs pods.
//
// A computer that is refused the name starts nothing, stops reporting and asks again. The refusal alone does not show a
// rival: after a power cut, the holder is this computer's former boot until the hosts have missed its heartbeats. So
// the computer is *displaced*, and stops its containers, only once the holder is known to be another one.

import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { Random } from '../../../../messaging/ports.ts';
import { exponential, keepRunning } from '../../../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import type { Node } from '../../../../schemas/node.ts';
import type { NodeClaimAnswer } from '../../../../schemas/protocols/node-holder.ts';
import type { AgentClient } from '../api/agent-client.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import { removeLostPods, stopDisplacedPods } from '../recovery/displaced-pods.ts';
import type { NodeScope } from '../scope.ts';
import { type NodeCheckpoint, readNodeCheckpoint, writeNodeCheckpoint } from './node-checkpoint.ts';
import type { Registration } from './registration.ts';

/** Identifies the computer. Default: the ID in its stored files, and a boot ID that never changes. */
export interface ComputerIdentity {
  readonly id?: string;
  /** Changes on every boot. */
  readonly boot?: string;
}

export interface MembershipOptions {
  readonly scope: NodeScope;
  readonly random: Random;
  readonly client: AgentClient;
  readonly registration: Registration;
  readonly podWorkers: PodWorkers;
  readonly identity: ComputerIdentity;
  /** Resolves when existing pods have been adopted. */
  readonly adopted: () => Promise<void>;
  /** Prepares the pod network and everything else that pods need to get addresses. */
  readonly open: (podCIDR: string) => Promise<void>;
  /** Called when this computer gains or loses the node name. `isNew` is true if the name was newly granted. */
  readonly onChange: (isNew: boolean) => void;
}

/** This computer has the name, there is no Node object, the request failed, or it was refused. */
type NameStatus = 'held' | 'absent' | 'unknown' | NodeClaimAnswer;

const VERSION_TIMEOUT_MS = 200;
/** Interval for checking whether the cluster has removed the pods of a deleted node. */
const REMOVAL_POLL_MS = 2_000;
/** Refusals that last this long come from a holder that sends heartbeats. A silent one loses the name after 5 s. */
const RIVAL_AFTER_MS = 20_000;
/** Interval for requesting the name while the holder may be this computer's former boot. */
const REBOOT_POLL_MS = 500;

export class Membership {
  private readonly options: MembershipOptions;
  private stored: NodeCheckpoint = {};
  private machine = '';
  private readonly boot: string;
  private holdsName = false;
  /** The Node object was deleted. Requests to stop local pods are still handled. */
  private isLeaving = false;
  private openCIDR: string | undefined;
  private opening: Promise<void> = Promise.resolve();
  private runtimeVersionFetched: Promise<void> = Promise.resolve();
  private registered: Node | undefined;
  private isJoined = false;
  private wake: (() => void) | undefined;
  private isCheckRequested = false;
  /** Monotonic time since which every request for the name was refused. */
  private refusedSince: number | undefined;
  private onJoined!: () => void;
  private onFailed!: (error: unknown) => void;
  /** Resolves when the node first accepts pods, and rejects if it cannot. */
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

  /** The pod network is ready and this computer holds the node name. */
  get isOpen(): boolean {
    return this.openCIDR !== undefined && this.holdsName;
  }

  /** Whether this computer may send and receive messages as the node. */
  get isNode(): boolean {
    return this.holdsName || this.isLeaving;
  }

  /** Reads the checkpoint. Must precede the adoption of pods, since a displaced computer starts none. */
  async load(): Promise<void> {
    this.stored = await readNodeCheckpoint(this.options.scope.files);
    if (this.stored.isDisplaced) this.options.podWorkers.pause();
  }

  /** Uses a stored pod CIDR immediately, and assumes that a name granted during this boot is still held. */
  async run(loading: Promise<void>): Promise<void> {
    const { registration, identity, random, client } = this.options;
    try {
      await loading;
    } catch (error) {
      return this.onFailed(error);
    }
    this.machine = identity.id ?? this.stored.machine ?? random.uuid();
    const { podCIDR, epoch, boot, machine } = this.stored;
    const isSame = boot === this.boot && machine === this.machine;
    if (epoch !== undefined && isSame) {
      client.epoch = epoch;
      this.holdsName = true;
    } else {
      // An epoch from another boot or computer is invalid, even if this write fails.
      await this.trySave({ epoch: undefined });
    }
    if (podCIDR === undefined) registration.setNotReady('KubeletNotReady', 'the node has no pod CIDR yet');
    // If it fails, `join` tries again and reports the error.
    else this.opening = this.open(podCIDR).catch(() => {});
    this.runtimeVersionFetched = this.describeRuntime();
    if (this.holdsName) this.options.onChange(false);
    await this.reconcileLoop();
  }

  /** Call after the agent's signal is aborted. */
  stop(): void {
    this.wake?.();
    this.onFailed(new TroupeError('UNAVAILABLE', 'the agent was stopped'));
  }

  /** Reconfirms the node name immediately, because this computer may have lost it. */
  check(): void {
    this.isCheckRequested = true;
    this.wake?.();
  }

  private async reconcileLoop(): Promise<void> {
    const { clock, limits, signal, trace, node } = this.options.scope;
    const delayMs = exponential(limits.retryInitialMs, limits.retryMaxMs);
    // For example, the disk is full.
    const onError = (error: unknown) =>
      trace.log('warn', "failed to confirm the node's registration", { node, error: String(error) });
    await keepRunning({ clock, delayMs, onError }, signal, async (progressed) => {
      while (!signal.aborted && (await this.reconcile())) progressed();
    });
  }

  /** Requests the node name and acts on the result. Returns false if the caller should retry after a back-off. */
  private async reconcile(): Promise<boolean> {
    const { scope, random, registration } = this.options;
    this.isCheckRequested = false;
    const status = await this.requestName();
    if (typeof status === 'object') return this.onRefused(status);
    this.refusedSince = undefined;
    if (status === 'absent') {
      await this.handleNodeDeleted();
      this.registered = await registration.create();
    } else if (status === 'held') await this.waitForNextCheck(scope.limits.confirmMs * (0.5 + random.next()));
    return status !== 'unknown';
  }

  private async requestName(): Promise<NameStatus> {
    const { client, scope } = this.options;
    const { machine, boot } = this;
    const id = { plural: 'nodes', namespace: '', name: scope.node };
    const claim = { type: 'node.claim', machine, boot, address: scope.hostIP };
    try {
      const answer = (await client.sendEvent(id, claim)) as NodeClaimAnswer | undefined;
      if (answer?.granted === false) return answer;
      await this.onNameGranted(answer?.epoch);
      return 'held';
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return 'absent';
      scope.trace.log('debug', 'failed to register the node name', { error: String(error) });
      return 'unknown';
    }
  }

  private async onNameGranted(epoch: number | undefined): Promise<void> {
    const { client, onChange, registration } = this.options;
    const isNew = !this.holdsName || client.epoch !== epoch;
    client.epoch = epoch;
    this.holdsName = true;
    this.isLeaving = false;
    if (isNew) {
      await this.trySave({ epoch, isDisplaced: undefined });
      onChange(true);
    }
    if (!this.isJoined) {
      this.isJoined = true;
      void this.join();
    } else if (isNew) registration.startReporting();
  }

  private async join(): Promise<void> {
    const { scope, registration } = this.options;
    const { clock, signal, trace, node } = scope;
    try {
      const object = this.registered ?? (await registration.register());
      this.registered = undefined;
      // An unavailable runtime must not delay the status that reports it.
      await Promise.race([this.runtimeVersionFetched, clock.sleep(VERSION_TIMEOUT_MS, signal)]);
      registration.startReporting();
      const podCIDR = await registration.podCIDR(object);
      await this.opening;
      if (podCIDR !== this.openCIDR) {
        await this.save({ podCIDR });
        await this.open(podCIDR);
      }
      this.onJoined();
    } catch (error) {
      if (signal.aborted) return;
      trace.log('error', 'the node cannot accept pods', { node, error: String(error) });
      this.onFailed(error);
      await clock.sleep(scope.limits.retryMaxMs, signal);
      this.isJoined = false;
      this.check();
    }
  }

  private async open(podCIDR: string): Promise<void> {
    await this.options.open(podCIDR);
    this.openCIDR = podCIDR;
    this.options.registration.setNotReady('KubeletNotReady', undefined);
  }

  /** Returns false if the next request should follow a back-off. */
  private async onRefused({ holder, isSameMachine }: NodeClaimAnswer): Promise<boolean> {
    const { scope, client, podWorkers, adopted, onChange } = this.options;
    const { clock, signal, trace, node } = scope;
    const isFirst = this.refusedSince === undefined;
    this.refusedSince ??= clock.monotonic();
    const isLasting = clock.monotonic() - this.refusedSince >= RIVAL_AFTER_MS;
    // A name that was granted during this boot cannot have gone back to a former one.
    const isDisplaced = this.isNode || this.stored.isDisplaced || !isSameMachine || isLasting;
    podWorkers.pause();
    this.isLeaving = false;
    this.releaseName();
    onChange(false);
    if (!isDisplaced) {
      if (isFirst)
        trace.log('info', "waiting for the node name, which this machine's former boot holds", { node });
      await clock.sleep(REBOOT_POLL_MS, signal);
      return true;
    }
    trace.log('error', 'another machine is registered under this node name', { node, holder });
    if (!this.stored.isDisplaced) await this.trySave({ epoch: undefined, isDisplaced: true });
    await adopted();
    if (podWorkers.size === 0) return false;
    await stopDisplacedPods(scope, podWorkers);
    if (isLasting) await removeLostPods(scope, client, podWorkers);
    return false;
  }

  /** After the Node was deleted, waits until the cluster has removed its pods before registering again. */
  private async handleNodeDeleted(): Promise<void> {
    const { scope, podWorkers, adopted } = this.options;
    const { clock, signal, trace, node } = scope;
    if (!this.holdsName) return;
    trace.log('warn', 'the Node object was deleted: it will be re-created after its pods terminate', {
      node,
    });
    this.isLeaving = true;
    this.releaseName();
    await this.save({ epoch: undefined });
    await adopted();
    // A pod whose cleanup fails has no running container, and must not keep the node away.
    const hasPods = () => [...podWorkers.workers()].some(({ hasFailedRemoval }) => !hasFailedRemoval);
    while (hasPods() && !signal.aborted && !(await this.nodeExists())) {
      podWorkers.confirm();
      await clock.sleep(REMOVAL_POLL_MS, signal);
    }
  }

  private releaseName(): void {
    this.options.registration.stopReporting();
    this.options.client.epoch = undefined;
    this.holdsName = false;
    this.isJoined = false;
  }

  /** Whether the Node object has been recreated in the meantime. */
  private async nodeExists(): Promise<boolean> {
    const { client, scope } = this.options;
    const id = { plural: 'nodes', namespace: '', name: scope.node };
    return client.exists(id).catch(() => false);
  }

  /** A full disk must not stop the node from handling requests. Without a saved epoch, the next start requests one. */
  private async trySave(change: NodeCheckpoint): Promise<void> {
    await this.save(change).catch((error) =>
      this.options.scope.trace.log('warn', "failed to save the node's registration", {
        error: String(error),
      }),
    );
  }

  private async save(change: NodeCheckpoint): Promise<void> {
    const { files } = this.options.scope;
    this.stored = { ...this.stored, machine: this.machine, boot: this.boot, ...change };
    await writeNodeCheckpoint(files, this.stored);
  }

  private async describeRuntime(): Promise<void> {
    const { scope, registration } = this.options;
    try {
      const version = await scope.runtime.call((runtime) => runtime.version());
      registration.updateInfo({
        containerRuntimeVersion: `${version.runtimeName}://${version.runtimeVersion}`,
      });
    } catch (error) {
      scope.trace.log('debug', 'failed to get the runtime version', { error: String(error) });
    }
  }

  private async waitForNextCheck(ms: number): Promise<void> {
    const { clock, signal } = this.options.scope;
    if (this.isCheckRequested || signal.aborted) return;
    await new Promise<void>((resolve) => {
      const timer = backgroundOf(clock).after(ms, () => this.wake?.());
      this.wake = () => {
        this.wake = undefined;
        timer.cancel();
        resolve();
      };
    });
  }
}
