// What a Service hears, beside the kernel's own events. Wire codec and machine event in one.

import * as t from 'io-ts';
import { Balanced } from './load-balancer/balanced.ts';
import type { Claim } from './sweep.ts';

const kinds = t.union([t.literal('address'), t.literal('port'), t.literal('balancer')]);
const Held = t.type({ kind: kinds, value: t.string }, 'Held');

/** What it held and needed no more is free for others. */
export const ServiceReleased = t.type(
  { type: t.literal('service.released'), released: t.array(Held) },
  'ServiceReleased',
);

/** What its load balancer has for it. */
export const ServiceBalanced = t.type(
  { type: t.literal('service.balanced'), balanced: Balanced },
  'ServiceBalanced',
);

export const ServiceTold = t.union([ServiceReleased, ServiceBalanced]);

export type ServiceEvent =
  | t.TypeOf<typeof ServiceTold>
  | { readonly type: 'service.addressesFree'; readonly addresses: readonly string[]; readonly node?: string }
  | { readonly type: 'service.leaked'; readonly leaked: readonly Claim[] };
