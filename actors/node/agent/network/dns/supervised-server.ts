// Keeps a real node's DNS process running, and sends it the records. The process outlives the agent, so each connection
// begins with all records. One update is in flight at a time and changes wait as a set of keys, so a slow process
// builds up no queue. An empty update is the health check.

import { exponential, keepRunning } from '../../../../../messaging/retry.ts';
import { DNS_LIMITS } from '../../../ports/dns-limits.ts';
import { type ClusterDns, type DnsScope, failureReporter } from './cluster-dns.ts';
import { namesViewOf } from './service-names.ts';
import { type ZoneUpdate, zoneUpdateOf } from './zone-updates.ts';

/** The process' reply to an update. */
export interface DnsStatus {
  /** Why it does not listen. */
  readonly failure?: string;
  /** The last error in answering a query since the previous reply. */
  readonly queryError?: string;
}

export interface DnsConnection {
  /** Rejects if the process has exited, or hangs. One that hangs is killed. */
  send(update: ZoneUpdate): Promise<DnsStatus>;
  /** Leaves the process running. */
  close(): void;
}

export interface DnsTarget {
  readonly address: string;
  readonly domain: string;
  /** Ends the attempt to connect. */
  readonly signal: AbortSignal;
  readonly onClose: () => void;
}

/** Connects to the node's DNS process, which it starts if necessary. */
export type ConnectDns = (target: DnsTarget) => Promise<DnsConnection>;

export class SupervisedNameServer implements ClusterDns {
  servers: readonly string[] = [];
  private readonly scope: DnsScope;
  private readonly connect: ConnectDns;
  private readonly report: (reason: string | undefined) => void;
  private supervision = new AbortController();
  private running: Promise<void> = Promise.resolve();
  private opened: Promise<void> = Promise.resolve();

  constructor(scope: DnsScope, connect: ConnectDns) {
    this.scope = scope;
    this.connect = connect;
    this.report = failureReporter(scope);
  }

  open(address: string): Promise<void> {
    if (this.servers[0] === address || this.scope.signal.aborted) return this.opened;
    this.servers = [address];
    const stopped = this.stop();
    this.supervision = new AbortController();
    const { signal } = this.supervision;
    this.opened = new Promise((resolve) => {
      this.running = stopped.then(() => this.supervise(address, signal, resolve)).then(resolve);
    });
    return this.opened;
  }

  /** The process keeps serving. None is started after this has resolved. */
  stop(): Promise<void> {
    this.supervision.abort();
    return this.running;
  }

  private supervise(address: string, signal: AbortSignal, onAttempt: () => void): Promise<void> {
    const { clock, trace } = this.scope;
    const onStatus = ({ failure, queryError }: DnsStatus) => {
      if (queryError) trace.log('error', 'failed to answer a DNS query', { error: queryError });
      this.report(failure);
      onAttempt();
    };
    const { restartInitialMs, restartMaxMs, checkMs } = DNS_LIMITS.process;
    const delayMs = exponential(restartInitialMs, restartMaxMs);
    const onError = (error: unknown) => onStatus({ failure: (error as Error).message });
    return keepRunning({ clock, delayMs, onError }, signal, (progressed) => {
      const stableAt = clock.monotonic() + checkMs;
      return this.sendUpdates(address, signal, (status) => {
        onStatus(status);
        if (clock.monotonic() >= stableAt) progressed();
      });
    });
  }

  private async sendUpdates(
    address: string,
    signal: AbortSignal,
    onStatus: (status: DnsStatus) => void,
  ): Promise<void> {
    const { clock, services, resolver } = this.scope;
    const view = namesViewOf(services);
    let idle = new AbortController();
    const wake = () => idle.abort();
    const connection = await this.connect({ address, domain: resolver.clusterDomain, signal, onClose: wake });
    const changed = new Set<string>();
    const unsubscribe = view.onChange((key) => {
      changed.add(key);
      wake();
    });
    const ended = new AbortController();
    const close = () => connection.close();
    signal.addEventListener('abort', close);
    void services.waitForSync(ended.signal).then(wake);
    try {
      let hasSentAll = false;
      while (!signal.aborted) {
        idle = new AbortController();
        const update = zoneUpdateOf(view, hasSentAll ? changed : undefined);
        changed.clear();
        hasSentAll = view.hasSynced;
        onStatus(await connection.send(update));
        await clock.sleep(DNS_LIMITS.process.checkMs, idle.signal);
      }
    } finally {
      signal.removeEventListener('abort', close);
      ended.abort();
      unsubscribe();
      close();
    }
  }
}
