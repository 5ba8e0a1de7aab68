// Events of the Service actor, in addition to the kernel's. Each codec defines both the wire format and the machine
// event.

import * as t from 'io-ts';
import type { TrackedAllocation } from './leak-detector.ts';
import { BalancerAssignment } from './load-balancer/assignment.ts';
import type { MoveReason } from './load-balancer/moves.ts';

const kinds = t.union([t.literal('address'), t.literal('port'), t.literal('balancer')]);
const HeldAllocation = t.type({ kind: kinds, value: t.string }, 'Held');

/** These allocations, which the Service no longer needs, were released. */
export const ServiceReleased = t.type(
  { type: t.literal('service.released'), released: t.array(HeldAllocation) },
  'ServiceReleased',
);

/** The Service's load balancer assignment changed. */
export const ServiceBalanced = t.type(
  { type: t.literal('service.balanced'), balanced: BalancerAssignment },
  'ServiceBalanced',
);

export const ServiceMessage = t.union([ServiceReleased, ServiceBalanced]);

export type ServiceEvent =
  | t.TypeOf<typeof ServiceReleased>
  | (t.TypeOf<typeof ServiceBalanced> & { readonly reason?: MoveReason })
  | { readonly type: 'service.addressesFree'; readonly addresses: readonly string[]; readonly node?: string }
  | { readonly type: 'service.leaked'; readonly leaked: readonly TrackedAllocation[] };
