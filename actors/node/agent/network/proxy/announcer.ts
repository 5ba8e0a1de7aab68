// Announces the load balancer IPs that the cluster assigned to this node (`announcedBy` in the Service's status), and
// restores them if another program removes them. After a long disconnection the node releases them, because another
// node announces them by then. After reconnecting, it waits for the current assignments first. Repeated failures are
// reported, so that the cluster reassigns the addresses; the node then checks periodically, without taking an address,
// whether it can announce again. Limits: a disconnection takes effect after `disconnectThresholdMs` and a reconnection
// after `reconnectGraceMs`, `rulesDebounceMs` batches changes, and `rulesCheckMs` is the resync interval.
import type { Bus, Timer } from '../../../../../messaging/ports.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';
import type { AnnouncedAddresses } from '../../../drivers/network/announced-addresses.ts';
import { Delivery } from '../../api/delivery.ts';
import type { NodeScope } from '../../scope.ts';
import { isAddress } from './compile.ts';

export interface AnnouncerOptions {
  readonly scope: Pick<
    NodeScope,
    'node' | 'services' | 'clock' | 'trace' | 'recordEvent' | 'limits' | 'signal'
  >;
  readonly bus: Bus;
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

  constructor(options: AnnouncerOptions) {
    const { clock, limits } = options.scope;
    this.options = options;
    this.delivery = new Delivery({ clock, limits, send: () => this.sync() });
  }

  async start(): Promise<void> {
    const { scope, bus } = this.options;
    const { services, signal, clock, limits } = scope;
    await services.waitForSync(signal);
    if (signal.aborted) return;
    this.closers.push(
      services.onChange((key) => {
        if (this.updateService(key)) this.scheduleSync(limits.rulesDebounceMs);
      }),
      bus.onStatus(() => this.onConnectionChange()),
    );
    for (const key of services.keys()) this.updateService(key);
    this.onConnectionChange();
    while (!signal.aborted) {
      await clock.sleep(limits.rulesCheckMs, signal);
      this.isCheckDue = this.failure !== undefined;
      if (this.isConnected && (this.assigned.size > 0 || this.isCheckDue)) this.delivery.changed(0);
    }
  }

  /** The addresses stay on the computer, for the next agent or until the node is removed. */
  stop(): void {
    for (const close of this.closers) close();
    this.timer?.cancel();
    this.delivery.stop();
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
    if (this.isConnected === undefined) return;
    const wanted = this.isConnected ? [...new Set([...this.assigned.values()].flat())].sort() : [];
    try {
      await addresses.reconcile(wanted);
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

  private fail({ message }: Error): void {
    const { trace, limits } = this.options.scope;
    trace.log('warn', 'failed to announce load balancer IPs', { error: message });
    this.failures += 1;
    if (this.failures >= limits.addressAttempts) this.reportFailure(message);
  }

  private reportFailure(failure: string | undefined): void {
    const { scope, onFailure } = this.options;
    const { node, services, recordEvent, signal } = scope;
    const before = this.failure;
    if (before === failure || signal.aborted) return;
    this.failure = failure;
    onFailure(failure);
    if (before !== undefined) return;
    for (const [key, ips] of this.assigned) {
      const { name, namespace = 'default', uid = '' } = services.service(key)!.metadata;
      const message = `Node ${node} cannot announce ${ips.join(', ')}: ${failure}`;
      const involvedObject = { kind: 'Service', apiVersion: 'v1', namespace, name, uid };
      recordEvent(involvedObject, { type: 'Warning', reason: 'AddressNotAnnounced', message });
    }
  }
}

function assignedAddresses(service: Service | undefined, node: string): string[] {
  const { announcedBy, ingress = [] } = service?.status?.loadBalancer ?? {};
  if (service?.spec?.type !== 'LoadBalancer' || announcedBy !== node) return [];
  return ingress.map(({ ip = '' }) => ip).filter(isAddress);
}
