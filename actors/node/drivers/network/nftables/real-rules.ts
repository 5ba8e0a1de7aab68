// The nftables adapter for the PacketRules port, with one table per node. It caches what it last wrote and applies only
// the differences, in one transaction. It reads the kernel's table at startup, after a failure and after drift.
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { POD_NETWORK } from '../../../../../schemas/addresses.ts';
import { TroupeError } from '../../../../../schemas/errors.ts';
import type { PacketRules, PortRoutes } from '../../../ports/proxy.ts';
import { type ProgramResult, runProgram } from '../../runtime/programs.ts';
import type { Run } from '../real-routes.ts';
import { changeText } from './change.ts';
import { type Content, contentOf, emptyContent, ledOverUdp, type Place } from './content.ts';
import { Flows } from './forget-flows.ts';
import { type FrameOptions, frameText, tableOf } from './frame.ts';
import { type KernelTable, kernelTable } from './kernel-table.ts';
import { removeTable } from './remove-table.ts';

/** This sysctl is 1 if the kernel passes bridged packets to nftables. */
const SEES_BRIDGED = '/proc/sys/net/bridge/bridge-nf-call-iptables';
/** The largest script that is written to a pipe atomically. */
const PIPE_BYTES = 32_768;
/** After this many consecutive rejected writes, the table is recreated. */
const MOST_REFUSED = 2;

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
  private place: Place;
  private frame: FrameOptions | undefined;
  /** The cached content of the kernel's table. Undefined if it must be read again. */
  private known: Content | undefined;
  private readonly flows: Flows;
  private refused = 0;

  constructor(options: RealRulesOptions) {
    this.options = options;
    this.run = options.run ?? runProgram;
    this.flows = new Flows(this.run, options.podNetwork);
    this.place = { podNetwork: options.podNetwork ?? POD_NETWORK, own: '' };
    this.table = tableOf(options.bridge);
  }

  async keep(own: string, routes: PortRoutes): Promise<readonly string[]> {
    const frame = await this.frameFor(own);
    const { hasFrame, content } = await this.found(frame);
    this.flows.found(ledOverUdp(content));
    const wanted = contentOf(routes, this.place);
    const text = hasFrame
      ? changeText(this.table, content, wanted)
      : frameText(frame) + changeText(this.table, emptyContent(), wanted);
    if (text !== '') await this.write(text);
    this.known = wanted;
    return this.flows.follow(routes);
  }

  async isIntact(): Promise<boolean> {
    const { known, frame } = this;
    if (!known || !frame) return false;
    const { hasFrame, content } = await this.read(frame);
    const isWhole = hasFrame && changeText(this.table, content, known) === '';
    if (!isWhole) this.known = undefined;
    return isWhole;
  }

  private async frameFor(own: string): Promise<FrameOptions> {
    if (this.frame?.own === own) return this.frame;
    const { stdout } = await this.run('cat', [SEES_BRIDGED]);
    const { bridge } = this.options;
    this.place = { ...this.place, own };
    this.known = undefined;
    this.frame = { table: this.table, bridge, own, seesBridged: stdout.trim() === '1' };
    return this.frame;
  }

  private async found(frame: FrameOptions): Promise<KernelTable> {
    if (this.known) return { hasFrame: true, content: this.known };
    if (this.refused >= MOST_REFUSED) return { hasFrame: false, content: emptyContent() };
    return this.read(frame);
  }

  private async read(frame: FrameOptions): Promise<KernelTable> {
    const { exitCode, stdout, stderr } = await this.run('nft', ['-j', 'list', 'table', 'ip', this.table]);
    if (exitCode === 0) return kernelTable(stdout, frame);
    if (exitCode === 1 && stderr.includes('No such file or directory')) {
      return { hasFrame: false, content: emptyContent() };
    }
    throw new TroupeError('SETUP', `nft failed to list table ${this.table}: ${refusalIn(stderr, exitCode)}`);
  }

  private async write(text: string): Promise<void> {
    const { exitCode, stderr } = await this.load(text);
    if (exitCode === 0) {
      this.refused = 0;
      return;
    }
    this.known = undefined;
    this.refused += 1;
    throw new TroupeError('SETUP', `nftables rejected the Service rules: ${refusalIn(stderr, exitCode)}`);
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
  return removeTable(tableOf(bridge), run);
}

/** Returns the first line of nft's error output. The remaining lines are follow-up errors. */
export function refusalIn(stderr: string, exitCode: number): string {
  const [first = ''] = stderr.trim().split('\n');
  return first || `exit code ${exitCode}`;
}
