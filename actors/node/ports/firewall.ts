// The port through which an agent enforces NetworkPolicies. Simulated nodes carry no packets and have no firewall.
import type { Isolation, Span } from '../../../schemas/protocols/network-policy.ts';

export interface FirewallRules {
  /** The isolated pods of the node. */
  readonly pods: readonly (Isolation & { readonly ip: string })[];
  readonly addressSets: readonly (readonly Span[])[];
}

export interface Firewall {
  /**
   * Replaces all rules atomically. Resolves to the reason why this computer cannot enforce all of them, if there is
   * one. Errors: `SETUP`; the previous rules then stay.
   */
  apply(rules: FirewallRules): Promise<string | undefined>;
  /** False when the rules have to be applied again, because another program changed them or the computer. */
  isIntact(): Promise<boolean>;
}

/** For a node whose pod network belongs to an existing container runtime. */
export const UNMANAGED_FIREWALL: Firewall = {
  apply: async ({ pods }) =>
    pods.length === 0 ? undefined : 'Troupe does not manage the pod network of a node that uses --cri-socket',
  isIntact: async () => true,
};
