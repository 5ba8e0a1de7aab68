// Accepts the pods' traffic where the FORWARD chain of iptables drops by default, as beside Docker. An accept in one
// table cannot override a drop in another, so the node adds a chain to the filter table. For the same reason,
// NetworkPolicies still apply. The node keeps its jump behind every other rule of FORWARD, so those decide first.
// The jumps of several nodes only accept, so their order does not matter, and no node moves behind another's.

import { readFile } from 'node:fs/promises';
import { isIPv4 } from 'node:net';
import type { PodRoute } from '../../actors/node/ports/routes.ts';
import type { World } from '../../messaging/ports.ts';
import { serialQueue } from '../../messaging/serial-queue.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { POD_NETWORK } from '../../schemas/addresses.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { MARK } from './nftables/base-table.ts';

/** Lists the existing iptables-legacy tables, which nft does not show. Querying a missing table would create it. */
export const LEGACY_TABLES = '/proc/net/ip_tables_names';
const CHECK_MS = 10_000;
const JUMP = '-A FORWARD -m comment --comment "Troupe pod network" -j ';

export const forwardChainName = (bridge: string): string => `${bridge}-forward`;

export interface ForwardChainOptions extends Pick<World, 'clock' | 'trace'> {
  readonly bridge: string;
  readonly podNetwork?: string;
  readonly signal: AbortSignal;
}

export class ForwardChain {
  private readonly options: ForwardChainOptions;
  private readonly name: string;
  private rules: readonly string[] | undefined;
  /** For each program, the rules of its last write, and how it listed them afterwards. */
  private readonly applied = new Map<string, string>();
  private readonly failing = new Set<string>();
  private readonly inTurn = serialQueue();

  constructor(options: ForwardChainOptions) {
    this.options = options;
    this.name = forwardChainName(options.bridge);
  }

  /** A failure is logged, and retried at the next check. */
  async apply(routes: readonly PodRoute[]): Promise<void> {
    const previous = this.rules;
    this.rules = forwardRules(this.options, routes);
    if (!previous) void this.keepApplied();
    if (previous?.join() !== this.rules.join()) await this.check();
  }

  /** Docker can start later, and reloading a firewall removes the chain. */
  private async keepApplied(): Promise<void> {
    const { clock, signal } = this.options;
    // Not retry(): it checks for as long as the node runs.
    while (!signal.aborted) {
      await clock.sleep(CHECK_MS, signal);
      await this.check();
    }
  }

  private check(): Promise<void> {
    const { trace, signal } = this.options;
    return this.inTurn(async () => {
      for (const program of signal.aborted ? [] : await programs()) {
        try {
          await this.reconcile(program);
          this.failing.delete(program);
        } catch (error) {
          if (!this.failing.has(program))
            trace.log('warn', "the firewall may drop the pods' traffic", { error: String(error) });
          this.failing.add(program);
        }
      }
    });
  }

  private async reconcile(program: string): Promise<void> {
    const { name, rules = [] } = this;
    const forward = await list(program, 'FORWARD');
    const hasJump = jumpsTo(name, forward).length > 0;
    if (!hasJump && !forward.includes('-P FORWARD DROP')) return;
    const state = async () => {
      const listed = await list(program, name);
      return listed.length === rules.length + 1 ? [...rules, ...listed].join('\n') : undefined;
    };
    const jump = JUMP + name;
    const later = forward.includes(jump) ? forward.slice(forward.indexOf(jump)) : [];
    const bypassed = later.filter((rule) => !rule.startsWith(JUMP));
    if (hasJump && bypassed.length === 0 && (await state()) === (this.applied.get(program) ?? '')) return;
    // A node that has stopped may be removing the chain.
    if (this.options.signal.aborted) return;
    await commit(program, [
      // This creates the chain, or empties it.
      `:${name} - [0:0]`,
      ...rules.map((rule) => `-A ${name} ${rule} -j ACCEPT`),
      ...(hasJump ? [] : [jump]),
      ...(bypassed.length > 0 ? [...later.filter((rule) => rule === jump).map(deletion), jump] : []),
    ]);
    this.applied.set(program, (await state()) ?? '');
    if (!hasJump)
      this.options.trace.log('info', `FORWARD drops by default: added the chain ${name} with ${program}`);
    if (bypassed.length > 0)
      this.options.trace.log('info', `new rules of FORWARD now decide before the chain ${name}`, {
        rules: bypassed,
      });
  }
}

function forwardRules(
  { bridge, podNetwork = POD_NETWORK }: ForwardChainOptions,
  routes: readonly PodRoute[],
): string[] {
  const nodes = routes.filter(({ how }) => how === 'direct').map(({ via }) => via);
  const translated = '-m conntrack --ctstate DNAT';
  return [
    `-s ${podNetwork} -i ${bridge}`,
    `-s ${podNetwork} -o ${bridge}`,
    `-o ${bridge} -m conntrack --ctstate RELATED,ESTABLISHED`,
    // Services and host ports. The endpoint of a Service need not be a pod.
    `-d ${podNetwork} ${translated}`,
    `-m mark --mark ${MARK}/${MARK} ${translated}`,
    // Only the first packet has the mark. A connection is confirmed only if some rule has accepted that packet.
    `${translated} --ctstatus CONFIRMED`,
    // Another node has already translated its traffic for a Service, and sends it from its own address.
    // Through VXLAN, that address is in the pod network.
    ...[...new Set(nodes)]
      .filter(isIPv4)
      .sort()
      .map((address) => `-s ${address}/32 -o ${bridge}`),
  ];
}

/** Idempotent. Errors: `SETUP`. */
export async function removeForwardChain(bridge: string): Promise<void> {
  const name = forwardChainName(bridge);
  for (const program of await programs()) {
    if ((await list(program, name)).length === 0) continue;
    const deletions = jumpsTo(name, await list(program, 'FORWARD')).map(deletion);
    await commit(program, [...deletions, `-F ${name}`, `-X ${name}`]);
  }
}

/** A packet passes the rules of both backends, whichever of them `iptables` is. */
async function programs(): Promise<string[]> {
  const tables = await readFile(LEGACY_TABLES, 'utf8').catch(() => '');
  return /^filter$/m.test(tables) ? ['iptables-nft', 'iptables-legacy'] : ['iptables-nft'];
}

/** Returns no lines if the chain or the program is missing. */
async function list(program: string, chain: string): Promise<string[]> {
  const { stdout } = await runProgram(program, ['-w', '-S', chain]);
  return stdout.split('\n').filter((line) => line.startsWith('-'));
}

function jumpsTo(chain: string, rules: readonly string[]): string[] {
  return rules.filter((rule) => rule.endsWith(` -j ${chain}`));
}

function deletion(rule: string): string {
  return rule.replace('-A', '-D');
}

async function commit(program: string, lines: readonly string[]): Promise<void> {
  const input = ['*filter', ...lines, 'COMMIT', ''].join('\n');
  const { exitCode, stderr } = await runProgram(`${program}-restore`, ['--noflush', '-w'], input);
  if (exitCode !== 0) throw new TroupeError('SETUP', `${program}-restore: ${stderr.trim()}`);
}
