// The limits that a gateway and a host's NATS API both apply: seats by priority level, queueing delay, open streams,
// and turns for large transfers. See docs/reference/flow-control.md.

import type { Clock } from '../../messaging/ports.ts';
import { type Family, family, LabeledCounter } from '../../messaging/telemetry/metrics.ts';
import { serviceAccountOf, type UserInfo } from '../../schemas/access/user.ts';
import { FairQueue, type FairQueueOptions } from './fair-queue.ts';
import { OverloadQueue } from './overload-queue.ts';
import { Pacer } from './pacer.ts';
import { PriorityLevels } from './priority-levels.ts';

/** A request or response of this size is a transfer, and takes turns with the tenant's other ones. */
export const LARGE_BYTES = 64 * 1024;
/** The most that a page of a list has, unless it is a single object. One tenant transfers this much at a time. */
export const TURN_BYTES = 1024 * 1024;
/** A turn ends after this long, so that a slow webhook or client does not hold up the next transfer. */
export const MAX_TURN_MS = 1_000;
/** Pages of lists and large responses are processed for this long at a time. */
const SLICE_MS = 1;
/**
 * While another tenant is active, a slice or a handshake is followed by a pause this many times as long. A request
 * needs several turns of the event loop, and should not have to wait in each of them.
 */
export const PAUSE_FACTOR = 3;
/** A tenant counts as active for this long after a request. */
const ACTIVE_MS = 1_000;
const TRANSFER_QUEUES = { flowQueue: 4_096, levelQueue: 16_384 };

export interface FlowControlOptions {
  readonly clock: Clock;
  /** The watches and other streams of all limited users. */
  readonly streams: number;
  /** Resolves when what was sent has left the process, and other work has had a turn. */
  readonly flush: () => Promise<void>;
}

/** The unit of per-user limits. A team can create many ServiceAccounts, so those of a namespace count as one. */
export function tenantOf({ username }: UserInfo): string {
  const account = serviceAccountOf(username);
  return account ? `namespace/${account.namespace}` : `user/${username}`;
}

export class FlowControl {
  readonly clock: Clock;
  readonly levels: PriorityLevels;
  readonly overload: OverloadQueue;
  readonly streams: FairQueue;
  readonly transfers: FairQueue;
  /** Its flows are tenants. */
  readonly pacer: Pacer;
  private readonly flush: () => Promise<void>;
  private readonly rejected = new LabeledCounter('limit', 'priority_level');
  /** The last two tenants that sent requests. */
  private latest = { tenant: '', at: Number.NEGATIVE_INFINITY };
  private previous = this.latest;

  constructor({ clock, streams, flush }: FlowControlOptions) {
    this.clock = clock;
    this.flush = flush;
    const pauseFactor = (tenant: string) => (this.isContended(tenant) ? PAUSE_FACTOR : 0);
    this.pacer = new Pacer({ clock, sliceMs: SLICE_MS, pauseFactor });
    this.levels = new PriorityLevels(clock, (level) => this.rejected.add(['seats', level]));
    this.overload = new OverloadQueue({
      clock,
      isContended: () => this.isContended(),
      onReject: () => this.countRejection('queueing_delay'),
    });
    this.streams = this.queue('streams', { subject: 'open watches and streams', capacity: () => streams });
    this.transfers = this.queue('transfers', {
      subject: 'large requests and responses',
      capacity: () => 2 * TURN_BYTES,
      overcommits: true,
      lengths: () => TRANSFER_QUEUES,
    });
  }

  /** Creates a queue whose rejections are counted under the label `limit`. */
  queue(limit: string, options: Omit<FairQueueOptions, 'clock'>): FairQueue {
    return new FairQueue({ ...options, clock: this.clock, onReject: () => this.countRejection(limit) });
  }

  countRejection(limit: string): void {
    this.rejected.add([limit, '']);
  }

  markActive(tenant: string): void {
    if (tenant !== this.latest.tenant) this.previous = this.latest;
    this.latest = { tenant, at: this.clock.monotonic() };
  }

  /** Whether a tenant other than this one is active. By default, whether any two are. */
  isContended(tenant = this.latest.tenant): boolean {
    const other = tenant === this.latest.tenant ? this.previous : this.latest;
    return this.clock.monotonic() - other.at < ACTIVE_MS;
  }

  /**
   * Resolves when a tenant whose turn began at `since` may start the next one. While another tenant is active, the
   * turn is followed by a pause `factor` times as long. Never rejects.
   */
  async afterTurn(tenant: string | undefined, since: number, factor = 1): Promise<void> {
    await this.flush().catch(() => {});
    const now = this.clock.monotonic();
    if (now > since && this.isContended(tenant))
      await this.clock.sleep(Math.min(factor * (now - since), MAX_TURN_MS));
  }

  families(prefix: string): Family[] {
    const byLevel = (field: 'used' | 'waiting') =>
      [...this.levels.active].map(([name, { queue }]) => ({
        labels: { priority_level: name },
        value: queue[field],
      }));
    const delay = `${prefix}_queueing_delay_seconds`;
    return [
      family(
        'histogram',
        delay,
        'Time that requests waited for CPU time.',
        this.overload.delay.samples(delay),
      ),
      family('counter', `${prefix}_rejected_requests_total`, 'Requests over a limit.', this.rejected.samples),
      family('gauge', `${prefix}_seats_in_use`, 'Requests that hold a seat.', byLevel('used')),
      family('gauge', `${prefix}_queued_requests`, 'Requests that wait for a seat.', byLevel('waiting')),
    ];
  }
}
