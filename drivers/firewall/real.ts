// The Firewall port on nft(8). The node's tables exist only while one of its pods is isolated.

import type { Firewall, FirewallRules } from '../../actors/node/ports/firewall.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { ensureBridgeDevice } from '../network/bridge.ts';
import { hasBridgeNetfilterSettings, loadBridgeNetfilter } from '../network/bridge-netfilter.ts';
import { nftErrorMessage } from '../network/nftables/real-rules.ts';
import { removeTable } from '../network/nftables/remove-table.ts';
import type { Run } from '../network/real-routes.ts';
import { policyScript, policyTables } from './table.ts';

const NO_MODULE =
  'the kernel module br_netfilter, which filters the traffic between the pods of a node, cannot be loaded: ' +
  'run "modprobe br_netfilter" as root on the machine, outside any container';

export class RealFirewall implements Firewall {
  private readonly bridge: string;
  private readonly run: Run;
  /** The listing of the tables after the last write; undefined without a table. */
  private written: string | undefined;

  constructor(bridge: string, run: Run = runProgram) {
    this.bridge = bridge;
    this.run = run;
  }

  async apply(rules: FirewallRules): Promise<void> {
    if (rules.pods.length === 0) {
      await removePolicyTables(this.bridge, this.run);
      this.written = undefined;
      return;
    }
    const text = policyScript(this.bridge, rules);
    const { exitCode, stderr } = await this.run('nft', ['-f', '-'], text);
    if (exitCode !== 0)
      throw new TroupeError('SETUP', `nftables rejected the rules: ${nftErrorMessage(stderr, exitCode)}`);
    this.written = await this.listing();
    // The rules come first, because without the module they still filter the routed traffic of pods that already run.
    if (!(await loadBridgeNetfilter(this.run))) throw new TroupeError('SETUP', NO_MODULE);
    await ensureBridgeDevice(this.bridge, this.run);
  }

  async isIntact(): Promise<boolean> {
    const { written, bridge, run } = this;
    if (written === undefined) return true;
    const [listing, hasModule, hasSettings] = await Promise.all([
      this.listing(),
      loadBridgeNetfilter(run),
      hasBridgeNetfilterSettings(bridge, run),
    ]);
    return listing !== '' && listing === written && hasModule && hasSettings;
  }

  /** Empty if a table is missing. */
  private async listing(): Promise<string> {
    const tables = await Promise.all(
      policyTables(this.bridge).map(({ family, name }) => this.run('nft', ['list', 'table', family, name])),
    );
    const listings = tables.map(({ stdout }) => stdout);
    return listings.includes('') ? '' : listings.join('');
  }
}

/** Idempotent. Errors: `SETUP`. */
export async function removePolicyTables(bridge: string, run: Run = runProgram): Promise<void> {
  for (const { family, name } of policyTables(bridge)) await removeTable(name, run, family);
}
