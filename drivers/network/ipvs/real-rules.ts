// The IPVS adapter for the PacketRules port, an alternative to the nftables adapter. It maintains virtual services,
// their addresses on the node's dummy interface, and an nftables table for rules that depend on the client. It reads
// the kernel's state at startup, after a failure and after drift, and writes only the differences.
//
// IPVS has no transactions. A Service port therefore gets its targets first, then its filter rules, and its address
// last. The next `reconcile` repairs a partial update.

import type { PacketRules, PortRoute, PortRoutes } from '../../../actors/node/ports/proxy.ts';
import { runProgram } from '../../../messaging/system/programs.ts';
import { POD_NETWORK } from '../../../schemas/addresses.ts';
import { UdpFlowCleaner } from '../nftables/flow-cleaner.ts';
import type { Run } from '../real-routes.ts';
import { ipvsChangeScript, withDrainingTargets } from './change.ts';
import { addressChangeScript, type InterfaceAddresses } from './device.ts';
import { ipvsFilterScript } from './filter.ts';
import { type AppliedFilter, IpvsKernel } from './kernel.ts';
import {
  addressesToBind,
  buildVirtualServices,
  ipvsUdpFrontends,
  type Scheduler,
  type VirtualServices,
} from './virtual-services.ts';

export interface IpvsRulesOptions {
  /** The node's bridge. The device and table names are derived from it. */
  readonly bridge: string;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  readonly scheduler: Scheduler;
  /** Default: runs programs in the network namespace of this process. */
  readonly run?: Run;
}

interface AppliedState extends Pick<InterfaceAddresses, 'services' | 'node'> {
  readonly ownCIDR: string;
  readonly routes: PortRoutes;
  readonly virtuals: VirtualServices;
  readonly filter: AppliedFilter;
  /** Neighbours may send ARP requests for Service IPs. */
  readonly hasExternalIPs: boolean;
}

export class IpvsPacketRules implements PacketRules {
  private readonly options: IpvsRulesOptions;
  private readonly kernel: IpvsKernel;
  private readonly flows: UdpFlowCleaner;
  private hasBridgeNetfilter = false;
  /** The cached kernel state. Undefined if it must be read again. */
  private applied: AppliedState | undefined;

  constructor(options: IpvsRulesOptions) {
    this.options = options;
    this.kernel = new IpvsKernel(options.bridge, options.run);
    this.flows = new UdpFlowCleaner(options.run ?? runProgram, options.podNetwork);
  }

  async reconcile(ownCIDR: string, routes: PortRoutes): Promise<readonly string[]> {
    const { kernel, applied } = this;
    // If a step below fails, the next call reads the kernel's state.
    this.applied = undefined;
    if (!applied) this.hasBridgeNetfilter = await kernel.prepare();
    const hasExternalIPs = [...routes.values()].some(hasExternalAddress);
    if (hasExternalIPs !== applied?.hasExternalIPs) await kernel.configure(hasExternalIPs);
    const { node, services } = applied ?? (await kernel.addresses());
    const desired = buildVirtualServices(routes, { nodeAddresses: node, scheduler: this.options.scheduler });
    const owned = new Set(applied ? applied.virtuals.keys() : await kernel.listOwned());
    this.flows.adoptFrontends(ipvsUdpFrontends(owned, node));
    const virtuals = await this.syncVirtualServices(owned, applied?.virtuals, desired);
    const addresses = addressesToBind(routes, virtuals, node);
    const filterOptions = {
      bridge: this.options.bridge,
      podNetwork: this.options.podNetwork ?? POD_NETWORK,
      ownCIDR,
      hasBridgeNetfilter: this.hasBridgeNetfilter,
    };
    const text = ipvsFilterScript(filterOptions, { routes, virtuals, addresses });
    const filter = text === applied?.filter.text ? applied.filter : await kernel.writeFilter(text);
    await kernel.bind(services, addresses);
    this.applied = { ownCIDR, routes, virtuals, filter, node, services: addresses, hasExternalIPs };
    // IPVS routes every packet, but conntrack does not change the source translation of an existing flow.
    return this.flows.deleteStale(ownCIDR, routes);
  }

  async isIntact(): Promise<boolean> {
    const { kernel, applied } = this;
    if (!applied) return false;
    const { node, services } = await kernel.addresses();
    if (node.join() !== applied.node.join()) {
      // The node's addresses changed. That is not drift: move the node ports to the new addresses.
      this.applied = undefined;
      await this.reconcile(applied.ownCIDR, applied.routes);
      return true;
    }
    const { virtuals } = await kernel.listServices(new Set(applied.virtuals.keys()));
    const matches =
      ipvsChangeScript(virtuals, applied.virtuals) === '' &&
      (await kernel.filterListing()) === applied.filter.listing &&
      addressChangeScript('', services, applied.services) === '' &&
      (await kernel.isConfigured(applied.hasExternalIPs));
    if (!matches) this.applied = undefined;
    return matches;
  }

  /** Updates the virtual services and resolves to the resulting state. */
  private async syncVirtualServices(
    owned: ReadonlySet<string>,
    applied: VirtualServices | undefined,
    desired: VirtualServices,
  ): Promise<VirtualServices> {
    const { kernel } = this;
    const { virtuals: current, busy } =
      applied && !needsConnectionCounts(applied, desired)
        ? { virtuals: applied, busy: new Set<string>() }
        : await kernel.listServices(new Set([...owned, ...desired.keys()]));
    const virtuals = withDrainingTargets(current, desired, busy);
    await kernel.markOwned([...desired.keys()].filter((key) => !owned.has(key)));
    await kernel.applyChanges(ipvsChangeScript(current, virtuals));
    return virtuals;
  }
}

/** Whether the route has external IPs or load balancer IPs. */
function hasExternalAddress({ externalIPs, balancerIPs }: PortRoute): boolean {
  return externalIPs.length + balancerIPs.length > 0;
}

/** Whether a target is draining or a virtual service is being removed, so that connection counts are needed. */
function needsConnectionCounts(applied: VirtualServices, desired: VirtualServices): boolean {
  return [...applied].some(([key, { targets }]) => !desired.has(key) || [...targets.values()].includes(0));
}
