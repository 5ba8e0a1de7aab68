// Manages a node's membership in its cluster. The computer acquires the node name, registers the node, gets its pod
// CIDR and starts accepting pods. It reconfirms the name periodically, and whenever it may have lost it. If another
// computer holds the name, this one terminates its pods, stops reporting and keeps retrying. If the Node object was
// deleted, it waits until the cluster has removed its pods, then registers as a new node. This class neither subscribes
// to the bus nor runs pods. A request for the name results in `held` (this computer has it), `conflict` (another
// computer has it), `absent` (there is no Node object) or `unknown` (the request failed).

import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { Random } from '../../../../messaging/ports.ts';
import { exponential, keepRunning } from '../../../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../../../schemas/errors.ts';
import type { Node } from '../../../../schemas/node.ts';
import type { NodeClaimAnswer } from '../../../../schemas/protocols/node-holder.ts';
import type { AgentClient } from '../api/agent-client.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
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

type NameStatus = 'held' | 'conflict' | 'absent' | 'unknown';

const VERSION_TIMEOUT_MS = 200;
/** Interval for checking whether the cluster has removed the pods of a deleted node. */
const REMOVAL_POLL_MS = 2_000;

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

  /** Uses a stored pod CIDR immediately, and assumes that a name granted during this boot is still held. */
  async run(): Promise<void> {
    const { scope, registration, identity, random, client } = this.options;
    try {
      this.stored = await readNodeCheckpoint(scope.files);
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
      await this.saveEpoch(undefined);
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
    if (status === 'absent') {
      await this.handleNodeDeleted();
      this.registered = await registration.create();
    } else if (status === 'held') await this.waitForNextCheck(scope.limits.confirmMs * (0.5 + random.next()));
    else if (status === 'conflict') await this.onNameLost();
    return status === 'absent' || status === 'held';
  }

  private async requestName(): Promise<NameStatus> {
    const { client, scope } = this.options;
    const { machine, boot } = this;
    const id = { plural: 'nodes', namespace: '', name: scope.node };
    const claim = { type: 'node.claim', machine, boot, address: scope.hostIP };
    try {
      const { granted, epoch, holder } = ((await client.sendEvent(id, claim)) ??
        {}) as Partial<NodeClaimAnswer>;
      if (granted === false) {
        const fields = { node: scope.node, holder };
        scope.trace.log('error', 'another machine is registered under this node name', fields);
        return 'conflict';
      }
      await this.onNameGranted(epoch);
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
      await this.saveEpoch(epoch);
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

  /** Terminates the local pods, because another computer now holds the node name. */
  private async onNameLost(): Promise<void> {
    const { scope, podWorkers, adopted } = this.options;
    await this.releaseName();
    this.options.onChange(false);
    await adopted();
    if (podWorkers.size === 0) return;
    scope.trace.log('error', 'terminating local pods: another machine has replaced this node', {
      pods: podWorkers.size,
    });
    await podWorkers.removeAll();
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
    await this.releaseName();
    await adopted();
    while (podWorkers.size > 0 && !signal.aborted && !(await this.nodeExists())) {
      podWorkers.confirm();
      await clock.sleep(REMOVAL_POLL_MS, signal);
    }
  }

  private async releaseName(): Promise<void> {
    this.options.registration.stopReporting();
    this.options.client.epoch = undefined;
    this.holdsName = false;
    this.isJoined = false;
    await this.save({ epoch: undefined });
  }

  /** Whether the Node object has been recreated in the meantime. */
  private async nodeExists(): Promise<boolean> {
    const { client, scope } = this.options;
    const id = { plural: 'nodes', namespace: '', name: scope.node };
    return client.exists(id).catch(() => false);
  }

  /** A full disk must not stop the node from handling requests. Without a saved epoch, the next start requests one. */
  private async saveEpoch(epoch: number | undefined): Promise<void> {
    await this.save({ epoch }).catch((error) =>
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
