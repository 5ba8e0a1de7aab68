// Makes a pod's NATS clients reconnect after its credential was replaced. Some clients close for good when the server
// says that a credential has expired or is revoked, but all of them reconnect after a lost connection. So the node
// closes the connections that were open at the replacement, at the time that the signing host has chosen.
import type { Timer } from '../../../../messaging/ports.ts';
import { afterEitherClock } from '../../../../messaging/wall-clock.ts';
import type { NodeSupport, PodCredential } from '../../../../schemas/protocols/nats-identity.ts';
import type { NatsConnections } from '../../ports/proxy.ts';

import { cgroupOf } from '../pod/sandbox.ts';
import type { PodVolumesOptions } from './options.ts';

/** A client gets at least the other half of the lifetime, and so does an outage of the signing hosts. */
const RENEW_AT = 0.5;

/** The oldest credential that a new connection can have. Empty if it is unknown. Times are epoch milliseconds. */
export interface InUse {
  readonly version?: string;
  readonly renewAt?: number;
  readonly expiresAt?: number;
}

interface Listeners {
  /** Called when the result of `support` has lost `canReconnect`. */
  onUnable(): void;
  /** Called when the connections with a previous credential are closed. */
  onClosed(): void;
}

export class NatsReconnects {
  private readonly options: PodVolumesOptions;
  private readonly listeners: Listeners;
  private inFile: InUse = {};
  /** The next turn, and when the credential of the oldest connection that it closes expires. */
  private pending: { readonly at: number; readonly timer: Timer; readonly expiresAt?: number } | undefined;
  private hasFailed = false;
  private isStopped = false;

  constructor(options: PodVolumesOptions, listeners: Listeners) {
    this.options = options;
    this.listeners = listeners;
  }

  /** What the next agent needs to leave the connections open. Empty while some of them have to be closed. */
  get inUse(): InUse {
    return this.pending || this.hasFailed ? {} : this.inFile;
  }

  /** Zero if the renewal is due. */
  get untilRenewalMs(): number {
    return Math.max((this.inFile.renewAt ?? 0) - this.options.node.clock.now(), 0);
  }

  resume(inUse: InUse): void {
    this.inFile = inUse;
  }

  /** Whether the connections can keep the credential that they have, although this one was issued. */
  keeps(credential: PodCredential, isDue: boolean): boolean {
    const { version, lifetimeMs, isLasting } = credential;
    if (version !== this.inFile.version) return false;
    if (isLasting) this.start(credential);
    const isShorter = this.options.node.clock.now() + lifetimeMs < (this.inFile.expiresAt ?? 0);
    return isLasting || (!isDue && this.untilRenewalMs > 0 && !isShorter);
  }

  /** What the node tells the signing host. */
  support(hasFiles: boolean): NodeSupport {
    const canReconnect =
      this.options.node.natsIdentities!.relay.connectionsOf !== undefined && !this.hasFailed;
    const replaces = { version: this.inFile.version, validMs: this.validMs() };
    return { canReconnect, replaces: hasFiles ? replaces : undefined };
  }

  /** Notes a credential that has just been issued. A saved one has an unknown age. */
  start({ version, lifetimeMs }: PodCredential, isSaved = false): void {
    const now = this.options.node.clock.now();
    this.inFile = isSaved
      ? {}
      : { version, renewAt: now + lifetimeMs * RENEW_AT, expiresAt: now + lifetimeMs };
  }

  /** Calls `write` to replace the files, and schedules the turn. `servers` are those that the pod knows. */
  async replace(
    credential: PodCredential,
    servers: readonly string[],
    write: () => Promise<void>,
  ): Promise<void> {
    const { clock } = this.options.node;
    const turn = clock.now() + (credential.reconnectAfterMs ?? this.validMs() / 2);
    // Troupe's own client connects again as soon as it sees new files, and must keep those connections.
    const early = credential.actors && (await this.find(servers));
    await write();
    const connections = credential.actors ? early : await this.find(servers);
    const { expiresAt } = this.pending ?? this.inFile;
    const at = Math.min(turn, this.pending?.at ?? turn);
    this.start(credential);
    if (!connections || this.isStopped) return;
    this.pending?.timer.cancel();
    const timer = afterEitherClock(clock, Math.max(at - clock.now(), 0), () => {
      this.pending = undefined;
      connections.close().then(
        () => {
          this.hasFailed = false;
          this.listeners.onClosed();
        },
        (error: Error) => this.report(error),
      );
    });
    this.pending = { expiresAt, at, timer };
  }

  stop(): void {
    this.isStopped = true;
    this.pending?.timer.cancel();
  }

  private validMs(): number {
    const { expiresAt = 0 } = this.pending ?? this.inFile;
    return Math.max(expiresAt - this.options.node.clock.now(), 0);
  }

  private async find(servers: readonly string[]): Promise<NatsConnections | undefined> {
    const { node, pod, sandbox } = this.options;
    const found = sandbox();
    if (!found) return undefined;
    const cgroup = pod().spec!.hostNetwork ? cgroupOf(node, pod().metadata.uid!) : undefined;
    const network = { uid: pod().metadata.uid!, ips: found.ips, pid: found.pid, cgroup };
    const connections = await node
      .natsIdentities!.relay.connectionsOf?.(network, servers)
      .catch((error: Error) => {
        if (sandbox()?.id === found.id) this.report(error);
        return undefined;
      });
    // The connections have ended with their sandbox.
    return (
      connections && { close: async () => (sandbox()?.id === found.id ? connections.close() : undefined) }
    );
  }

  private report({ message }: Error): void {
    if (this.isStopped || !this.options.sandbox()) return;
    const text = `cannot close the NATS connections that use the previous credential: ${message}`;
    this.options.recordEvent('Warning', 'FailedNatsCredential', text);
    if (this.hasFailed) return;
    this.hasFailed = true;
    this.listeners.onUnable();
  }
}
