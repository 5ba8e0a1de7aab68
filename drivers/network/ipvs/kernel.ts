// Reads and writes the IPVS table, the node's dummy interface and its nftables filter, using ipvsadm(8), ip(8) and
// nft(8). The caller decides what to write.

import { type ProgramResult, runProgram } from '../../../messaging/system/programs.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { loadBridgeNetfilter } from '../bridge-netfilter.ts';
import { serviceTableName } from '../nftables/base-table.ts';
import type { Run } from '../real-routes.ts';
import { ipvsChangeScript } from './change.ts';
import {
  addressChangeScript,
  type InterfaceAddresses,
  ipvsDeviceName,
  oldestIpvsDevice,
  parseInterfaceAddresses,
} from './device.ts';
import { markOwnedScript, OWNED_SET, parseOwnedServices } from './filter.ts';
import { hasVirtualServices, type IpvsListing, parseIpvsListing } from './listing.ts';
import { checkIpvsPrerequisites, type IpvsProblem, ipvsProblemError } from './prerequisites.ts';
import { applyIpvsSettings, hasIpvsSettings, type IpvsSetting, REQUIRED_SETTINGS } from './settings.ts';

const USED_BY_ANOTHER_NODE: IpvsProblem = {
  reason: 'another node on this machine proxies Services with ip_vs, whose table is shared',
  fix: 'use --proxy-mode nftables for one of them',
};
const USED_BY_ANOTHER_PROGRAM: IpvsProblem = {
  reason: 'another program on this machine uses ip_vs',
  fix: 'use --proxy-mode ipvs to share ip_vs with it',
};

export interface AppliedFilter {
  /** The script that was applied. */
  readonly text: string;
  /** nft's listing of the table right after the write. */
  readonly listing: string;
}

export class IpvsKernel {
  private readonly bridge: string;
  private readonly table: string;
  private readonly device: string;
  private readonly run: Run;

  constructor(bridge: string, run: Run = runProgram) {
    this.bridge = bridge;
    this.table = serviceTableName(bridge);
    this.device = ipvsDeviceName(bridge);
    this.run = run;
  }

  /**
   * Acquires the computer's single IPVS table for this node, unless another node has an older device. Resolves to the
   * problem if that fails. `isShared` allows virtual services of programs other than Troupe.
   */
  async acquire({ isShared }: { readonly isShared: boolean }): Promise<IpvsProblem | undefined> {
    const problem = await checkIpvsPrerequisites(this.run);
    if (problem) return problem;
    if (!(await this.hasDevice())) {
      if (!isShared && hasVirtualServices(await this.mustRun('ipvsadm', ['-L', '-n'])))
        return USED_BY_ANOTHER_PROGRAM;
      await this.mustRun('ip', ['link', 'add', this.device, 'type', 'dummy']);
    }
    const links = await this.mustRun('ip', ['-j', 'link', 'show', 'type', 'dummy']);
    return oldestIpvsDevice(links) === this.device ? undefined : USED_BY_ANOTHER_NODE;
  }

  /** Sets up what all Services share. Resolves to whether the kernel passes bridged packets to netfilter. */
  async prepare(): Promise<boolean> {
    const problem = await this.acquire({ isShared: true });
    if (problem) throw ipvsProblemError(problem);
    return loadBridgeNetfilter(this.run);
  }

  /**
   * Applies the required kernel settings. `hasExternalIPs` means that neighbours may send ARP requests for Service IPs.
   */
  async configure(hasExternalIPs: boolean): Promise<void> {
    await this.applySettings(settingsFor(hasExternalIPs));
  }

  isConfigured(hasExternalIPs: boolean): Promise<boolean> {
    return hasIpvsSettings(settingsFor(hasExternalIPs), (...command) => this.mustRun(...command));
  }

  async addresses(): Promise<InterfaceAddresses> {
    return parseInterfaceAddresses(await this.mustRun('ip', ['-j', '-4', 'address', 'show']), this.device);
  }

  async bind(current: ReadonlySet<string>, desired: ReadonlySet<string>): Promise<void> {
    const text = addressChangeScript(this.device, current, desired);
    if (text !== '') await this.mustRun('ip', ['-batch', '-'], text);
  }

  /** Returns the keys of the virtual services that this node created. */
  async listOwned(): Promise<Set<string>> {
    const { stdout } = await this.run('nft', ['-n', 'list', 'set', 'ip', this.table, OWNED_SET]);
    return parseOwnedServices(stdout);
  }

  /** Records ownership before the virtual services are created, so that a crash cannot orphan them. */
  async markOwned(keys: readonly string[]): Promise<void> {
    if (keys.length > 0) await this.mustRun('nft', ['-f', '-'], markOwnedScript(this.bridge, keys));
  }

  /** Lists the existing virtual services among these keys. */
  async listServices(keys: ReadonlySet<string>): Promise<IpvsListing> {
    const { virtuals, busy } = parseIpvsListing(await this.mustRun('ipvsadm', ['-L', '-n']));
    return { virtuals: new Map([...virtuals].filter(([key]) => keys.has(key))), busy };
  }

  async applyChanges(change: string): Promise<void> {
    if (change === '') return;
    const result = await this.run('ipvsadm', ['-R'], change);
    // `ipvsadm -R` continues after a rejected line and still exits with 0.
    if (result.exitCode !== 0 || result.stderr.trim() !== '') throw commandError('ipvsadm', result);
  }

  async writeFilter(text: string): Promise<AppliedFilter> {
    await this.mustRun('nft', ['-f', '-'], text);
    return { text, listing: await this.filterListing() };
  }

  /** Returns an empty string if the table does not exist. */
  async filterListing(): Promise<string> {
    return (await this.run('nft', ['list', 'table', 'ip', this.table])).stdout;
  }

  /** Removes everything except the filter table. Idempotent. */
  async remove(): Promise<void> {
    if (!(await this.hasDevice())) return;
    const { virtuals } = await this.listServices(await this.listOwned());
    await this.applyChanges(ipvsChangeScript(virtuals, new Map()));
    await this.applySettings([]);
    await this.mustRun('ip', ['link', 'delete', this.device]);
  }

  private async hasDevice(): Promise<boolean> {
    return (await this.run('ip', ['link', 'show', 'dev', this.device])).exitCode === 0;
  }

  private applySettings(desired: readonly IpvsSetting[]): Promise<void> {
    return applyIpvsSettings(this.device, desired, (...command) => this.mustRun(...command));
  }

  private async mustRun(program: string, args: readonly string[], input?: string): Promise<string> {
    const result = await this.run(program, args, input);
    if (result.exitCode === 0) return result.stdout;
    throw commandError(program, result);
  }
}

function settingsFor(hasExternalIPs: boolean): readonly IpvsSetting[] {
  return hasExternalIPs ? [...REQUIRED_SETTINGS, 'arp_ignore'] : REQUIRED_SETTINGS;
}

function commandError(program: string, { exitCode, stderr }: ProgramResult): TroupeError {
  const [first = ''] = stderr.trim().split('\n');
  const reason = first || `exit code ${exitCode}`;
  return new TroupeError('SETUP', `${program} rejected the Service rules: ${reason}`);
}
