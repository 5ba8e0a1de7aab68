// A DNS server on the agent's own thread, for a node that is given sockets, such as a simulated one. If it cannot
// listen, it records an Event and retries.

import type { Random } from '../../../../../messaging/ports.ts';
import { exponential, poll } from '../../../../../messaging/retry.ts';
import { DNS_LIMITS, type DnsLimits } from '../../../ports/dns-limits.ts';
import type { DnsListener, DnsSockets } from '../../../ports/dns-sockets.ts';
import { type ClusterDns, type DnsScope, failureReporter } from './cluster-dns.ts';
import { Forwarder } from './forwarder.ts';
import { DnsQueryHandler } from './query-handler.ts';
import { namesViewOf } from './service-names.ts';
import { Zone } from './zone.ts';

export class NameServer implements ClusterDns {
  private readonly scope: DnsScope;
  private readonly sockets: DnsSockets;
  private readonly limits: DnsLimits;
  private readonly zone: Zone;
  private readonly forwarder: Forwarder;
  private address: string | undefined;
  private listener: DnsListener | undefined;
  private readonly reportFailure: (reason: string | undefined) => void;

  constructor(scope: DnsScope, random: Random, sockets: DnsSockets, limits: DnsLimits = DNS_LIMITS) {
    const { services, resolver, clock } = scope;
    this.scope = scope;
    this.sockets = sockets;
    this.limits = limits;
    const { clusterDomain: domain } = resolver;
    this.reportFailure = failureReporter(scope);
    const forked = random.fork('names');
    this.zone = new Zone({
      view: namesViewOf(services),
      domain,
      random: forked,
      address: () => this.address,
    });
    const servers = () => resolver.machine().servers;
    const shared = { clock, sockets, limits, servers, own: () => this.servers };
    this.forwarder = new Forwarder({ ...shared, random: forked });
  }

  get servers(): readonly string[] {
    return this.address === undefined ? [] : [this.address];
  }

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
    const { sockets, zone, forwarder } = this;
    const { trace } = this.scope;
    const handler = new DnsQueryHandler({ zone, forwarder, trace });
    try {
      const endpoint = { address, port: this.limits.port };
      const listener = await sockets.listen(
        endpoint,
        (bytes, transport) => handler.answer(bytes, transport),
        (reason) => this.onListenerLost(address, reason),
      );
      if (!this.shouldListenOn(address)) await listener.close();
      else this.listener = listener;
      this.reportFailure(undefined);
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
}
