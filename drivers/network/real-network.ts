// The pod network of one node: the bridge, the CNI configuration, masquerading and the routes to other nodes' pods. It
// lowers the pod MTU when a route uses VXLAN. `reconcile` applies routes or addresses, and a route's `how` is its mode,
// direct or VXLAN.

import type { PodRoute, PodRoutes } from '../../actors/node/ports/routes.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { removePolicyTables } from '../firewall/real.ts';
import { ensureBridge } from './bridge.ts';
import { loadBridgeNetfilter } from './bridge-netfilter.ts';
import { removeCni, writeCni } from './cni.ts';
import { type ForwardChain, removeForwardChain } from './forward-chain.ts';
import { IpvsKernel } from './ipvs/kernel.ts';
import { Masquerade } from './masquerade.ts';
import { removePacketRules } from './nftables/real-rules.ts';
import { removeTable } from './nftables/remove-table.ts';
import { RealAnnouncedAddresses } from './real-announced-addresses.ts';
import { RealPodRoutes } from './real-routes.ts';
import { releasedAddressTable } from './released-addresses.ts';
import { probeRoute } from './route-probe.ts';
import { VXLAN_OVERHEAD_BYTES } from './vxlan.ts';

export interface NodeNetworkLocation {
  /** The node's private CNI directory. */
  readonly directory: string;
  readonly bridge: string;
}

export interface PodNetworkOptions extends NodeNetworkLocation {
  readonly cluster: string;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** The computer's InternalIP. */
  readonly address: string;
  /** Without it, the chain of an earlier start is removed. */
  readonly forwardChain?: ForwardChain;
}

export class RealPodNetwork implements PodRoutes {
  readonly podNetwork: string | undefined;
  private readonly options: PodNetworkOptions;
  readonly masquerade: Masquerade;
  private readonly routes: RealPodRoutes;
  private podCIDR: string | undefined;
  /** The MTU in the CNI configuration. 0 means that the configuration must be rewritten. */
  private mtu = 0;

  constructor(options: PodNetworkOptions) {
    this.options = options;
    this.masquerade = new Masquerade(options.bridge, runProgram, options.podNetwork);
    this.podNetwork = options.podNetwork;
    this.routes = new RealPodRoutes(options);
  }

  /** Sets up the network for this pod CIDR. Idempotent. Errors: `SETUP`. */
  async open(podCIDR: string): Promise<void> {
    const { bridge } = this.options;
    if (podCIDR !== this.podCIDR) this.mtu = 0;
    this.podCIDR = podCIDR;
    await this.configure(await this.routes.list());
    // Without the module, only the pods that a NetworkPolicy selects cannot start.
    await loadBridgeNetfilter(runProgram);
    await ensureBridge({ bridge, podCIDR });
    await this.masquerade.apply(podCIDR);
    if (!this.options.forwardChain) await removeForwardChain(bridge);
  }

  segments(): Promise<string[]> {
    return this.routes.segments();
  }

  allowedRanges(): Promise<readonly string[] | undefined> {
    return this.routes.allowedRanges();
  }

  async probe(podCIDR: string): Promise<boolean> {
    return this.podCIDR !== undefined && probeRoute(this.podCIDR, podCIDR);
  }

  async reconcile(ownCIDR: string, routes: readonly PodRoute[]): Promise<void> {
    await this.routes.reconcile(ownCIDR, routes);
    if (this.podCIDR !== undefined) await this.configure(routes);
  }

  list(): Promise<PodRoute[]> {
    return this.routes.list();
  }

  foreign(ranges: readonly string[]): Promise<string[]> {
    return this.routes.foreign(ranges);
  }

  /** Running pods keep their original MTU and rely on path MTU discovery. */
  private async configure(routes: readonly PodRoute[]): Promise<void> {
    const { directory, bridge, forwardChain } = this.options;
    await forwardChain?.apply(routes);
    const usesVxlan = routes.some(({ how }) => how === 'vxlan') || (await this.routes.tunnel()) !== undefined;
    const mtu = ((await this.routes.uplink())?.mtu ?? 1_500) - (usesVxlan ? VXLAN_OVERHEAD_BYTES : 0);
    if (mtu === this.mtu) return;
    await writeCni({ directory, podCIDR: this.podCIDR!, bridge, mtu });
    this.mtu = mtu;
  }
}

/** Removes the node's entire pod network. Remove the pods first. Idempotent. */
export async function removePodNetwork({ directory, bridge }: NodeNetworkLocation): Promise<void> {
  await new RealPodRoutes({ bridge, cluster: '', address: '' }).remove();
  await removeCni({ directory, bridge });
  await removeForwardChain(bridge);
  await removeTable(bridge);
  await removeTable(releasedAddressTable(bridge));
  await removePolicyTables(bridge);
  // Remove IPVS first, because the Service table records which virtual services belong to this node.
  await new IpvsKernel(bridge).remove();
  await removePacketRules(bridge);
  await new RealAnnouncedAddresses({ bridge, cluster: '', address: '' }).reconcile([]);
}
