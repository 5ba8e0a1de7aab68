// The fields of a pod that scheduling uses.

import type { PodSpec } from '../../../schemas/pod/pod-spec.ts';
import type { PodRequests } from '../../../schemas/protocols/node.ts';
import type { AffinityRules } from './affinity-rules.ts';
import type { PodSet, SelectablePod } from './pod-set.ts';

export interface SpreadConstraint {
  readonly topologyKey: string;
  readonly maxSkew: number;
  readonly isRequired: boolean;
  readonly minDomains: number;
  readonly honorsAffinity: boolean;
  readonly honorsTaints: boolean;
  readonly set: PodSet;
}

export type NodeAffinity = NonNullable<NonNullable<PodSpec['affinity']>['nodeAffinity']>;

export interface Toleration {
  readonly key?: string;
  readonly operator?: string;
  readonly value?: string;
  readonly effect?: string;
}

/** A claim that the pod uses, in the pod's namespace. */
export interface PodInfoClaim {
  readonly key: string;
  readonly name: string;
  /** True for the claim of a generic ephemeral volume, which belongs to this pod alone. */
  readonly isEphemeral: boolean;
}

export interface PodInfo extends SelectablePod {
  readonly uid: string;
  readonly generation?: number;
  readonly priority: number;
  readonly nodeName?: string;
  readonly nodeSelector: Readonly<Record<string, string>>;
  readonly nodeAffinity?: NodeAffinity;
  readonly tolerations: readonly Toleration[];
  readonly requests: PodRequests;
  readonly affinityRules?: AffinityRules;
  readonly spreadConstraints: readonly SpreadConstraint[];
  readonly claims: readonly PodInfoClaim[];
  /** Normalized image names of the pod's containers. */
  readonly images: readonly string[];
  /** The node nominated by preemption. */
  readonly nominated?: string;
}
