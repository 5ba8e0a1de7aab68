// Lets pods reach the world outside the cluster: what leaves the machine from a pod's address bears the
// machine's own. One nftables table per node, written and removed as a whole. Traffic between pods is never
// touched.

import { POD_NETWORK } from '../../../../schemas/addresses.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { runProgram } from '../runtime/programs.ts';
import { noTable } from './nftables/remove-table.ts';
import type { Run } from './real-routes.ts';

export interface MasqueradeOptions {
  /** The node's bridge, whose name the table bears. */
  readonly bridge: string;
  readonly podCIDR: string;
  /** All pod addresses of the cluster. */
  readonly podNetwork: string;
}

export class Masquerade {
  private readonly bridge: string;
  private readonly run: Run;
  private readonly podNetwork: string;
  /** What the kernel has, as nft lists it since it was written; undefined: it is to be written. */
  private known: { readonly podCIDR: string; readonly listing: string } | undefined;

  constructor(bridge: string, run: Run = runProgram, podNetwork: string = POD_NETWORK) {
    this.podNetwork = podNetwork;
    this.bridge = bridge;
    this.run = run;
  }

  /** Writes the table anew, in one transaction, if it is not there as it should be. Errors: `SETUP`. */
  async keep(podCIDR: string): Promise<void> {
    if (this.known?.podCIDR === podCIDR) return;
    const text = masqueradeTable({ bridge: this.bridge, podCIDR, podNetwork: this.podNetwork });
    const { exitCode, stderr } = await this.run('nft', ['-f', '-'], text);
    if (exitCode !== 0) {
      throw new TroupeError('SETUP', `failed to set up pod masquerading in nftables: ${stderr.trim()}`);
    }
    this.known = { podCIDR, listing: await this.listing() };
  }

  /** Whether it is as it was written; if not, the next `keep` writes it. */
  async isIntact(): Promise<boolean> {
    const listing = await this.listing();
    // Somebody may have taken it away before it was first listed.
    if (listing === '' || listing !== this.known?.listing) this.known = undefined;
    return this.known !== undefined;
  }

  /** Empty when there is none. */
  private async listing(): Promise<string> {
    return (await this.run('nft', ['list', 'table', 'ip', this.bridge])).stdout;
  }
}

/** The table in nftables' own words. */
export function masqueradeTable({ bridge, podCIDR, podNetwork }: MasqueradeOptions): string {
  return `${noTable(bridge)}table ip ${bridge} {
  chain postrouting {
    type nat hook postrouting priority srcnat; policy accept;
    ip saddr ${podCIDR} ip daddr != ${podNetwork} oifname != "${bridge}" masquerade
  }
}
`;
}
