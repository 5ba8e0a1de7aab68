// The nftables adapter for the PacketRules port, with one table per node. It caches what it last wrote and applies only
// the differences, in one transaction. It reads the kernel's table at startup, after a failure and after drift.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { PacketRules, PortRoutes } from '../../../actors/node/ports/proxy.ts';
import { type ProgramResult, runProgram } from '../../../messaging/system/programs.ts';
import { POD_NETWORK } from '../../../schemas/addresses.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { loadBridgeNetfilter } from '../bridge-netfilter.ts';
import type { Run } from '../real-routes.ts';
import { type BaseTableOptions, baseTableScript, serviceTableName } from './base-table.ts';
import { nftChangeScript } from './change.ts';
import {
  buildTableContent,
  emptyContent,
  type NodeCidrs,
  nftUdpFrontends,
  type TableContent,
} from './content.ts';
import { UdpFlowCleaner } from './flow-cleaner.ts';
import { type KernelTable, parseKernelTable } from './kernel-table.ts';
import { removeTable } from './remove-table.ts';

/** The largest script that is written to a pipe atomically. */
const PIPE_BYTES = 32_768;
/** After this many consecutive rejected writes, the table is recreated. */
const MAX_REJECTED_WRITES = 2;

export interface RealRulesOptions {
  /** The node's bridge. The table name is derived from it. */
  readonly bridge: string;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** Where to store scripts that are too large for one pipe write. Default: they are piped in several writes. */
  readonly directory?: string;
  /** Default: runs programs in the network namespace of this process. */
  readonly run?: Run;
}

export class RealPacketRules implements PacketRules {
  private readonly options: RealRulesOptions;
  private readonly run: Run;
  private readonly table: string;
  private cidrs: NodeCidrs;
  private base: BaseTableOptions | undefined;
  /** The cached content of the kernel's table. Undefined if it must be read again. */
  private applied: TableContent | undefined;
  private readonly flows: UdpFlowCleaner;
  private rejectedWrites = 0;

  constructor(options: RealRulesOptions) {
    this.options = options;
    this.run = options.run ?? runProgram;
    this.flows = new UdpFlowCleaner(this.run, options.podNetwork);
    this.cidrs = { podNetwork: options.podNetwork ?? POD_NETWORK, ownCIDR: '' };
    this.table = serviceTableName(options.bridge);
  }

  async reconcile(ownCIDR: string, routes: PortRoutes): Promise<readonly string[]> {
    const base = await this.baseOptionsFor(ownCIDR);
    const { hasBaseTable, content } = await this.currentTable(base);
    this.flows.adoptFrontends(nftUdpFrontends(content));
    const desired = buildTableContent(routes, this.cidrs);
    const text = hasBaseTable
      ? nftChangeScript(this.table, content, desired)
      : baseTableScript(base) + nftChangeScript(this.table, emptyContent(), desired);
    if (text !== '') await this.write(text);
    this.applied = desired;
    return this.flows.deleteStale(ownCIDR, routes);
  }

  async isIntact(): Promise<boolean> {
    const { applied: known, base } = this;
    if (!known || !base) return false;
    const { hasBaseTable, content } = await this.read(base);
    const matches = hasBaseTable && nftChangeScript(this.table, content, known) === '';
    if (!matches) this.applied = undefined;
    return matches;
  }

  private async baseOptionsFor(ownCIDR: string): Promise<BaseTableOptions> {
    if (this.base?.ownCIDR === ownCIDR) return this.base;
    const hasBridgeNetfilter = await loadBridgeNetfilter(this.run);
    const { bridge } = this.options;
    this.cidrs = { ...this.cidrs, ownCIDR };
    this.applied = undefined;
    this.base = { table: this.table, bridge, ownCIDR, hasBridgeNetfilter };
    return this.base;
  }

  private async currentTable(base: BaseTableOptions): Promise<KernelTable> {
    if (this.applied) return { hasBaseTable: true, content: this.applied };
    if (this.rejectedWrites >= MAX_REJECTED_WRITES) return { hasBaseTable: false, content: emptyContent() };
    return this.read(base);
  }

  private async read(base: BaseTableOptions): Promise<KernelTable> {
    const { exitCode, stdout, stderr } = await this.run('nft', ['-j', 'list', 'table', 'ip', this.table]);
    if (exitCode === 0) return parseKernelTable(stdout, base);
    if (exitCode === 1 && stderr.includes('No such file or directory')) {
      return { hasBaseTable: false, content: emptyContent() };
    }
    throw new TroupeError(
      'SETUP',
      `nft failed to list table ${this.table}: ${nftErrorMessage(stderr, exitCode)}`,
    );
  }

  private async write(text: string): Promise<void> {
    const { exitCode, stderr } = await this.load(text);
    if (exitCode === 0) {
      this.rejectedWrites = 0;
      return;
    }
    this.applied = undefined;
    this.rejectedWrites += 1;
    throw new TroupeError(
      'SETUP',
      `nftables rejected the Service rules: ${nftErrorMessage(stderr, exitCode)}`,
    );
  }

  /** Passes large scripts in a file, because nft applies a partial script if the writer of its pipe dies midway. */
  private async load(text: string): Promise<ProgramResult> {
    const { directory } = this.options;
    if (text.length > PIPE_BYTES && directory !== undefined) {
      const path = join(directory, 'services.nft');
      const isWritten = await writeFile(path, text, { mode: 0o600 }).then(
        () => true,
        // Fall back to the pipe. A full disk must not block Service routing.
        () => false,
      );
      if (isWritten) return this.run('nft', ['-f', path]);
    }
    return this.run('nft', ['-f', '-'], text);
  }
}

/** Deletes the node's Service table. Idempotent. Errors: `SETUP`. */
export function removePacketRules(bridge: string, run?: Run): Promise<void> {
  return removeTable(serviceTableName(bridge), run);
}

/** Returns the first line of nft's error output. The remaining lines are follow-up errors. */
export function nftErrorMessage(stderr: string, exitCode: number): string {
  const [first = ''] = stderr.trim().split('\n');
  return first || `exit code ${exitCode}`;
}
