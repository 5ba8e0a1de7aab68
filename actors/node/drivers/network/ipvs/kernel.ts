// Reads and writes the IPVS table, the node's dummy interface and its nftables filter, using ipvsadm(8), ip(8) and
// nft(8). The caller decides what to write.
import { TroupeError } from '../../../../../schemas/errors.ts';
import { type ProgramResult, runProgram } from '../../runtime/programs.ts';
import { tableOf } from '../nftables/frame.ts';
import type { Run } from '../real-routes.ts';
import { changeText } from './change.ts';
import { type Addresses, addressesFrom, addressText, deviceOf, firstDevice } from './device.ts';
import { OWNED, ownedFrom, owningText } from './filter.ts';
import { ipvsLack, type Lack, lackError } from './lack.ts';
import { isUsed, type Listed, listed } from './listing.ts';
import { ALWAYS, hasSettings, keepSettings, type Setting } from './settings.ts';

const SEES_BRIDGED = '/proc/sys/net/bridge/bridge-nf-call-iptables';
const LED_BY_ANOTHER: Lack = {
  found: 'another node on this machine proxies Services with ip_vs, whose table is shared',
  cure: 'use --proxy-mode nftables for one of them',
};
const USED_BY_OTHERS: Lack = {
  found: 'another program on this machine uses ip_vs',
  cure: 'use --proxy-mode ipvs to share ip_vs with it',
};

export interface Filter {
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
    this.table = tableOf(bridge);
    this.device = deviceOf(bridge);
    this.run = run;
  }

  /**
   * Acquires the machine's single IPVS table for this node, unless another node has an older device. Resolves to the
   * problem if that fails. `isShared` allows virtual services of programs other than Troupe.
   */
  async claim({ isShared }: { readonly isShared: boolean }): Promise<Lack | undefined> {
    const lack = await ipvsLack(this.run);
    if (lack) return lack;
    if (!(await this.hasDevice())) {
      if (!isShared && isUsed(await this.must('ipvsadm', ['-L', '-n']))) return USED_BY_OTHERS;
      await this.must('ip', ['link', 'add', this.device, 'type', 'dummy']);
    }
    const links = await this.must('ip', ['-j', 'link', 'show', 'type', 'dummy']);
    return firstDevice(links) === this.device ? undefined : LED_BY_ANOTHER;
  }

  /** Sets up what all Services share. Resolves to whether the kernel passes bridged packets to netfilter. */
  async prepare(): Promise<boolean> {
    const lack = await this.claim({ isShared: true });
    if (lack) throw lackError(lack);
    return (await this.run('cat', [SEES_BRIDGED])).stdout.trim() === '1';
  }

  /** Applies the required kernel settings. `isAsked` means that neighbours may send ARP requests for Service IPs. */
  async set(isAsked: boolean): Promise<void> {
    await this.keepSettings(settingsFor(isAsked));
  }

  isSet(isAsked: boolean): Promise<boolean> {
    return hasSettings(settingsFor(isAsked), (...what) => this.must(...what));
  }

  async addresses(): Promise<Addresses> {
    return addressesFrom(await this.must('ip', ['-j', '-4', 'address', 'show']), this.device);
  }

  async bind(is: ReadonlySet<string>, wanted: ReadonlySet<string>): Promise<void> {
    const text = addressText(this.device, is, wanted);
    if (text !== '') await this.must('ip', ['-batch', '-'], text);
  }

  /** Returns the keys of the virtual services that this node created. */
  async owned(): Promise<Set<string>> {
    const { stdout } = await this.run('nft', ['-n', 'list', 'set', 'ip', this.table, OWNED]);
    return ownedFrom(stdout);
  }

  /** Records ownership before the virtual services are created, so that a crash cannot orphan them. */
  async own(keys: readonly string[]): Promise<void> {
    if (keys.length > 0) await this.must('nft', ['-f', '-'], owningText(this.bridge, keys));
  }

  /** Lists the existing virtual services among these keys. */
  async listed(keys: ReadonlySet<string>): Promise<Listed> {
    const { virtuals, busy } = listed(await this.must('ipvsadm', ['-L', '-n']));
    return { virtuals: new Map([...virtuals].filter(([key]) => keys.has(key))), busy };
  }

  async lead(change: string): Promise<void> {
    if (change === '') return;
    const result = await this.run('ipvsadm', ['-R'], change);
    // `ipvsadm -R` continues after a rejected line and still exits with 0.
    if (result.exitCode !== 0 || result.stderr.trim() !== '') throw refusal('ipvsadm', result);
  }

  async writeFilter(text: string): Promise<Filter> {
    await this.must('nft', ['-f', '-'], text);
    return { text, listing: await this.filterListing() };
  }

  /** Returns an empty string if the table does not exist. */
  async filterListing(): Promise<string> {
    return (await this.run('nft', ['list', 'table', 'ip', this.table])).stdout;
  }

  /** Removes everything except the filter table. Idempotent. */
  async remove(): Promise<void> {
    if (!(await this.hasDevice())) return;
    const { virtuals } = await this.listed(await this.owned());
    await this.lead(changeText(virtuals, new Map()));
    await this.keepSettings([]);
    await this.must('ip', ['link', 'delete', this.device]);
  }

  private async hasDevice(): Promise<boolean> {
    return (await this.run('ip', ['link', 'show', 'dev', this.device])).exitCode === 0;
  }

  private keepSettings(wanted: readonly Setting[]): Promise<void> {
    return keepSettings(this.device, wanted, (...what) => this.must(...what));
  }

  private async must(program: string, args: readonly string[], input?: string): Promise<string> {
    const result = await this.run(program, args, input);
    if (result.exitCode === 0) return result.stdout;
    throw refusal(program, result);
  }
}

function settingsFor(isAsked: boolean): readonly Setting[] {
  return isAsked ? [...ALWAYS, 'arp_ignore'] : ALWAYS;
}

function refusal(program: string, { exitCode, stderr }: ProgramResult): TroupeError {
  const [first = ''] = stderr.trim().split('\n');
  const why = first || `exit code ${exitCode}`;
  return new TroupeError('SETUP', `${program} rejected the Service rules: ${why}`);
}
