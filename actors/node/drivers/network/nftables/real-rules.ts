// The PacketRules port in the kernel of this machine, by nft(8): one table of the node's own. What it wrote last is
// remembered and only what differs is written, in one transaction; at the start, and whenever something failed or was
// not as it should be, the kernel itself is asked what there is.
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

/** What is 1 where the kernel shows bridged packets to nftables. */
const SEES_BRIDGED = '/proc/sys/net/bridge/bridge-nf-call-iptables';
/** So much is written to a pipe at once, or not at all. */
const PIPE_BYTES = 32_768;
/** Refused so often in a row, the table is made anew. */
const MOST_REFUSED = 2;

export interface RealRulesOptions {
  /** The node's bridge, from whose name that of the table follows. */
  readonly bridge: string;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** For rules that are too many to be written to a pipe at once. Default: they are written to it in parts. */
  readonly directory?: string;
  /** Default: in the network namespace of this process. */
  readonly run?: Run;
}

export class RealPacketRules implements PacketRules {
  private readonly options: RealRulesOptions;
  private readonly run: Run;
  private readonly table: string;
  private place: Place;
  private frame: FrameOptions | undefined;
  /** What the kernel has; undefined: it is to be asked. */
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

  /** nft takes what it has read for the whole, also when its writer dies midway: much is put into a file first. */
  private async load(text: string): Promise<ProgramResult> {
    const { directory } = this.options;
    if (text.length > PIPE_BYTES && directory !== undefined) {
      const path = join(directory, 'services.nft');
      const isWritten = await writeFile(path, text, { mode: 0o600 }).then(
        () => true,
        // The disk is full, say, which must not keep packets from being led.
        () => false,
      );
      if (isWritten) return this.run('nft', ['-f', path]);
    }
    return this.run('nft', ['-f', '-'], text);
  }
}

/** Takes the table away. Idempotent. Errors: `SETUP`. */
export function removePacketRules(bridge: string, run?: Run): Promise<void> {
  return removeTable(tableOf(bridge), run);
}

/** Why nft refused, in short: it goes on with every line that depends on the first. */
export function refusalIn(stderr: string, exitCode: number): string {
  const [first = ''] = stderr.trim().split('\n');
  return first || `exit code ${exitCode}`;
}
