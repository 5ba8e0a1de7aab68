// Selects the Service proxy. The mode `auto` is IPVS if the kernel supports it and the node can use it exclusively,
// and otherwise nftables. See docs/decisions/0043-ipvs-proxy.md.
import type { PacketRules } from '../../actors/node/ports/proxy.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { IpvsKernel } from './ipvs/kernel.ts';
import { checkIpvsPrerequisites, ipvsProblemError } from './ipvs/prerequisites.ts';
import { IpvsPacketRules } from './ipvs/real-rules.ts';
import type { Scheduler } from './ipvs/virtual-services.ts';
import { RealPacketRules } from './nftables/real-rules.ts';
import type { Run } from './real-routes.ts';

export const PROXY_MODES = ['auto', 'nftables', 'ipvs'] as const;
export type ProxyMode = (typeof PROXY_MODES)[number];

export interface ProxyChoice {
  /** Default: auto, which is ipvs where this node can use it, else nftables. */
  readonly mode?: ProxyMode;
  /** Default: rr. */
  readonly scheduler?: Scheduler;
}

export interface PacketRulesOptions extends ProxyChoice {
  readonly bridge: string;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** The node's state directory. */
  readonly directory?: string;
  /** Default: runs programs in the network namespace of this process. */
  readonly run?: Run;
}

export interface SelectedPacketRules {
  readonly rules: PacketRules;
  /** The selected mode, with the reason if IPVS is unavailable: `nftables (the kernel has no ip_vs)`. */
  readonly description: string;
  /** False if a scheduler was requested but IPVS is not in use. */
  readonly isAsRequested: boolean;
}

/** Errors: `SETUP` if the mode is `ipvs` and IPVS is unavailable. */
export async function selectPacketRules(options: PacketRulesOptions): Promise<SelectedPacketRules> {
  const { bridge, directory, podNetwork, mode = 'auto', scheduler = 'rr', run = runProgram } = options;
  const kernel = new IpvsKernel(bridge, run);
  const isIpvsRequested = mode === 'ipvs' || options.scheduler !== undefined;
  const problem = mode === 'nftables' ? undefined : await kernel.acquire({ isShared: isIpvsRequested });
  if (mode !== 'nftables' && !problem) {
    const rules = new IpvsPacketRules({ bridge, podNetwork, scheduler, run });
    return { rules, description: `ip_vs (${scheduler})`, isAsRequested: true };
  }
  // A previous agent may have used IPVS.
  await kernel.remove();
  if (mode === 'ipvs') throw ipvsProblemError(problem!);
  return {
    rules: new RealPacketRules({ bridge, podNetwork, directory, run }),
    description: problem ? `nftables (${problem.reason})` : 'nftables',
    isAsRequested: options.scheduler === undefined,
  };
}

/** Errors: `SETUP` if this computer does not support the requested mode. */
export async function checkProxy(choice: ProxyChoice | undefined, run: Run = runProgram): Promise<void> {
  const problem = choice?.mode === 'ipvs' ? await checkIpvsPrerequisites(run) : undefined;
  if (problem) throw ipvsProblemError(problem);
}
