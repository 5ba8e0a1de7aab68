// A node's resource reservations. Only the node knows them, so it grants or refuses each offer. It never reserves the
// same resources twice, and never admits two pods with conflicting anti-affinity. A reservation expires unless a run
// request follows, which commits it until the pod terminates or is removed.
import type { Clock } from '../../../../messaging/ports.ts';
import { type PodRequests, PROMISE_MS } from '../../../../schemas/protocols/node.ts';
import { type Beside, standsAgainst, TOO_NEAR } from '../../../pod/scheduling/beside.ts';
import { areSame, lacksOf, NO_PORTS } from '../../../pod/scheduling/resources.ts';
import type { Room } from '../../../pod/scheduling/scene.ts';

export type NodeCapacity = Room;

interface Promised {
  readonly requests: PodRequests;
  readonly beside: Beside;
  /** Expiry in monotonic milliseconds. Undefined once the reservation is committed. */
  readonly until: number | undefined;
}

/** The default for an offer without a namespace, labels or anti-affinity terms. */
const NOBODY: Beside = { namespace: '', labels: {}, repels: [] };

export class Promises {
  private readonly own: NodeCapacity;
  private capacity: NodeCapacity;
  private readonly clock: Clock;
  private readonly promised = new Map<string, Promised>();
  private readonly extended = new Map<string, number>();
  private cpuMillis = 0;
  private memoryBytes = 0;
  private storageBytes = 0;
  /** The number of reservations with anti-affinity terms. */
  private repelling = 0;

  constructor(capacity: NodeCapacity, clock: Clock) {
    this.own = capacity;
    this.capacity = capacity;
    this.clock = clock;
  }

  get used() {
    const { cpuMillis, memoryBytes, storageBytes, extended } = this;
    return { cpuMillis, memoryBytes, storageBytes, extended, pods: this.promised.size };
  }

  /** Adds the extended resources that clients have written into the Node's status. */
  advertise(extended: Readonly<Record<string, number>>): void {
    this.capacity = { ...this.own, extended: { ...extended, ...this.own.extended } };
  }

  /** Reserves resources, or returns all reasons for refusing, with Kubernetes' messages. A pod may repeat its offer. */
  offer(uid: string, requests: PodRequests, beside: Beside = NOBODY): readonly string[] {
    if (this.isCommitted(uid)) return [];
    this.release(uid);
    const reasons = this.refusal(requests, beside);
    if (reasons.length === 0) this.add(uid, { requests, beside, until: this.clock.monotonic() + PROMISE_MS });
    return reasons;
  }

  /** Commits a reservation. Without one, the pod must still fit. Returns all reasons for refusing. */
  commit(uid: string, requests: PodRequests, beside: Beside = NOBODY): readonly string[] {
    if (this.isCommitted(uid)) return [];
    // Prefers the offer's anti-affinity terms, which are more complete.
    const known = this.promised.get(uid)?.beside ?? beside;
    this.release(uid);
    const reasons = this.refusal(requests, known);
    if (reasons.length === 0) this.add(uid, { requests, beside: known, until: undefined });
    return reasons;
  }

  /** Commits the resources of a running pod, even if they exceed the capacity. */
  adopt(uid: string, requests: PodRequests, beside: Beside = NOBODY): void {
    this.release(uid);
    this.add(uid, { requests, beside, until: undefined });
  }

  release(uid: string): void {
    const known = this.promised.get(uid);
    if (!known) return;
    this.promised.delete(uid);
    this.count(known, -1);
  }

  private isCommitted(uid: string): boolean {
    const known = this.promised.get(uid);
    return known !== undefined && known.until === undefined;
  }

  private refusal(requests: PodRequests, beside: Beside): readonly string[] {
    const look = () => {
      const lacks = lacksOf(requests, this.capacity, this.used).map(({ reason }) => reason);
      if (!this.arePortsFree(requests.hostPorts)) lacks.push(NO_PORTS);
      if (this.isRepelled(beside)) lacks.push(TOO_NEAR);
      return lacks;
    };
    const reasons = look();
    return reasons.length > 0 && this.dropLapsed() ? look() : reasons;
  }

  private arePortsFree(wanted: PodRequests['hostPorts']): boolean {
    if (wanted.length === 0) return true;
    for (const { requests } of this.promised.values()) {
      if (requests.hostPorts.some((taken) => wanted.some((port) => areSame(taken, port)))) return false;
    }
    return true;
  }

  private isRepelled(beside: Beside): boolean {
    if (beside.repels.length === 0 && this.repelling === 0) return false;
    for (const other of this.promised.values()) if (standsAgainst(beside, other.beside)) return true;
    return false;
  }

  private add(uid: string, promised: Promised): void {
    this.promised.set(uid, promised);
    this.count(promised, 1);
  }

  private count({ requests, beside }: Promised, sign: 1 | -1): void {
    const { cpuMillis, memoryBytes, storageBytes = 0, extended = {} } = requests;
    this.cpuMillis += sign * cpuMillis;
    this.memoryBytes += sign * memoryBytes;
    this.storageBytes += sign * storageBytes;
    for (const name in extended) {
      this.extended.set(name, (this.extended.get(name) ?? 0) + sign * extended[name]!);
    }
    if (beside.repels.length > 0) this.repelling += sign;
  }

  /** Releases expired reservations. Returns true if there were any. */
  private dropLapsed(): boolean {
    const now = this.clock.monotonic();
    const before = this.promised.size;
    for (const [uid, { until }] of this.promised) if (until !== undefined && until <= now) this.release(uid);
    return this.promised.size < before;
  }
}
