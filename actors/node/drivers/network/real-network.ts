// The pod network of one node on this machine: bridge, CNI configuration, masquerading, and the routes to
// the pods of other nodes, put together. Packets of pods are made small enough for the ways that there are.

import { policyTable } from '../firewall/table.ts';
import { runProgram } from '../runtime/programs.ts';
import { makeBridge } from './bridge.ts';
import { removeCni, writeCni } from './cni.ts';
import { IpvsKernel } from './ipvs/kernel.ts';
import { leftTable } from './left-addresses.ts';
import { Masquerade } from './masquerade.ts';
import { removePacketRules } from './nftables/real-rules.ts';
import { removeTable } from './nftables/remove-table.ts';
import { RealHeldAddresses } from './real-held-addresses.ts';
import { RealPodRoutes } from './real-routes.ts';
import type { PodRoute, PodRoutes } from './routes.ts';
import { VXLAN_BYTES } from './vxlan.ts';

export interface NetworkPlace {
  /** The node's private directory for CNI. */
  readonly directory: string;
  readonly bridge: string;
}

export interface PodNetworkOptions extends NetworkPlace {
  readonly cluster: string;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** The machine's InternalIP. */
  readonly address: string;
}

export class RealPodNetwork implements PodRoutes {
  readonly podNetwork: string | undefined;
  private readonly options: PodNetworkOptions;
  readonly masquerade: Masquerade;
  private readonly routes: RealPodRoutes;
  private podCIDR: string | undefined;
  /** What the plugins were told last; 0: it is to be told anew. */
  private mtu = 0;

  constructor(options: PodNetworkOptions) {
    this.options = options;
    this.masquerade = new Masquerade(options.bridge, runProgram, options.podNetwork);
    this.podNetwork = options.podNetwork;
    this.routes = new RealPodRoutes(options);
  }

  /** Makes the network for pods of this range. Safe to repeat. Errors: `SETUP`. */
  async open(podCIDR: string): Promise<void> {
    const { bridge } = this.options;
    if (podCIDR !== this.podCIDR) this.mtu = 0;
    this.podCIDR = podCIDR;
    await this.configure(await this.routes.list());
    await makeBridge({ bridge, podCIDR });
    await this.masquerade.keep(podCIDR);
  }

  segments(): Promise<string[]> {
    return this.routes.segments();
  }

  async keep(own: string, routes: readonly PodRoute[]): Promise<void> {
    await this.routes.keep(own, routes);
    if (this.podCIDR !== undefined) await this.configure(routes);
  }

  list(): Promise<PodRoute[]> {
    return this.routes.list();
  }

  foreign(ranges: readonly string[]): Promise<string[]> {
    return this.routes.foreign(ranges);
  }

  /** Pods that run keep the size they began with: the kernel tells them when a packet is too large for its way. */
  private async configure(routes: readonly PodRoute[]): Promise<void> {
    const { directory, bridge } = this.options;
    const isFar = routes.some(({ how }) => how === 'vxlan');
    const mtu = ((await this.routes.uplink())?.mtu ?? 1_500) - (isFar ? VXLAN_BYTES : 0);
    if (mtu === this.mtu) return;
    await writeCni({ directory, podCIDR: this.podCIDR!, bridge, mtu });
    this.mtu = mtu;
  }
}

/** Takes all of it away. Pods must be gone before. Idempotent. */
export async function removePodNetwork({ directory, bridge }: NetworkPlace): Promise<void> {
  await new RealPodRoutes({ bridge, cluster: '', address: '' }).remove();
  await removeCni({ directory, bridge });
  await removeTable(bridge);
  await removeTable(leftTable(bridge));
  await removeTable(policyTable(bridge), runProgram, 'inet');
  // Which virtual services are ours stands in the table that goes next.
  await new IpvsKernel(bridge).remove();
  await removePacketRules(bridge);
  await new RealHeldAddresses({ bridge, cluster: '', address: '' }).keep([]);
}
