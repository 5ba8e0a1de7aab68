// The lease under which a node holds its load balancer IPs, so that it has given them up before the hosts find it late
// and assign them to another node (decision 92).
//
// Each second the node sends a heartbeat, and then looks for proof that it is not cut off: a read of the store or,
// failing that, a TCP answer from the computers of all NATS servers but one. The second proof needs neither a
// host nor a running server, so their outage ends no lease.
//
// To take an address, also after its own lease has ended, the node checks that no other computer answers ARP for it,
// claims it in a heartbeat, and then reads the assignment from the store. Its watch may be out of date.
// An answer delays it only for as long as a former holder could keep the address.

import type { Bus, Timer } from '../../../../../messaging/ports.ts';
import { hasCode } from '../../../../../schemas/errors.ts';
import { ADDRESS_LEASE_MS } from '../../../../../schemas/protocols/node-heartbeat.ts';
import type { Service } from '../../../../../schemas/service/kind.ts';
import { ADDRESS_LIFETIME_SECONDS, type AddressLeases } from '../../../ports/announced-addresses.ts';
import type { AgentClient } from '../../api/agent-client.ts';
import type { NodeScope } from '../../scope.ts';
import { isAddress } from './compile.ts';

const RENEW_MS = 1_000;
/** The wait for the store before the servers are probed. */
const READ_MS = 700;
/** A proof that takes longer may have come after a partition healed, in which its heartbeat was lost. */
const PROMPT_MS = 100;
/** The driver rounds a lifetime down to whole seconds, and an address must not expire before the lease. */
const ROUNDING_MS = 1_000;
/** An address that is answered for this long is not just waiting to expire on its former node. */
const CONFLICT_MS = 10_000;
/** No node keeps an address this long without renewing it, so what still answers is another device. */
const FOREIGN_MS = (ADDRESS_LIFETIME_SECONDS + 5) * 1_000;

export interface AddressLeaseOptions {
  readonly scope: Pick<NodeScope, 'node' | 'clock' | 'trace' | 'limits'>;
  readonly bus: Bus;
  readonly client: AgentClient;
  readonly driver: AddressLeases;
  readonly sendHeartbeat: () => void;
  /** The addresses that the watch shows as assigned to this node, by Service key. */
  readonly assigned: ReadonlyMap<string, readonly string[]>;
  /** Called when the lease is renewed, ends, or covers other addresses. */
  readonly onChange: () => void;
  /** Called once for a Service whose address another computer keeps. */
  readonly onConflict: (key: string, reason: string) => void;
}

export class AddressLease {
  /** False until the store has confirmed or refuted the first assignments. */
  hasReadAssignments = false;
  private readonly options: AddressLeaseOptions;
  private readonly held = new Set<string>();
  /** The Services for whose addresses another computer answers. */
  private conflicts = new Map<string, { readonly since: number; isReported: boolean }>();
  private expiresAt = Number.NEGATIVE_INFINITY;
  /** Since when the servers have been running without a connection from this agent. */
  private refusedSince: number | undefined;
  private nextRound: Timer | undefined;
  private expiry: Timer | undefined;
  private isTaking = false;
  private isStopped = false;

  constructor(options: AddressLeaseOptions) {
    this.options = options;
  }

  /** The addresses that the computer may announce now, sorted. */
  addresses(): string[] {
    return this.options.scope.clock.monotonic() < this.expiresAt ? [...this.held].sort() : [];
  }

  /** The lifetime to give them, in case this process stops running. */
  lifetimeMs(): number {
    return Math.max(0, this.expiresAt - this.options.scope.clock.monotonic() + ROUNDING_MS);
  }

  onAssignmentsChanged(): void {
    const assigned = new Set([...this.options.assigned.values()].flat());
    for (const address of this.held) if (!assigned.has(address)) this.held.delete(address);
    // Changes that arrive together start one round.
    if (assigned.size > this.held.size) this.schedule(this.options.scope.limits.rulesDebounceMs);
  }

  stop(): void {
    this.isStopped = true;
    this.nextRound?.cancel();
    this.expiry?.cancel();
  }

  /**
   * Whether every host that can commit could hear the last heartbeat. The store alone does not show that, because the
   * only host stops together with the agent of its computer.
   */
  async reachesHosts(): Promise<boolean> {
    const isConnected = () => this.options.bus.status === 'connected';
    if (!isConnected()) return false;
    return (await this.reachesStore()) || ((await this.reachesServers()) && isConnected());
  }

  /**
   * Whether a read of the store succeeds in time. Its request follows the last heartbeat on the same connection.
   * It reads the Service of a held address, and drops that address if it has moved.
   */
  private async reachesStore(): Promise<boolean> {
    const assigned = [...this.options.assigned];
    const [key, addresses = []] = assigned.find(([, all]) => all.some((one) => this.held.has(one))) ?? [];
    if (key === undefined) return false;
    return new Promise((resolve) => {
      const timer = this.options.scope.clock.after(READ_MS, () => resolve(false));
      const end = (isRead: boolean) => () => {
        timer.cancel();
        resolve(isRead);
      };
      const dropMoved = (stored: readonly string[]) => {
        for (const one of addresses) if (!stored.includes(one)) this.held.delete(one);
      };
      this.readAssignment(key).then(dropMoved).then(end(true), end(false));
    });
  }

  private schedule(delayMs: number): void {
    this.nextRound?.cancel();
    if (!this.isStopped) this.nextRound = this.options.scope.clock.after(delayMs, () => this.round());
  }

  private round(): void {
    const { scope, client, assigned, sendHeartbeat } = this.options;
    if (assigned.size === 0) return;
    this.schedule(RENEW_MS);
    // Without the node name, this computer sends no heartbeats.
    if (client.epoch === undefined) return;
    const startedAt = scope.clock.monotonic();
    const onError = (error: unknown) =>
      scope.trace.log('debug', 'failed to confirm load balancer IPs', { error: String(error) });
    this.endIfExpired();
    sendHeartbeat();
    if (this.held.size > 0) this.renew(startedAt).catch(onError);
    if (!this.isTaking) this.take(startedAt).catch(onError);
  }

  private async renew(startedAt: number): Promise<void> {
    if (await this.reachesStore()) this.refusedSince = undefined;
    else if (this.isStopped || !(await this.reachesServers())) return;
    const { scope, sendHeartbeat } = this.options;
    if (scope.clock.monotonic() - startedAt > PROMPT_MS) sendHeartbeat();
    this.extend(startedAt, []);
  }

  /**
   * Any two servers may be a majority of the store's three replicas, so at most one may be out of reach. False also if
   * the servers run but keep refusing this agent, as after its credential was revoked.
   */
  private async reachesServers(): Promise<boolean> {
    const { scope, bus, driver } = this.options;
    const states = await driver.probeServers();
    const needed = Math.max(1, states.length - 1);
    const running = states.filter((state) => state === 'running');
    const now = scope.clock.monotonic();
    const isRefused = bus.status !== 'connected' && running.length >= needed;
    this.refusedSince = isRefused ? (this.refusedSince ?? now) : undefined;
    if (now - (this.refusedSince ?? now) >= scope.limits.disconnectThresholdMs) return false;
    return states.filter((state) => state !== 'unreachable').length >= needed;
  }

  private async take(startedAt: number): Promise<void> {
    const { assigned, driver, sendHeartbeat } = this.options;
    const missing = [...assigned].filter(([, addresses]) => addresses.some((one) => !this.held.has(one)));
    if (missing.length === 0) return this.noteConflicts([]);
    this.isTaking = true;
    try {
      const probed = missing.flatMap(([, addresses]) => addresses);
      // The first read shows that the hosts are in reach, so that the claim is not lost.
      const [found] = await Promise.all([driver.answered(probed), this.readAssignment(missing[0]![0])]);
      if (this.isStopped) return;
      const answered = new Set(found);
      sendHeartbeat();
      const stored = await Promise.all(missing.map(([key]) => this.readAssignment(key)));
      const confirmed = missing.map(([key, addresses], index) => {
        const isCurrent = (one: string) => stored[index]!.includes(one) && assigned.get(key)?.includes(one);
        return { key, addresses: addresses.filter(isCurrent) };
      });
      this.noteConflicts(confirmed.filter(({ addresses }) => addresses.some((one) => answered.has(one))));
      this.hasReadAssignments = true;
      const taken = confirmed.flatMap(({ key, addresses }) => {
        const isForeign = startedAt - (this.conflicts.get(key)?.since ?? startedAt) >= FOREIGN_MS;
        return addresses.filter((one) => isForeign || !answered.has(one));
      });
      this.extend(startedAt, taken);
    } finally {
      this.isTaking = false;
    }
  }

  private async readAssignment(key: string): Promise<string[]> {
    const { scope, client } = this.options;
    const [namespace = '', name = ''] = key.split('/');
    try {
      const service = await client.callApi('get', { plural: 'services', namespace, name });
      return assignedAddresses(service as Service, scope.node);
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) return [];
      throw error;
    }
  }

  private noteConflicts(services: readonly { readonly key: string }[]): void {
    const { scope, onConflict } = this.options;
    const now = scope.clock.monotonic();
    this.conflicts = new Map(
      services.map(({ key }) => [key, this.conflicts.get(key) ?? { since: now, isReported: false }]),
    );
    for (const [key, conflict] of this.conflicts) {
      if (conflict.isReported || now - conflict.since < CONFLICT_MS) continue;
      conflict.isReported = true;
      onConflict(key, `another machine answers ARP for it; waiting for up to ${FOREIGN_MS / 1_000} s`);
    }
  }

  /** A lease that has ended is not extended: its addresses must be taken again. */
  private extend(startedAt: number, taken: readonly string[]): void {
    const { scope, onChange } = this.options;
    if (this.isStopped) return;
    this.endIfExpired();
    this.expiresAt = Math.max(this.expiresAt, startedAt + ADDRESS_LEASE_MS);
    const leftMs = this.expiresAt - scope.clock.monotonic();
    if (leftMs <= 0) return;
    if (startedAt + ADDRESS_LEASE_MS > scope.clock.monotonic()) for (const one of taken) this.held.add(one);
    this.expiry?.cancel();
    this.expiry = scope.clock.after(leftMs, () => this.end());
    onChange();
  }

  private endIfExpired(): void {
    if (this.options.scope.clock.monotonic() >= this.expiresAt) this.end();
  }

  private end(): void {
    const { scope, onChange } = this.options;
    if (this.held.size === 0) return;
    const message = 'releasing load balancer IPs: this node was cut off or stalled, and could not renew them';
    scope.trace.log('warn', message, { addresses: [...this.held].join(', ') });
    this.held.clear();
    onChange();
  }
}

export function assignedAddresses(service: Service | undefined, node: string): string[] {
  const { announcedBy, ingress = [] } = service?.status?.loadBalancer ?? {};
  if (service?.spec?.type !== 'LoadBalancer' || announcedBy !== node) return [];
  return ingress.map(({ ip = '' }) => ip).filter(isAddress);
}
