// Announces the load balancer IPs that the cluster assigned to this node (`announcedBy` in the Service's status), and
// restores them if another program removes them. Repeated failures are reported, so that the cluster reassigns the
// addresses; the node then checks periodically, without taking an address, whether it can announce again.
//
// The node holds its addresses under a lease (address-lease.ts), unless it is the only node or its driver has no
// leases. Then it releases them after a disconnection of `disconnectThresholdMs`, and takes them `reconnectGraceMs`
// after a reconnection, when it knows the current assignments. `rulesDebounceMs` batches changes, and `rulesCheckMs` is
// the resync interval.

import type { Bus, Timer } from '../../../../../messaging/ports.ts';
import type { NodeHeartbeat } from '../../../../../schemas/protocols/node-heartbeat.ts';
import type { AnnouncedAddresses } from '../../../ports/announced-addresses.ts';
import type { AgentClient } from '../../api/agent-client.ts';
import { Delivery } from '../../api/delivery.ts';
import type { NodeScope } from '../../scope.ts';
import { AddressLease, assignedAddresses } from './address-lease.ts';

export type AddressClaims = Pick<NodeHeartbeat, 'addresses' | 'isLeased'>;

export interface AnnouncerOptions {
  readonly scope: Pick<
    NodeScope,
    'node' | 'services' | 'clock' | 'trace' | 'recordEvent' | 'limits' | 'signal'
  >;
  readonly bus: Bus;
  readonly client: AgentClient;
  readonly sendHeartbeat: () => void;
  readonly addresses: AnnouncedAddresses;
  /** Called with the reason why the computer cannot announce addresses, or with undefined when it can again. */
  readonly onFailure: (failure: string | undefined) => void;
}

export class LoadBalancerAnnouncer {
  private readonly options: AnnouncerOptions;
  private readonly delivery: Delivery;
  private readonly closers: (() => void)[] = [];
  /** The assigned addresses by Service key. */
  private readonly assigned = new Map<string, readonly string[]>();
  /** Undefined at first, so that the previous agent's addresses stay until the assignments are known. */
  private isConnected: boolean | undefined;
  private timer: Timer | undefined;
  private failures = 0;
  private failure: string | undefined;
  private isCheckDue = false;
  private isOnlyNode = false;
  private isStarted = false;
  private lease: AddressLease | undefined;
  /** The computer has no address that outlasts the lease. */
  private isLeased = false;
  /** The addresses that the computer may have. */
  private announced: readonly string[] = [];
  /** False if the next sync must compare the computer's addresses and rules, and not only renew them. */
  private isReconciled = false;
  private syncing: Promise<void> = Promise.resolve();

  constructor(options: AnnouncerOptions) {
    const { clock, limits } = options.scope;
    this.options = options;
    this.delivery = new Delivery({ clock, limits, send: () => (this.syncing = this.sync()) });
  }

  async start(): Promise<void> {
    const { scope, bus } = this.options;
    const { services, signal, clock, limits } = scope;
    await services.waitForSync(signal);
    if (signal.aborted) return;
    this.closers.push(
      services.onChange((key) => {
        if (!this.updateService(key)) return;
        this.lease?.onAssignmentsChanged();
        this.scheduleSync(limits.rulesDebounceMs);
      }),
      bus.onStatus(() => this.onConnectionChange()),
    );
    for (const key of services.keys()) this.updateService(key);
    this.onConnectionChange();
    this.isStarted = true;
    this.updateLease();
    while (!signal.aborted) {
      await clock.sleep(limits.rulesCheckMs, signal);
      this.isCheckDue = this.failure !== undefined;
      this.isReconciled = false;
      if (this.isConnected && (this.assigned.size > 0 || this.isCheckDue)) this.delivery.changed(0);
    }
  }

  claims(): AddressClaims {
    const addresses = [...new Set([...this.assignedAddresses(), ...this.announced])];
    return { ...(addresses.length > 0 && { addresses }), ...(this.isLeased && { isLeased: true }) };
  }

  /** No other node can take the addresses of the only one, so they need no lease. */
  setOnlyNode(isOnlyNode: boolean): void {
    this.isOnlyNode = isOnlyNode;
    if (this.isStarted) this.updateLease();
  }

  /**
   * The addresses stay on the computer until they expire. With `keepsServing`, the last heartbeat has ended the lease,
   * and they get the long lifetime if the hosts could hear it.
   */
  async stop(keepsServing: boolean): Promise<void> {
    const { addresses, scope } = this.options;
    const { lease } = this;
    for (const close of this.closers) close();
    this.isStarted = false;
    this.timer?.cancel();
    this.delivery.stop();
    lease?.stop();
    if (!keepsServing || !lease?.addresses().length) return;
    await this.syncing.catch(() => {});
    const kept = (await lease.reachesHosts().catch(() => false)) ? lease.addresses() : [];
    if (kept.length === 0) return;
    await addresses.reconcile(kept).catch((error: Error) => {
      scope.trace.log('warn', 'failed to keep load balancer IPs for the next agent', {
        error: error.message,
      });
    });
  }

  private assignedAddresses(): string[] {
    return [...new Set([...this.assigned.values()].flat())].sort();
  }

  private updateLease(): void {
    const { scope, bus, client, sendHeartbeat, addresses } = this.options;
    const driver = this.isOnlyNode ? undefined : addresses.leases;
    if ((driver === undefined) === (this.lease === undefined)) return;
    this.lease?.stop();
    this.lease =
      driver &&
      new AddressLease({
        scope,
        bus,
        client,
        driver,
        sendHeartbeat,
        assigned: this.assigned,
        onChange: () => this.scheduleSync(0),
        onConflict: (key, reason) => this.recordFailure(key, reason),
      });
    this.isLeased = false;
    this.lease?.onAssignmentsChanged();
    this.scheduleSync(0);
  }

  /** Updates the addresses of one Service. Returns true if they changed. */
  private updateService(key: string): boolean {
    const { services, node } = this.options.scope;
    const now = assignedAddresses(services.service(key), node);
    const before = this.assigned.get(key) ?? [];
    if (now.join() === before.join()) return false;
    if (now.length > 0) this.assigned.set(key, now);
    else this.assigned.delete(key);
    return true;
  }

  /** Acts on a disconnection or reconnection once it has lasted long enough. */
  private onConnectionChange(): void {
    const { scope, bus } = this.options;
    const { clock, limits } = scope;
    const isConnected = bus.status === 'connected';
    this.timer?.cancel();
    if (isConnected === this.isConnected) return;
    this.timer = clock.after(isConnected ? limits.reconnectGraceMs : limits.disconnectThresholdMs, () => {
      this.isConnected = isConnected;
      this.scheduleSync(0);
    });
  }

  /** Skips any retry back-off, because addresses that were reassigned must be released promptly. */
  private scheduleSync(withinMs: number): void {
    this.delivery.changed(withinMs);
    this.delivery.retryNow();
  }

  private async sync(): Promise<void> {
    const { addresses } = this.options;
    const wanted = this.wantedAddresses();
    if (wanted === undefined) return;
    try {
      await this.write(wanted);
      if (this.failure !== undefined && wanted.length === 0) {
        if (!this.isCheckDue) return;
        this.isCheckDue = false;
        await addresses.check();
      }
    } catch (error) {
      this.fail(error as Error);
      throw error;
    }
    this.failures = 0;
    this.reportFailure(undefined);
  }

  /** Undefined until the assignments are known. */
  private wantedAddresses(): string[] | undefined {
    const { lease, isConnected, assigned } = this;
    if (lease?.hasReadAssignments) return lease.addresses();
    if (isConnected === undefined || (lease && assigned.size > 0 && !this.isLeased)) return undefined;
    return isConnected && !lease ? this.assignedAddresses() : [];
  }

  private async write(wanted: readonly string[]): Promise<void> {
    const { addresses, sendHeartbeat } = this.options;
    const { lease, announced: before } = this;
    const isRenewal = this.isLeased && this.isReconciled && wanted.join() === before.join();
    this.announced = [...new Set([...before, ...wanted])];
    this.isReconciled = false;
    try {
      if (!lease) await addresses.reconcile(wanted);
      else if (isRenewal) await addresses.leases?.renew(lease.lifetimeMs());
      else await addresses.reconcile(wanted, lease.lifetimeMs());
      this.isReconciled = true;
      this.isLeased = lease !== undefined && lease === this.lease;
    } finally {
      const hasReleased = this.announced.length > wanted.length;
      this.announced = wanted;
      if (hasReleased) sendHeartbeat();
    }
  }

  private fail({ message }: Error): void {
    const { trace, limits } = this.options.scope;
    trace.log('warn', 'failed to announce load balancer IPs', { error: message });
    this.failures += 1;
    if (this.failures >= limits.addressAttempts) this.reportFailure(message);
  }

  private reportFailure(failure: string | undefined): void {
    const { scope, onFailure } = this.options;
    const before = this.failure;
    if (before === failure || scope.signal.aborted) return;
    this.failure = failure;
    onFailure(failure);
    if (before === undefined) for (const key of this.assigned.keys()) this.recordFailure(key, failure);
  }

  private recordFailure(key: string, reason: string | undefined): void {
    const { node, services, recordEvent } = this.options.scope;
    const { name, namespace = 'default', uid = '' } = services.service(key)!.metadata;
    const message = `Node ${node} cannot announce ${this.assigned.get(key)?.join(', ')}: ${reason}`;
    const involvedObject = { kind: 'Service', apiVersion: 'v1', namespace, name, uid };
    recordEvent(involvedObject, { type: 'Warning', reason: 'AddressNotAnnounced', message });
  }
}
