// A node's cluster DNS server: connects the zone, the forwarder and the sockets. It listens on the first address of the
// node's pod CIDR, which only this node and its pods query. If it cannot listen, it records an Event and retries; pods
// get its address regardless. The retry delay doubles from `listenRetryInitialMs` up to `listenRetryMaxMs`.

import type { Random } from '../../../../../messaging/ports.ts';
import { exponential, poll } from '../../../../../messaging/retry.ts';
import { DNS_LIMITS, type DnsLimits } from '../../../drivers/dns/limits.ts';
import type { DnsListener, DnsSockets } from '../../../ports/dns-sockets.ts';
import { type NodeScope, nodeReference } from '../../scope.ts';
import { Forwarder } from './forwarder.ts';
import { DnsQueryHandler } from './query-handler.ts';
import { Zone } from './zone.ts';

type NameServerScope = Pick<
  NodeScope,
  'node' | 'services' | 'resolver' | 'clock' | 'trace' | 'recordEvent' | 'signal'
>;

export class NameServer {
  private readonly scope: NameServerScope;
  private readonly sockets: DnsSockets;
  private readonly limits: DnsLimits;
  private readonly zone: Zone;
  private readonly handler: DnsQueryHandler;
  private address: string | undefined;
  private listener: DnsListener | undefined;
  private lastWarning = '';

  constructor(scope: NameServerScope, random: Random, sockets: DnsSockets, limits: DnsLimits = DNS_LIMITS) {
    const { services: view, resolver, clock, trace } = scope;
    this.scope = scope;
    this.sockets = sockets;
    this.limits = limits;
    const { clusterDomain: domain } = resolver;
    this.zone = new Zone({ view, domain, address: () => this.address });
    const servers = () => resolver.machine().servers;
    const shared = { clock, sockets, limits, servers, own: () => this.servers };
    const forwarder = new Forwarder({ ...shared, random: random.fork('names') });
    this.handler = new DnsQueryHandler({ zone: this.zone, forwarder, trace });
  }

  /** The nameservers for pods' resolv.conf. Empty until the node has a pod CIDR. */
  get servers(): readonly string[] {
    return this.address === undefined ? [] : [this.address];
  }

  /** Moves the listener to this address. Resolves when it listens or the first attempt has failed. */
  async open(address: string): Promise<void> {
    if (this.address === address) return;
    this.address = address;
    await this.listener?.close();
    this.listener = undefined;
    if (!(await this.listen(address))) void this.retryListen(address);
  }

  /** Resolves when the port is released. */
  async stop(): Promise<void> {
    this.address = undefined;
    this.zone.stop();
    await this.listener?.close();
    this.listener = undefined;
  }

  private async retryListen(address: string): Promise<void> {
    const { clock, signal } = this.scope;
    const { listenRetryInitialMs, listenRetryMaxMs } = this.limits;
    const policy = { clock, delayMs: exponential(listenRetryInitialMs, listenRetryMaxMs), waitsFirst: true };
    if (!this.shouldListenOn(address)) return;
    await poll(policy, signal, () => !this.shouldListenOn(address) || this.listen(address));
  }

  private shouldListenOn(address: string): boolean {
    return this.address === address && !this.scope.signal.aborted;
  }

  private async listen(address: string): Promise<boolean> {
    const { sockets } = this;
    const { trace } = this.scope;
    try {
      const endpoint = { address, port: this.limits.port };
      const listener = await sockets.listen(
        endpoint,
        (bytes, transport) => this.handler.answer(bytes, transport),
        (reason) => this.onListenerLost(address, reason),
      );
      if (!this.shouldListenOn(address)) await listener.close();
      else this.listener = listener;
      this.lastWarning = '';
      trace.log('debug', 'serving cluster DNS', { address });
      return true;
    } catch (error) {
      this.reportFailure((error as Error).message);
      return false;
    }
  }

  private onListenerLost(address: string, reason: string): void {
    this.reportFailure(reason);
    void this.retryListen(address);
  }

  private reportFailure(reason: string): void {
    const { node, recordEvent, trace } = this.scope;
    const message = `Cannot serve cluster DNS: ${reason}`;
    if (this.lastWarning === message) return;
    this.lastWarning = message;
    recordEvent(nodeReference(node), { type: 'Warning', reason: 'NameServerFailed', message });
    trace.log('warn', message, { node });
  }
}
