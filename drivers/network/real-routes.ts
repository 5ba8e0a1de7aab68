// The real PodRoutes adapter. Routes are tagged with Troupe's protocol number and a per-node metric, so that they are
// found again after a crash and two nodes on one computer do not touch each other's routes. Each call reads the
// kernel's state and writes only the differences, in one batch. `reconcile` applies the routes, a segment is a local
// subnet, and a route's `how` is its mode, direct or VXLAN.
import { createHash } from 'node:crypto';
import { type PodRoute, type PodRoutes, sameRoute, VXLAN_PORT } from '../../actors/node/ports/routes.ts';
import { type ProgramResult, runProgram } from '../../messaging/system/programs.ts';
import { POD_NETWORK } from '../../schemas/addresses.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { networkOf } from '../../schemas/ipv4-range.ts';
import { foreignRoutes, type KernelRoute } from './foreign-routes.ts';
import { removeTable } from './nftables/remove-table.ts';
import { VXLAN_OVERHEAD_BYTES, vxlanDevice, vxlanGateway, vxlanIdentifier, vxlanMac } from './vxlan.ts';
import { vxlanFilterScript } from './vxlan-filter.ts';

/** `ip route show proto 84` lists the routes of all Troupe nodes on a computer. */
export const ROUTE_PROTOCOL = 84;
/** The MTU to assume if the uplink is unknown or is the loopback interface. */
const DEFAULT_MTU = 1_500;

export type Run = (program: string, args: readonly string[], input?: string) => Promise<ProgramResult>;

export interface RealRoutesOptions {
  readonly cluster: string;
  /** The cluster's pod network. Default: `10.244.0.0/16`. */
  readonly podNetwork?: string;
  /** The node's bridge. The VXLAN device name and the route metric are derived from it. */
  readonly bridge: string;
  /** The computer's InternalIP. */
  readonly address: string;
  /** Default: runs programs in the network namespace of this process. */
  readonly run?: Run;
}

/** The interface that has the InternalIP. */
export interface Uplink {
  readonly device: string;
  readonly segment: string;
  readonly mtu: number;
}

/** This node's routes, neighbour entries and FDB entries in the kernel. */
interface KernelRouteState {
  readonly routes: readonly KernelRoute[];
  readonly neighbours: readonly { readonly dst: string; readonly lladdr?: string }[];
  readonly fdbEntries: readonly { readonly mac: string; readonly dst?: string }[];
}

/** The metric that distinguishes a node's routes from the others on its computer. */
export function routeMetric(bridge: string): number {
  const hash = createHash('sha256').update(bridge).digest('hex').slice(0, 7);
  return 65_536 + Number.parseInt(hash, 16);
}

export class RealPodRoutes implements PodRoutes {
  private readonly options: RealRoutesOptions;
  private readonly device: string;
  private readonly metric: number;
  private readonly run: Run;
  private lastAllowedRanges: readonly string[] | undefined;

  constructor(options: RealRoutesOptions) {
    this.options = options;
    this.device = vxlanDevice(options.bridge);
    this.metric = routeMetric(options.bridge);
    this.run = options.run ?? runProgram;
  }

  async segments(): Promise<string[]> {
    const uplink = await this.uplink();
    return uplink ? [uplink.segment] : [];
  }

  /** If `wg` fails, its last answer holds, so that routes which work do not change. */
  async allowedRanges(): Promise<readonly string[] | undefined> {
    const tunnel = await this.tunnel();
    if (!tunnel) return undefined;
    const { exitCode, stdout } = await this.run('wg', ['show', tunnel.device, 'allowed-ips']);
    if (exitCode === 0)
      this.lastAllowedRanges = stdout.split(/\s+/).filter((word) => /^[\d.]+\/\d+$/.test(word));
    return this.lastAllowedRanges;
  }

  /** Returns the uplink if it is a tunnel without link-layer addresses, such as WireGuard's. */
  async tunnel(): Promise<Uplink | undefined> {
    const links = await this.read<KernelLink>('ip', '-4', 'address', 'show');
    const link = links.find(({ addr_info }) =>
      addr_info?.some(({ local }) => local === this.options.address),
    );
    return ['POINTOPOINT', 'NOARP'].every((flag) => link?.flags?.includes(flag)) ? this.uplink() : undefined;
  }

  /** Returns undefined if no interface has the address. */
  async uplink(): Promise<Uplink | undefined> {
    const { address } = this.options;
    for (const { ifname, mtu, addr_info } of await this.read<KernelLink>('ip', '-4', 'address', 'show')) {
      const current = addr_info?.find(({ local }) => local === address);
      const segment = current && networkOf(`${address}/${current.prefixlen}`);
      if (segment) return { device: ifname, segment, mtu: ifname === 'lo' ? DEFAULT_MTU : mtu };
    }
    return undefined;
  }

  async list(): Promise<PodRoute[]> {
    return this.usableRoutes(await this.readState());
  }

  async foreign(ranges: readonly string[]): Promise<string[]> {
    const within = ['table', 'main', 'root', this.options.podNetwork ?? POD_NETWORK];
    const all = await this.read<KernelRoute>('ip', '-4', 'route', 'show', ...within);
    return foreignRoutes(all, ranges, this.metric);
  }

  async reconcile(ownCIDR: string, routes: readonly PodRoute[]): Promise<void> {
    await this.syncVxlanDevice(ownCIDR, routes);
    const current = await this.readState();
    const installed = this.usableRoutes(current);
    const missing = routes.filter((route) => !installed.some((one) => sameRoute(one, route)));
    const stale = this.staleEntries(current, routes);
    const frames = [...stale.frames, ...missing.flatMap((route) => this.fdbLines(route))];
    const others = [...stale.others, ...missing.flatMap((route) => this.routeLines(route))];
    const done = await Promise.allSettled([this.batch('bridge', frames), this.batch('ip', others)]);
    for (const result of done) if (result.status === 'rejected') throw result.reason;
  }

  /** Removes this node's routes and VXLAN device, regardless of the cluster. */
  async remove(): Promise<void> {
    if (await this.vxlan()) await this.batch('ip', [`link delete dev ${this.device}`]);
    await removeTable(this.device, this.run);
    const { others } = this.staleEntries({ ...(await this.readState()), neighbours: [], fdbEntries: [] }, []);
    await this.batch('ip', others);
  }

  /** Ensures that the VXLAN device exists only while a route needs it. Recreates it if its settings differ. */
  private async syncVxlanDevice(ownCIDR: string, routes: readonly PodRoute[]): Promise<void> {
    const { address, cluster } = this.options;
    const { device } = this;
    const existing = await this.vxlan();
    const isNeeded = routes.some(({ how }) => how === 'vxlan');
    const id = vxlanIdentifier(cluster);
    const mtu = ((await this.uplink())?.mtu ?? DEFAULT_MTU) - VXLAN_OVERHEAD_BYTES;
    const data = existing?.linkinfo?.info_data;
    const isOurs = data?.id === id && data.local === address && data.port === VXLAN_PORT;
    if (existing && (!isNeeded || !isOurs)) {
      await this.batch('ip', [`link delete dev ${device}`]);
      await removeTable(device, this.run);
    }
    if (!isNeeded) return;
    await this.filterVxlan(id, routes);
    const lines: string[] = [];
    if (!existing || !isOurs) {
      const tunnel = `vxlan id ${id} local ${address} dstport ${VXLAN_PORT} nolearning`;
      lines.push(`link add name ${device} address ${vxlanMac(address)} mtu ${mtu} type ${tunnel}`);
    } else if (existing.mtu !== mtu) lines.push(`link set dev ${device} mtu ${mtu}`);
    // The node uses this source address for pods behind VXLAN, so that their replies return through the tunnel.
    const tunnelAddress = `${vxlanGateway(ownCIDR)}/32`;
    const installed = isOurs ? ipv4Of(existing!) : [];
    for (const other of installed)
      if (other !== tunnelAddress) lines.push(`address delete ${other} dev ${device}`);
    if (!installed.includes(tunnelAddress)) lines.push(`address replace ${tunnelAddress} dev ${device}`);
    if (!existing?.flags?.includes('UP') || !isOurs) lines.push(`link set dev ${device} up`);
    await this.batch('ip', lines);
  }

  /** Runs before the device opens its port, and at each reconcile, because a firewall's reload can delete the table. */
  private async filterVxlan(id: number, routes: readonly PodRoute[]): Promise<void> {
    const tunnel = await this.tunnel();
    if (!tunnel) return;
    const { exitCode, stderr } = await this.run(
      'nft',
      ['-f', '-'],
      vxlanFilterScript(this.device, id, tunnel, routes),
    );
    if (exitCode !== 0)
      throw new TroupeError('SETUP', `cannot restrict VXLAN to ${tunnel.device}: ${stderr.trim()}`);
  }

  private async vxlan(): Promise<KernelLink | undefined> {
    const [link] = await this.read<KernelLink>('ip', '-d', 'address', 'show', 'dev', this.device);
    return link;
  }

  private async readState(): Promise<KernelRouteState> {
    const { device, metric } = this;
    const marks = ['table', 'main', 'proto', String(ROUTE_PROTOCOL)];
    const routes = await this.read<KernelRoute>('ip', '-4', 'route', 'show', ...marks);
    const ours = routes.filter((route) => route.metric === metric);
    if (!(await this.vxlan())) return { routes: ours, neighbours: [], fdbEntries: [] };
    const permanent = ['show', 'dev', device, 'nud', 'permanent'];
    const neighbours = await this.read<KernelRouteState['neighbours'][number]>(
      'ip',
      '-4',
      'neigh',
      ...permanent,
    );
    const frames = await this.read<KernelRouteState['fdbEntries'][number]>(
      'bridge',
      'fdb',
      'show',
      'dev',
      device,
    );
    return { routes: ours, neighbours, fdbEntries: frames };
  }

  /** Returns the usable routes. A VXLAN route also needs its neighbour entry and its FDB entry. */
  private usableRoutes({ routes, neighbours, fdbEntries: frames }: KernelRouteState): PodRoute[] {
    const usable = routes.flatMap(({ dst: podCIDR, gateway, dev }): PodRoute[] => {
      if (gateway === undefined) return [];
      if (dev !== this.device) return [{ podCIDR, via: gateway, how: 'direct' }];
      const lladdr = neighbours.find(({ dst }) => dst === gateway)?.lladdr;
      const via = frames.find(({ mac, dst }) => mac === lladdr && dst !== undefined)?.dst;
      return via !== undefined && vxlanMac(via) === lladdr ? [{ podCIDR, via, how: 'vxlan' }] : [];
    });
    return usable.sort((left, right) => (left.podCIDR < right.podCIDR ? -1 : 1));
  }

  private staleEntries(
    { routes, neighbours, fdbEntries: frames }: KernelRouteState,
    desired: readonly PodRoute[],
  ) {
    const { device, metric } = this;
    const vxlanRoutes = desired.filter(({ how }) => how === 'vxlan');
    const isDesired = ({ dst, dev }: KernelRoute) =>
      desired.some(({ podCIDR, how }) => podCIDR === dst && (dev === device) === (how === 'vxlan'));
    const marks = `proto ${ROUTE_PROTOCOL} metric ${metric}`;
    return {
      frames: frames
        .filter(({ mac, dst }) => dst && !vxlanRoutes.some(({ via }) => vxlanMac(via) === mac && via === dst))
        .map(({ mac, dst }) => `fdb delete ${mac} dev ${device} dst ${dst}`),
      others: [
        ...routes
          .filter((route) => !isDesired(route))
          .map(({ dst, dev }) => `route delete ${dst} dev ${dev} ${marks}`),
        ...neighbours
          .filter(({ dst }) => !vxlanRoutes.some(({ podCIDR }) => vxlanGateway(podCIDR) === dst))
          .map(({ dst }) => `neigh delete ${dst} dev ${device}`),
      ],
    };
  }

  private fdbLines({ via, how }: PodRoute): string[] {
    if (how === 'direct') return [];
    return [`fdb replace ${vxlanMac(via)} dev ${this.device} dst ${via}`];
  }

  private routeLines({ podCIDR, via, how }: PodRoute): string[] {
    const marks = `proto ${ROUTE_PROTOCOL} metric ${this.metric}`;
    if (how === 'direct') return [`route replace ${podCIDR} via ${via} ${marks}`];
    const gateway = vxlanGateway(podCIDR);
    return [
      `neigh replace ${gateway} lladdr ${vxlanMac(via)} dev ${this.device} nud permanent`,
      `route replace ${podCIDR} via ${gateway} dev ${this.device} onlink ${marks}`,
    ];
  }

  /** Runs all lines, even if some fail. */
  private async batch(program: 'ip' | 'bridge', lines: readonly string[]): Promise<void> {
    if (lines.length === 0) return;
    const input = `${lines.join('\n')}\n`;
    const { exitCode, stderr } = await this.run(program, ['-force', '-batch', '-'], input);
    if (exitCode === 0) return;
    const message = stderr.trim().replaceAll(/\s*\n\s*/g, ' ') || `exit code ${exitCode}`;
    throw new TroupeError('SETUP', `${program}: ${message}`);
  }

  /** Returns an empty list if the command fails, such as for a missing device. */
  private async read<T>(program: 'ip' | 'bridge', ...args: readonly string[]): Promise<T[]> {
    const { exitCode, stdout } = await this.run(program, ['-j', ...args]);
    if (exitCode !== 0 || stdout.trim() === '') return [];
    // `ip` prints interfaces that do not match as empty objects.
    return (JSON.parse(stdout) as T[]).filter((one) => Object.keys(one as object).length > 0);
  }
}

interface KernelLink {
  readonly ifname: string;
  readonly mtu: number;
  readonly flags?: readonly string[];
  readonly addr_info?: readonly KernelAddress[];
  readonly linkinfo?: {
    readonly info_data?: { readonly id?: number; readonly local?: string; readonly port?: number };
  };
}

interface KernelAddress {
  readonly family: string;
  readonly local: string;
  readonly prefixlen: number;
}

function ipv4Of({ addr_info = [] }: KernelLink): string[] {
  const ipv4 = addr_info.filter(({ family }) => family === 'inet');
  return ipv4.map(({ local, prefixlen }) => `${local}/${prefixlen}`);
}
