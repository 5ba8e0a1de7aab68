// The IPVS adapter for the PacketRules port, an alternative to the nftables adapter. It maintains virtual services,
// their addresses on the node's dummy interface, and an nftables table for rules that depend on the client. It reads
// the kernel's state at startup, after a failure and after drift, and writes only the differences.
//
// IPVS has no transactions. A Service port therefore gets its targets first, then its filter rules, and its address
// last. The next `keep` repairs a partial update.
import { POD_NETWORK } from '../../../../../schemas/addresses.ts';
import type { PacketRules, PortRoute, PortRoutes } from '../../../ports/proxy.ts';
import { runProgram } from '../../runtime/programs.ts';
import { Flows } from '../nftables/forget-flows.ts';
import type { Run } from '../real-routes.ts';
import { changeText, settled } from './change.ts';
import { type Addresses, addressText } from './device.ts';
import { filterText } from './filter.ts';
import { type Filter, IpvsKernel } from './kernel.ts';
import { addressesOf, ledOverUdp, type Scheduler, type Virtuals, virtualsOf } from './virtual.ts';

export interface IpvsRulesOptions {
  /** The node's bridge. The device and table names are derived from it. */
  readonly bridge: string;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  readonly scheduler: Scheduler;
  /** Default: runs programs in the network namespace of this process. */
  readonly run?: Run;
}

interface Known extends Pick<Addresses, 'services' | 'node'> {
  readonly own: string;
  readonly routes: PortRoutes;
  readonly virtuals: Virtuals;
  readonly filter: Filter;
  /** Neighbours may send ARP requests for Service IPs. */
  readonly isAsked: boolean;
}

export class IpvsPacketRules implements PacketRules {
  private readonly options: IpvsRulesOptions;
  private readonly kernel: IpvsKernel;
  private readonly flows: Flows;
  private seesBridged = false;
  /** The cached kernel state. Undefined if it must be read again. */
  private known: Known | undefined;

  constructor(options: IpvsRulesOptions) {
    this.options = options;
    this.kernel = new IpvsKernel(options.bridge, options.run);
    this.flows = new Flows(options.run ?? runProgram, options.podNetwork);
  }

  async keep(own: string, routes: PortRoutes): Promise<readonly string[]> {
    const { kernel, known } = this;
    // If a step below fails, the next call reads the kernel's state.
    this.known = undefined;
    if (!known) this.seesBridged = await kernel.prepare();
    const isAsked = [...routes.values()].some(isOutside);
    if (isAsked !== known?.isAsked) await kernel.set(isAsked);
    const { node, services } = known ?? (await kernel.addresses());
    const wanted = virtualsOf(routes, { nodeAddresses: node, scheduler: this.options.scheduler });
    const owned = new Set(known ? known.virtuals.keys() : await kernel.owned());
    this.flows.found(ledOverUdp(owned, node));
    const virtuals = await this.lead(owned, known?.virtuals, wanted);
    const addresses = addressesOf(routes, virtuals, node);
    const place = {
      bridge: this.options.bridge,
      podNetwork: this.options.podNetwork ?? POD_NETWORK,
      own,
      seesBridged: this.seesBridged,
    };
    const text = filterText(place, { routes, virtuals, addresses });
    const filter = text === known?.filter.text ? known.filter : await kernel.writeFilter(text);
    await kernel.bind(services, addresses);
    this.known = { own, routes, virtuals, filter, node, services: addresses, isAsked };
    // IPVS routes every packet, but conntrack does not change the source translation of an existing flow.
    return this.flows.follow(routes);
  }

  async isIntact(): Promise<boolean> {
    const { kernel, known } = this;
    if (!known) return false;
    const { node, services } = await kernel.addresses();
    if (node.join() !== known.node.join()) {
      // The node's addresses changed. That is not drift: move the node ports to the new addresses.
      this.known = undefined;
      await this.keep(known.own, known.routes);
      return true;
    }
    const { virtuals } = await kernel.listed(new Set(known.virtuals.keys()));
    const isWhole =
      changeText(virtuals, known.virtuals) === '' &&
      (await kernel.filterListing()) === known.filter.listing &&
      addressText('', services, known.services) === '' &&
      (await kernel.isSet(known.isAsked));
    if (!isWhole) this.known = undefined;
    return isWhole;
  }

  /** Updates the virtual services and resolves to the resulting state. */
  private async lead(
    owned: ReadonlySet<string>,
    known: Virtuals | undefined,
    wanted: Virtuals,
  ): Promise<Virtuals> {
    const { kernel } = this;
    const { virtuals: is, busy } =
      known && !isLeaving(known, wanted)
        ? { virtuals: known, busy: new Set<string>() }
        : await kernel.listed(new Set([...owned, ...wanted.keys()]));
    const virtuals = settled(is, wanted, busy);
    await kernel.own([...wanted.keys()].filter((key) => !owned.has(key)));
    await kernel.lead(changeText(is, virtuals));
    return virtuals;
  }
}

/** Whether the route has external IPs or load balancer IPs. */
function isOutside({ externalIPs, balancerIPs }: PortRoute): boolean {
  return externalIPs.length + balancerIPs.length > 0;
}

/** Whether a target is draining or a virtual service is being removed, so that connection counts are needed. */
function isLeaving(known: Virtuals, wanted: Virtuals): boolean {
  return [...known].some(([key, { targets }]) => !wanted.has(key) || [...targets.values()].includes(0));
}
