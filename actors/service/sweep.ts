// Finds leaked IPs and ports: those allocated for a Service that was never stored, or whose host crashed before
// releasing them. An allocation counts as leaked only once a paused host can no longer store the Service that it is
// for.

import { type ActorId, idOfKey, keyOf } from '../../messaging/identity.ts';
import type { Bucket, Timer } from '../../messaging/ports.ts';
import { readModel } from '../kernel/dispatch/read-model.ts';
import type { Notify, SourceHost } from '../kernel/dispatch/watch.ts';
import { type ActorRecord, decodeRecord } from '../kernel/store/record.ts';
import type { Change } from '../kernel/store/view-entry.ts';
import { CLAIM_PLURALS, type ClaimKind, type ClaimSpec, claimIn, free } from './claim-key.ts';
import { FIRST_SERVICE } from './first.ts';
import { heldIn, isIn } from './held.ts';

/** How long an allocation may exist without its Service before it counts as leaked. */
export const UNHELD_MS = 60_000;
const SERVICES = 'services';
const KINDS = Object.keys(CLAIM_PLURALS) as ClaimKind[];

export interface Claim {
  readonly key: string;
  readonly revision: number;
  readonly kind: ClaimKind;
  readonly spec: ClaimSpec;
  /** Monotonic time since which its Service has not used the allocation. */
  unheldSince: number | undefined;
}

const serviceOf = ({ namespace, service }: ClaimSpec): ActorId => ({
  plural: SERVICES,
  namespace,
  name: service,
});

export class ClaimSweep {
  private readonly host: SourceHost;
  private readonly notify: Notify;
  private readonly claims = new Map<string, Claim>();
  private readonly byService = new Map<string, Set<Claim>>();
  private readonly stopListening: () => void;
  private timer: Timer | undefined;
  private stopped = false;

  constructor(host: SourceHost, notify: Notify) {
    this.notify = notify;
    this.host = host;
    const plurals = [SERVICES, ...Object.values(CLAIM_PLURALS)];
    this.stopListening = host.view.onEach(plurals, (change) => this.take(change));
  }

  stop(): void {
    this.stopped = true;
    this.stopListening();
    this.timer?.cancel();
  }

  private take({ key, revision, now }: Change): void {
    const { plural } = idOfKey(key);
    if (plural === SERVICES) {
      for (const claim of this.byService.get(key) ?? []) this.judge(claim, now?.record);
      return;
    }
    this.drop(key);
    if (!now) return;
    const spec = claimIn(now.record);
    const kind = KINDS.find((one) => CLAIM_PLURALS[one] === plural)!;
    const claim: Claim = { key, revision, kind, spec, unheldSince: undefined };
    const service = keyOf(serviceOf(spec));
    this.claims.set(key, claim);
    this.byService.set(service, (this.byService.get(service) ?? new Set()).add(claim));
    this.judge(claim, this.host.view.get(service)?.record);
  }

  private drop(key: string): void {
    const claim = this.claims.get(key);
    if (!claim) return;
    this.claims.delete(key);
    const service = keyOf(serviceOf(claim.spec));
    const others = this.byService.get(service);
    others?.delete(claim);
    if (others?.size === 0) this.byService.delete(service);
  }

  private judge(claim: Claim, service: ActorRecord | undefined): void {
    if (isHeld(claim, service)) claim.unheldSince = undefined;
    else {
      claim.unheldSince ??= this.host.world.clock.monotonic();
      this.lookIn(UNHELD_MS);
    }
  }

  private lookIn(ms: number): void {
    if (this.stopped || this.timer) return;
    this.timer = this.host.world.clock.after(ms, () => {
      this.timer = undefined;
      this.notify(FIRST_SERVICE);
      if ([...this.claims.values()].some(({ unheldSince }) => unheldSince !== undefined))
        this.lookIn(UNHELD_MS);
    });
  }

  /** Returns the allocations whose grace period has expired. */
  due(): Claim[] {
    const now = this.host.world.clock.monotonic();
    return [...this.claims.values()].filter(({ unheldSince = now }) => now - unheldSince >= UNHELD_MS);
  }
}

export const leaks = readModel((host, notify) => new ClaimSweep(host, notify));

/** Reads the Service from the store first, since the view may lag. */
export async function freeLeaked(bucket: Bucket, claim: Claim): Promise<void> {
  const entry = await bucket.get(keyOf(serviceOf(claim.spec)));
  const service = entry?.operation === 'put' ? decodeRecord(entry.value, entry.key) : undefined;
  if (!isHeld(claim, service)) await free(bucket, claim.key, claim.revision);
}

function isHeld({ kind, spec }: Claim, service: ActorRecord | undefined): boolean {
  return isIn(heldIn(service), { kind, value: spec.value });
}
