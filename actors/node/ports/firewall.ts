// The port through which an agent enforces NetworkPolicies. Simulated nodes carry no packets and have no firewall.
import { TroupeError } from '../../../schemas/errors.ts';
import type { Isolation, Span } from '../../../schemas/protocols/network-policy.ts';

export interface FirewallRules {
  /** The isolated pods of the node. */
  readonly pods: readonly (Isolation & { readonly ip: string })[];
  readonly addressSets: readonly (readonly Span[])[];
}

export interface Firewall {
  /** Replaces all rules atomically. Errors: `SETUP` if this computer cannot enforce all of them. */
  apply(rules: FirewallRules): Promise<void>;
  /** False when the rules have to be applied again, because another program changed them or the computer. */
  isIntact(): Promise<boolean>;
}

/** For a node whose pod network belongs to an existing container runtime. */
export const UNMANAGED_FIREWALL: Firewall = {
  async apply({ pods }) {
    if (pods.length === 0) return;
    throw new TroupeError(
      'SETUP',
      'Troupe does not filter the pod network of --cri-socket: if that network enforces NetworkPolicies, ' +
        'start the node with --disable-network-policy',
    );
  },
  isIntact: async () => true,
};
