// The kind Lease, coordination.k8s.io/v1: the lock that controllers use for leader election.
import type * as t from 'io-ts';
import { age, name } from './columns/column.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { NOT_NEGATIVE } from './metadata-rules.ts';
import { type KubeObject, objectOf } from './object.ts';
import { int32, text, time } from './scalars.ts';
import { struct } from './shape.ts';

const leaseSpec = struct(
  'LeaseSpec',
  {},
  {
    acquireTime: meta(time, 'When the current holder acquired it.'),
    holderIdentity: meta(text, 'The current holder.'),
    leaseDurationSeconds: meta(int32, 'How long candidates wait after the last renewal.'),
    leaseTransitions: meta(int32, 'How often the holder has changed.'),
    preferredHolder: text,
    renewTime: meta(time, 'When the holder last renewed it.'),
    strategy: text,
  },
);

export type Lease = KubeObject<t.TypeOf<typeof leaseSpec>>;

export const leaseKind: Kind<'leases', Lease> = {
  kind: 'Lease',
  apiVersion: 'coordination.k8s.io/v1',
  plural: 'leases',
  singular: 'lease',
  shortNames: [],
  namespaced: true,
  categories: [],
  status: 'none',
  columns: [name, { header: 'Holder', cell: ({ spec }: Lease) => spec?.holderIdentity ?? '' }, age],
  codec: meta(objectOf('Lease', 'coordination.k8s.io/v1', leaseSpec), 'A lock for leader election.'),
  rules({ spec = {} }: Lease, findings) {
    const { leaseDurationSeconds = 1, leaseTransitions = 0 } = spec;
    if (leaseDurationSeconds <= 0)
      findings.invalid('spec.leaseDurationSeconds', leaseDurationSeconds, 'must be greater than 0');
    if (leaseTransitions < 0) findings.invalid('spec.leaseTransitions', leaseTransitions, NOT_NEGATIVE);
    for (const field of ['strategy', 'preferredHolder'] as const) {
      if (spec[field]) findings.forbidden(`spec.${field}`, 'coordinated leader election is not supported');
    }
  },
};
