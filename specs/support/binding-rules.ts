// Test cases for Kubernetes' volume binding rules: the existing volumes, the claim, and the volume that it binds. Each
// case has a StorageClass named after it, so all cases can run at the same time.
import type { KubeObject } from '../../schemas/object.ts';
import { claim, volume } from './storage-world.ts';

type SizeAndSpec = readonly [size: string, spec?: object];

interface BindingCase {
  /** The volumes, by name suffix. */
  readonly has: Readonly<Record<string, SizeAndSpec>>;
  readonly asks: SizeAndSpec;
  /** The volume that the claim binds. If absent, the claim stays Pending. */
  readonly gets?: string;
}

const BOTH = { accessModes: ['ReadWriteOnce', 'ReadWriteMany'] };
const MANY = { accessModes: ['ReadWriteMany'] };
const DEVICE = { volumeMode: 'Block' };
const reservedFor = (name: string) => ({ claimRef: { namespace: 'default', name } });
const labelled = (name: string) => ({ selector: { matchLabels: { name } } });

const CASES: Readonly<Record<string, BindingCase>> = {
  // Access modes and the StorageClass must match. The claim may request less capacity than the volume has.
  'all-identical': { has: { a: ['5Gi'] }, asks: ['5Gi'], gets: 'a' },
  'capacity-lower-in-claim': { has: { a: ['5Gi'] }, asks: ['1Gi'], gets: 'a' },
  'capacity-higher-in-claim': { has: { a: ['5Gi'] }, asks: ['6Gi'] },
  'other-access-modes': { has: { a: ['5Gi'] }, asks: ['5Gi', MANY] },
  'other-class': { has: { a: ['5Gi', { storageClassName: 'other' }] }, asks: ['5Gi'] },
  'class-for-none': { has: { a: ['5Gi'] }, asks: ['5Gi', { storageClassName: '' }] },

  'modes-a-subset': { has: { a: ['5Gi', BOTH] }, asks: ['5Gi', MANY], gets: 'a' },
  'modes-no-subset': { has: { a: ['5Gi'] }, asks: ['5Gi', BOTH] },
  'smallest-that-is-enough': { has: { a: ['10Gi'], b: ['4Gi'], c: ['8Gi'] }, asks: ['5Gi'], gets: 'c' },
  'selector-met': { has: { a: ['5Gi'], b: ['9Gi'] }, asks: ['5Gi', labelled('selector-met.b')], gets: 'b' },
  'selector-unmet': { has: { a: ['5Gi'] }, asks: ['5Gi', labelled('other')] },
  'device-for-device': { has: { a: ['5Gi', DEVICE] }, asks: ['5Gi', DEVICE], gets: 'a' },
  'device-for-files': { has: { a: ['5Gi', DEVICE] }, asks: ['5Gi'] },
  'files-for-device': { has: { a: ['5Gi'] }, asks: ['5Gi', DEVICE] },
  'named-by-claim': {
    has: { a: ['5Gi'], b: ['9Gi'] },
    asks: ['5Gi', { volumeName: 'named-by-claim.b' }],
    gets: 'b',
  },
  'named-by-volume': {
    has: { a: ['5Gi'], b: ['9Gi', reservedFor('named-by-volume')] },
    asks: ['5Gi'],
    gets: 'b',
  },
  'kept-for-another': { has: { a: ['5Gi', reservedFor('another')] }, asks: ['5Gi'] },
};

export interface BindingRule {
  readonly volumes: readonly KubeObject[];
  readonly claim: KubeObject;
  /** The name of the volume that the claim binds. If absent, the claim stays Pending. */
  readonly gets?: string;
}

export const BINDING_RULES: readonly BindingRule[] = Object.entries(CASES).map(
  ([name, { has, asks, gets }]) => {
    const [size, spec] = asks;
    const ofClass = (more: object = {}) => ({ storageClassName: name, ...more });
    return {
      volumes: Object.entries(has).map(([end, [sizes, more]]) =>
        volume(`${name}.${end}`, sizes, ofClass(more)),
      ),
      claim: claim(name, size, ofClass(spec)),
      ...(gets && { gets: `${name}.${gets}` }),
    };
  },
);
