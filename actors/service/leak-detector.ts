// Finds leaked IPs and ports: those allocated for a Service that was never stored, or whose host crashed before
// releasing them. An allocation counts as leaked only once a paused host can no longer store the Service that it is
// for.

import { type ActorId, keyOf } from '../../messaging/identity.ts';
import type { Bucket, Timer } from '../../messaging/ports.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { type Notify, readModel, type SourceHost } from '../resources/index.ts';
import { type ActorRecord, type Change, decodeRecord, isChangeOf } from '../runtime/index.ts';
import {
  ALLOCATION_PLURALS,
  type AllocationKind,
  type AllocationSpec,
  allocationSpecOf,
  deleteAllocation,
} from './allocation-records.ts';
import { allocationsInRecord, includesAllocation } from './allocations.ts';
import { KUBERNETES_SERVICE_KEY } from './kubernetes-service.ts';

/** How long an allocation may exist without its Service before it counts as leaked. */
export const LEAK_GRACE_MS = 60_000;
const SERVICES = 'services';
const KINDS = Object.keys(ALLOCATION_PLURALS) as AllocationKind[];

export interface TrackedAllocation {
  readonly key: string;
  readonly revision: number;
  readonly kind: AllocationKind;
  readonly spec: AllocationSpec;
  /** Monotonic time since which its Service has not used the allocation. */
  unusedSince: number | undefined;
}

const serviceOf = ({ namespace, service }: AllocationSpec): ActorId => ({
  plural: SERVICES,
  namespace,
  name: service,
});

export class LeakDetector {
  private readonly host: SourceHost;
  private readonly notify: Notify;
  private readonly allocations = new Map<string, TrackedAllocation>();
  private readonly byService = new Map<string, Set<TrackedAllocation>>();
  private readonly stopListening: () => void;
  private timer: Timer | undefined;
  private stopped = false;

  constructor(host: SourceHost, notify: Notify) {
    this.notify = notify;
    this.host = host;
    const plurals = [SERVICES, ...Object.values(ALLOCATION_PLURALS)];
    this.stopListening = host.view.onEach(plurals, (change) => this.onChange(change));
  }

  stop(): void {
    this.stopped = true;
    this.stopListening();
    this.timer?.cancel();
  }

  private onChange(change: Change): void {
    if (isChangeOf(change, SERVICES)) {
      for (const allocation of this.byService.get(change.key) ?? [])
        this.checkInUse(allocation, change.now?.record);
    }
    for (const kind of KINDS) {
      if (isChangeOf(change, ALLOCATION_PLURALS[kind])) this.onAllocation(kind, change);
    }
  }

  private onAllocation(
    kind: AllocationKind,
    { key, revision, now }: Change<KubeObject<AllocationSpec>>,
  ): void {
    this.untrack(key);
    if (!now) return;
    const spec = allocationSpecOf(now.record);
    const allocation: TrackedAllocation = { key, revision, kind, spec, unusedSince: undefined };
    const service = keyOf(serviceOf(spec));
    this.allocations.set(key, allocation);
    this.byService.set(service, (this.byService.get(service) ?? new Set()).add(allocation));
    this.checkInUse(allocation, this.host.view.get(service)?.record);
  }

  private untrack(key: string): void {
    const allocation = this.allocations.get(key);
    if (!allocation) return;
    this.allocations.delete(key);
    const service = keyOf(serviceOf(allocation.spec));
    const others = this.byService.get(service);
    others?.delete(allocation);
    if (others?.size === 0) this.byService.delete(service);
  }

  private checkInUse(allocation: TrackedAllocation, service: ActorRecord | undefined): void {
    if (isInUse(allocation, service)) allocation.unusedSince = undefined;
    else {
      allocation.unusedSince ??= this.host.world.clock.monotonic();
      this.scheduleSweep(LEAK_GRACE_MS);
    }
  }

  private scheduleSweep(ms: number): void {
    if (this.stopped || this.timer) return;
    this.timer = this.host.world.clock.after(ms, () => {
      this.timer = undefined;
      this.notify(KUBERNETES_SERVICE_KEY);
      if ([...this.allocations.values()].some(({ unusedSince }) => unusedSince !== undefined))
        this.scheduleSweep(LEAK_GRACE_MS);
    });
  }

  /** Returns the allocations whose grace period has expired. */
  due(): TrackedAllocation[] {
    const now = this.host.world.clock.monotonic();
    return [...this.allocations.values()].filter(
      ({ unusedSince = now }) => now - unusedSince >= LEAK_GRACE_MS,
    );
  }
}

export const leaks = readModel((host, notify) => new LeakDetector(host, notify));

/** Reads the Service from the store first, since the view may lag. */
export async function freeLeaked(bucket: Bucket, allocation: TrackedAllocation): Promise<void> {
  const entry = await bucket.get(keyOf(serviceOf(allocation.spec)));
  const service = entry?.operation === 'put' ? decodeRecord(entry.value, entry.key) : undefined;
  if (!isInUse(allocation, service)) await deleteAllocation(bucket, allocation.key, allocation.revision);
}

function isInUse({ kind, spec }: TrackedAllocation, service: ActorRecord | undefined): boolean {
  return includesAllocation(allocationsInRecord(service), { kind, value: spec.value });
}
