// Events of the Service actor, in addition to the kernel's. Each codec defines both the wire format and the machine
// event.

import * as t from 'io-ts';
import { Balanced } from './load-balancer/balanced.ts';
import type { Claim } from './sweep.ts';

const kinds = t.union([t.literal('address'), t.literal('port'), t.literal('balancer')]);
const Held = t.type({ kind: kinds, value: t.string }, 'Held');

/** These allocations, which the Service no longer needs, were released. */
export const ServiceReleased = t.type(
  { type: t.literal('service.released'), released: t.array(Held) },
  'ServiceReleased',
);

/** The Service's load balancer assignment changed. */
export const ServiceBalanced = t.type(
  { type: t.literal('service.balanced'), balanced: Balanced },
  'ServiceBalanced',
);

export const ServiceTold = t.union([ServiceReleased, ServiceBalanced]);

export type ServiceEvent =
  | t.TypeOf<typeof ServiceTold>
  | { readonly type: 'service.addressesFree'; readonly addresses: readonly string[]; readonly node?: string }
  | { readonly type: 'service.leaked'; readonly leaked: readonly Claim[] };
