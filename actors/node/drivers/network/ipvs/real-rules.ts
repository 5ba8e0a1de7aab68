// The PacketRules port by ip_vs, beside the adapter that does all by nftables: virtual services in the kernel, their
// addresses on a device of the node's own, and a table of nftables for what depends on who asks. What is there is read
// at the start, and whenever something failed or was not as it should be; only what differs is written.
//
// ip_vs cannot change several things at once. So a port gets its pods before the filter lets anybody in, and an address
// last; what fails midway is put right by the next `keep`.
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
  /** The node's bridge, from whose name all others follow. */
  readonly bridge: string;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  readonly scheduler: Scheduler;
  /** Default: in the network namespace of this process. */
  readonly run?: Run;
}

interface Known extends Pick<Addresses, 'services' | 'node'> {
  readonly own: string;
  readonly routes: PortRoutes;
  readonly virtuals: Virtuals;
  readonly filter: Filter;
  /** Neighbours may ask for addresses of Services. */
  readonly isAsked: boolean;
}

export class IpvsPacketRules implements PacketRules {
  private readonly options: IpvsRulesOptions;
  private readonly kernel: IpvsKernel;
  private readonly flows: Flows;
  private seesBridged = false;
  /** What the kernel has; undefined: it is to be asked. */
  private known: Known | undefined;

  constructor(options: IpvsRulesOptions) {
    this.options = options;
    this.kernel = new IpvsKernel(options.bridge, options.run);
    this.flows = new Flows(options.run ?? runProgram, options.podNetwork);
  }

  async keep(own: string, routes: PortRoutes): Promise<readonly string[]> {
    const { kernel, known } = this;
    // If anything fails from here on, the kernel is asked next time.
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
    // ip_vs leads whatever comes; but the kernel gives a flow that it knows already no other sender.
    return this.flows.follow(routes);
  }

  async isIntact(): Promise<boolean> {
    const { kernel, known } = this;
    if (!known) return false;
    const { node, services } = await kernel.addresses();
    if (node.join() !== known.node.join()) {
      // The node has got another address, which is nobody's fault: its node ports follow.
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

  /** Resolves to what there is by now. */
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

/** Whether it has addresses that are not the cluster's alone. */
function isOutside({ externalIPs, balancerIPs }: PortRoute): boolean {
  return externalIPs.length + balancerIPs.length > 0;
}

/** Whether it matters who still has connections. */
function isLeaving(known: Virtuals, wanted: Virtuals): boolean {
  return [...known].some(([key, { targets }]) => !wanted.has(key) || [...targets.values()].includes(0));
}
