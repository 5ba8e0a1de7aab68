// What a node has promised. It alone knows, so it grants or refuses, and never promises the same room twice,
// nor puts pods side by side of which one repels the other. A promise lapses unless the order to run follows;
// an order makes it a commitment until the pod has ended or is gone.
import type { Clock } from '../../../../messaging/ports.ts';
import { type PodRequests, PROMISE_MS } from '../../../../schemas/protocols/node.ts';
import { type Beside, standsAgainst, TOO_NEAR } from '../../../pod/scheduling/beside.ts';
import { areSame, lacksOf, NO_PORTS } from '../../../pod/scheduling/resources.ts';
import type { Room } from '../../../pod/scheduling/scene.ts';

export type NodeCapacity = Room;

interface Promised {
  readonly requests: PodRequests;
  readonly beside: Beside;
  /** Monotonic milliseconds; undefined for a commitment. */
  readonly until: number | undefined;
}

/** Nobody in particular: an offer that does not say who asks. */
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
  /** How many of them repel others. */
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

  /** Promises the room, or says in Kubernetes' words all that is against it. The same pod may ask again. */
  offer(uid: string, requests: PodRequests, beside: Beside = NOBODY): readonly string[] {
    if (this.isCommitted(uid)) return [];
    this.release(uid);
    const reasons = this.refusal(requests, beside);
    if (reasons.length === 0) this.add(uid, { requests, beside, until: this.clock.monotonic() + PROMISE_MS });
    return reasons;
  }

  /** Turns a promise into a commitment; without a promise there has to be room. Says all that is against it. */
  commit(uid: string, requests: PodRequests, beside: Beside = NOBODY): readonly string[] {
    if (this.isCommitted(uid)) return [];
    // Whoever made the offer knew better whom the pod repels.
    const known = this.promised.get(uid)?.beside ?? beside;
    this.release(uid);
    const reasons = this.refusal(requests, known);
    if (reasons.length === 0) this.add(uid, { requests, beside: known, until: undefined });
    return reasons;
  }

  /** Takes over what runs already, room or not. */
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

  /** True when there were some. */
  private dropLapsed(): boolean {
    const now = this.clock.monotonic();
    const before = this.promised.size;
    for (const [uid, { until }] of this.promised) if (until !== undefined && until <= now) this.release(uid);
    return this.promised.size < before;
  }
}
