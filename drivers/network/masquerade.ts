// Masquerades traffic from pods to destinations outside the cluster. Each node has one nftables table, which is written
// and removed whole. Traffic between pods is not translated. The table also hides a closed DNS port from pods.

import { runProgram } from '../../messaging/system/programs.ts';
import { POD_NETWORK } from '../../schemas/addresses.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { gatewayAddress } from '../../schemas/pod-gateway.ts';
import { deleteTableScript } from './nftables/remove-table.ts';
import type { Run } from './real-routes.ts';

export interface MasqueradeOptions {
  /** The node's bridge. The table has the same name. */
  readonly bridge: string;
  readonly podCIDR: string;
  /** The cluster CIDR. */
  readonly podNetwork: string;
}

export class Masquerade {
  private readonly bridge: string;
  private readonly run: Run;
  private readonly podNetwork: string;
  /** nft's listing of the table right after the last write. Undefined if the table must be written. */
  private applied: { readonly podCIDR: string; readonly listing: string } | undefined;

  constructor(bridge: string, run: Run = runProgram, podNetwork: string = POD_NETWORK) {
    this.podNetwork = podNetwork;
    this.bridge = bridge;
    this.run = run;
  }

  /** Rewrites the table in one transaction unless it is known to be current. Errors: `SETUP`. */
  async apply(podCIDR: string): Promise<void> {
    if (this.applied?.podCIDR === podCIDR) return;
    const text = masqueradeTable({ bridge: this.bridge, podCIDR, podNetwork: this.podNetwork });
    const { exitCode, stderr } = await this.run('nft', ['-f', '-'], text);
    if (exitCode !== 0) {
      throw new TroupeError('SETUP', `failed to set up pod masquerading in nftables: ${stderr.trim()}`);
    }
    this.applied = { podCIDR, listing: await this.listing() };
  }

  /** Whether the table is unchanged since it was written. If not, the next `apply` rewrites it. */
  async isIntact(): Promise<boolean> {
    const listing = await this.listing();
    // Another program may have deleted the table before it was first listed.
    if (listing === '' || listing !== this.applied?.listing) this.applied = undefined;
    return this.applied !== undefined;
  }

  /** Returns an empty string if the table does not exist. */
  private async listing(): Promise<string> {
    return (await this.run('nft', ['list', 'table', 'ip', this.bridge])).stdout;
  }
}

/** Returns the table in nftables syntax. */
export function masqueradeTable({ bridge, podCIDR, podNetwork }: MasqueradeOptions): string {
  return `${deleteTableScript(bridge)}table ip ${bridge} {
  chain postrouting {
    type nat hook postrouting priority srcnat; policy accept;
    ip saddr ${podCIDR} ip daddr != ${podNetwork} oifname != "${bridge}" masquerade
  }
}
${dnsRefusalScript(bridge, podCIDR)}`;
}

/**
 * Returns the rules that drop the kernel's refusals while no process has the node's DNS port. A resolver fails at once
 * on a refusal, but repeats a query that got no answer. A reset that refuses a connection has the sequence number 0.
 */
function dnsRefusalScript(bridge: string, podCIDR: string): string {
  const chain = `ip ${bridge} dns-refusals`;
  const server = gatewayAddress(podCIDR);
  const toPods = `add rule ${chain} ip saddr ${server} ip daddr ${podCIDR}`;
  return `add chain ${chain} { type filter hook output priority filter; }
flush chain ${chain}
${toPods} icmp type destination-unreachable ct protocol udp ct original ip daddr ${server} ct original proto-dst 53 drop
${toPods} tcp sport 53 tcp flags & rst == rst tcp sequence 0 drop
`;
}
