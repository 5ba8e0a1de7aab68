// Announces load balancer IPs by adding them as /32 addresses to the interface with the node's IP, tagged with the
// node's route metric. Each call reads the current addresses and renews the desired ones. The kernel expires an address
// that no agent renews.
//
// Neighbours update their ARP caches from the sender address of any ARP request. To advertise a new address, the
// adapter sends one datagram from it to an unused address on the subnet, which makes the kernel broadcast such a
// request.
import { TroupeError } from '../../../../schemas/errors.ts';
import { runProgram } from '../runtime/programs.ts';
import { ADDRESS_LIFETIME_SECONDS, type AnnouncedAddresses } from './announced-addresses.ts';
import { isServiceDevice } from './ipvs/device.ts';
import { announcedAddressScript } from './nftables/announced-filter.ts';
import { nftErrorMessage } from './nftables/real-rules.ts';
import { RealPodRoutes, type RealRoutesOptions, type Run, routeMetric, type Uplink } from './real-routes.ts';

const SEND_DATAGRAM_SCRIPT = `const [from, to] = process.argv.slice(1);
const socket = require('node:dgram').createSocket('udp4');
socket.on('error', () => socket.close());
socket.bind(0, from, () => socket.send('', 9, to, () => socket.close()));`;

interface Address {
  readonly device: string;
  readonly ip: string;
  readonly isManaged: boolean;
}

export class RealAnnouncedAddresses implements AnnouncedAddresses {
  private readonly bridge: string;
  private readonly address: string;
  private readonly routes: RealPodRoutes;
  private readonly metric: number;
  private readonly run: Run;

  constructor(options: RealRoutesOptions) {
    this.bridge = options.bridge;
    this.address = options.address;
    this.routes = new RealPodRoutes(options);
    this.metric = routeMetric(options.bridge);
    this.run = options.run ?? runProgram;
  }

  async reconcile(addresses: readonly string[]): Promise<void> {
    // Ignore the IPVS dummy interface, whose addresses are not announced on the link.
    const existing = (await this.list()).filter(({ device }) => !isServiceDevice(device));
    const ours = existing.filter(({ isManaged: isOurs }) => isOurs);
    const announced = addresses.filter((ip) => !existing.some((one) => one.ip === ip && !one.isManaged));
    // Remove stale addresses first, whatever fails later, because another computer may announce them already.
    await this.remove(ours.filter(({ ip }) => !addresses.includes(ip)));
    await this.writeRejectRules(announced);
    const kept = ours.filter(({ ip }) => addresses.includes(ip));
    if (announced.length + kept.length === 0) return;
    const uplink = await this.uplink();
    const isOnUplink = ({ device }: Address) => device === uplink.device;
    await this.remove(kept.filter((one) => !isOnUplink(one)));
    const added = announced.filter((ip) => !kept.some((one) => one.ip === ip && isOnUplink(one)));
    const lifetimes = `valid_lft ${ADDRESS_LIFETIME_SECONDS} preferred_lft ${ADDRESS_LIFETIME_SECONDS}`;
    const flags = `metric ${this.metric} noprefixroute ${lifetimes}`;
    await this.batch(announced.map((ip) => `address replace ${ip}/32 dev ${uplink.device} ${flags}`));
    for (const ip of added) await this.announce(ip, uplink);
  }

  async check(): Promise<void> {
    await this.uplink();
    await this.writeRejectRules([this.address], '--check');
  }

  private async uplink(): Promise<Uplink> {
    const uplink = await this.routes.uplink();
    if (!uplink) throw new TroupeError('SETUP', "no network interface has this machine's address");
    return uplink;
  }

  private async remove(addresses: readonly Address[]): Promise<void> {
    await this.batch(addresses.map(({ device, ip }) => `address delete ${ip}/32 dev ${device}`));
  }

  private async writeRejectRules(announced: readonly string[], ...flags: string[]): Promise<void> {
    const { exitCode, stderr } = await this.run(
      'nft',
      [...flags, '-f', '-'],
      announcedAddressScript(this.bridge, announced),
    );
    // Without nft there is no table to delete.
    if (exitCode === 0 || (exitCode === 127 && announced.length === 0)) return;
    const reason = nftErrorMessage(stderr, exitCode);
    throw new TroupeError('SETUP', `failed to install nftables filters for load balancer IPs: ${reason}`);
  }

  private async list(): Promise<Address[]> {
    const { stdout } = await this.run('ip', ['-j', '-4', 'address', 'show']);
    const links = JSON.parse(stdout || '[]') as readonly Link[];
    return links.flatMap(({ ifname = '', addr_info = [] }) =>
      addr_info.map(({ local, metric }) => ({
        device: ifname,
        ip: local,
        isManaged: metric === this.metric,
      })),
    );
  }

  private async batch(lines: readonly string[]): Promise<void> {
    if (lines.length === 0) return;
    const { exitCode, stderr } = await this.run('ip', ['-force', '-batch', '-'], `${lines.join('\n')}\n`);
    if (exitCode === 0) return;
    throw new TroupeError('SETUP', `ip: ${stderr.trim().replaceAll(/\s*\n\s*/g, ' ')}`);
  }

  /** Best effort: neighbours refresh their ARP caches within a minute anyway. */
  private async announce(ip: string, { device, segment }: Uplink): Promise<void> {
    const { stdout } = await this.run('ip', ['-j', '-4', 'neigh', 'show', 'dev', device]);
    const known = (JSON.parse(stdout || '[]') as readonly { dst?: string }[]).map(({ dst = '' }) => dst);
    const taken = new Set([...known, ...(await this.list()).map((one) => one.ip)]);
    const to = lastFreeAddress(segment, taken);
    if (to !== undefined) await this.run(process.execPath, ['-e', SEND_DATAGRAM_SCRIPT, ip, to]);
  }
}

interface Link {
  readonly ifname?: string;
  readonly addr_info?: readonly { readonly local: string; readonly metric?: number }[];
}

/** Returns the highest unused address of a subnet, excluding the broadcast address. */
function lastFreeAddress(segment: string, taken: ReadonlySet<string>): string | undefined {
  const [base = '', bits = ''] = segment.split('/');
  const first = base.split('.').reduce((sum, part) => sum * 256 + Number(part), 0);
  const last = first + 2 ** (32 - Number(bits)) - 2;
  for (let one = last; one > first && one > last - taken.size - 1; one -= 1) {
    const text = [24, 16, 8, 0].map((shift) => Math.floor(one / 2 ** shift) % 256).join('.');
    if (!taken.has(text)) return text;
  }
  return undefined;
}
