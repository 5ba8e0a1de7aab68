// The Firewall port on nft(8). The node's tables exist only while one of its pods is isolated.
import { TroupeError } from '../../../../schemas/errors.ts';
import type { Firewall, FirewallRules } from '../../ports/firewall.ts';
import { nftErrorMessage } from '../network/nftables/real-rules.ts';
import { removeTable } from '../network/nftables/remove-table.ts';
import type { Run } from '../network/real-routes.ts';
import { runProgram } from '../runtime/programs.ts';
import { policyScript, policyTables } from './table.ts';

const BRIDGE_SETTINGS = ['bridge-nf-call-iptables', 'bridge-nf-call-ip6tables'];
const BRIDGE_UNFILTERED =
  'traffic between pods on this node bypasses nftables: run modprobe br_netfilter && sysctl -w ' +
  BRIDGE_SETTINGS.map((name) => `net.bridge.${name}=1`).join(' ');

export class RealFirewall implements Firewall {
  private readonly bridge: string;
  private readonly run: Run;
  /** The computer's state after the last write; undefined without a table. */
  private written: { readonly listing: string; readonly filtersBridge: boolean } | undefined;

  constructor(bridge: string, run: Run = runProgram) {
    this.bridge = bridge;
    this.run = run;
  }

  async apply(rules: FirewallRules): Promise<string | undefined> {
    if (rules.pods.length === 0) {
      await removePolicyTables(this.bridge, this.run);
      this.written = undefined;
      return undefined;
    }
    const text = policyScript(this.bridge, rules);
    const { exitCode, stderr } = await this.run('nft', ['-f', '-'], text);
    if (exitCode !== 0)
      throw new TroupeError('SETUP', `nftables rejected the rules: ${nftErrorMessage(stderr, exitCode)}`);
    this.written = await this.inspect();
    return this.written.filtersBridge ? undefined : BRIDGE_UNFILTERED;
  }

  async isIntact(): Promise<boolean> {
    const { written } = this;
    if (!written) return true;
    const { listing, filtersBridge } = await this.inspect();
    return listing !== '' && listing === written.listing && filtersBridge === written.filtersBridge;
  }

  private async inspect(): Promise<{ listing: string; filtersBridge: boolean }> {
    const [settings, ...tables] = await Promise.all([
      this.run(
        'cat',
        BRIDGE_SETTINGS.map((name) => `/proc/sys/net/bridge/${name}`),
      ),
      ...policyTables(this.bridge).map(({ family, name }) =>
        this.run('nft', ['list', 'table', family, name]),
      ),
    ]);
    const listings = tables.map(({ stdout }) => stdout);
    return {
      listing: listings.includes('') ? '' : listings.join(''),
      filtersBridge: settings.stdout === '1\n1\n',
    };
  }
}

/** Idempotent. Errors: `SETUP`. */
export async function removePolicyTables(bridge: string, run: Run = runProgram): Promise<void> {
  for (const { family, name } of policyTables(bridge)) await removeTable(name, run, family);
}
