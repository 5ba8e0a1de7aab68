// Announces load balancer IPs by adding them as /32 addresses to the interface with the node's IP, tagged with the
// node's route metric. Each call reads the current addresses and renews the desired ones. The kernel expires an address
// that no agent renews.
//
// Neighbours update their ARP caches from the sender address of any ARP request. To advertise a new address, the
// adapter sends one datagram from it to an unused address on the subnet, which makes the kernel broadcast such a
// request.
import { uptime } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  ADDRESS_LIFETIME_SECONDS,
  type AddressLeases,
  type AnnouncedAddresses,
} from '../../actors/node/ports/announced-addresses.ts';
import { type ProgramResult, runProgram } from '../../messaging/system/programs.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { isServiceDevice } from './ipvs/device.ts';
import { announcedAddressScript } from './nftables/announced-filter.ts';
import { nftErrorMessage } from './nftables/real-rules.ts';
import { RealPodRoutes, type RealRoutesOptions, type Run, routeMetric, type Uplink } from './real-routes.ts';
import { probeServer } from './server-probe.ts';

const SEND_DATAGRAMS_SCRIPT = `for (const [from, to] of process.argv.slice(1).map((pair) => pair.split(' '))) {
  const socket = require('node:dgram').createSocket('udp4');
  socket.on('error', () => socket.close());
  socket.bind(0, from, () => socket.send('', 9, to, () => socket.close()));
}`;

/**
 * Runs the `ip` commands of its further arguments, with the lifetime that is left until the first: an uptime in
 * hundredths of a second. The agent cannot compute the lifetime, because it may be frozen before `ip` starts.
 */
const WITH_LIFETIME_SCRIPT = `read -r now idle </proc/uptime
left=$((($1 - \${now%.*} * 100 - 1\${now#*.} + 100) / 100))
shift
[ "$left" -lt 1 ] || printf "%s valid_lft $left preferred_lft $left\\n" "$@" | ip -force -batch -`;

/** The wait for an answer to an ARP request. */
const ARP_WAIT_MS = 200;

export interface RealAnnouncedOptions extends RealRoutesOptions {
  /** Returns the URLs of all NATS servers of the cluster. Without it, the driver has no leases. */
  readonly natsServers?: () => Promise<readonly string[]>;
}

interface Address {
  readonly device: string;
  readonly ip: string;
  readonly isManaged: boolean;
}

export class RealAnnouncedAddresses implements AnnouncedAddresses {
  readonly leases: AddressLeases | undefined;
  private readonly bridge: string;
  private readonly address: string;
  private readonly routes: RealPodRoutes;
  private readonly metric: number;
  private readonly run: Run;
  /** The commands that add or renew the announced addresses, without their lifetime. */
  private renewals: readonly string[] = [];

  constructor(options: RealAnnouncedOptions) {
    const { natsServers } = options;
    this.leases = natsServers && {
      renew: (forMs) => this.renew(uptimeAfter(forMs)),
      answered: (addresses) => this.answered(addresses),
      probeServers: async () => Promise.all((await natsServers()).map(probeServer)),
    };
    this.bridge = options.bridge;
    this.address = options.address;
    this.routes = new RealPodRoutes(options);
    this.metric = routeMetric(options.bridge);
    this.run = options.run ?? runProgram;
  }

  async reconcile(addresses: readonly string[], forMs = ADDRESS_LIFETIME_SECONDS * 1_000): Promise<void> {
    const until = uptimeAfter(forMs);
    this.renewals = [];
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
    const flags = `metric ${this.metric} noprefixroute`;
    this.renewals = announced.map((ip) => `address replace ${ip}/32 dev ${uplink.device} ${flags}`);
    await this.renew(until);
    // Starting the sender can take longer than the next renewal may wait.
    if (added.length > 0) this.announce(added, uplink).catch(() => {});
  }

  async check(): Promise<void> {
    await this.uplink();
    await this.writeRejectRules([this.address], '--check');
  }

  private async renew(until: number): Promise<void> {
    if (this.renewals.length === 0) return;
    checkIp(await this.run('sh', ['-c', WITH_LIFETIME_SCRIPT, 'sh', String(until), ...this.renewals]));
  }

  /** Has the kernel resolve the addresses anew. If it cannot, none counts as answered, and the lease alone applies. */
  private async answered(wanted: readonly string[]): Promise<string[]> {
    const [uplink, existing] = await Promise.all([this.routes.uplink(), this.list()]);
    const device = uplink?.device;
    if (device === undefined || device === 'lo') return [];
    const addresses = wanted.filter((ip) => !existing.some((one) => one.ip === ip && one.device === device));
    // Deleting an entry that does not exist would end the batch, even with -force.
    const forget = addresses.map((ip) => `neigh flush to ${ip} dev ${device}`);
    const resolve = addresses.map((ip) => `neigh replace ${ip} dev ${device} use`);
    await this.batch([...forget, ...resolve]).catch(() => {});
    await sleep(ARP_WAIT_MS);
    const reachable = (await this.neighbours(device)).filter(({ state }) => state?.includes('REACHABLE'));
    return addresses.filter((ip) => reachable.some(({ dst }) => dst === ip));
  }

  private async neighbours(device: string): Promise<readonly Neighbour[]> {
    const { stdout } = await this.run('ip', ['-j', '-4', 'neigh', 'show', 'dev', device]);
    return JSON.parse(stdout || '[]') as readonly Neighbour[];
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
    checkIp(await this.run('ip', ['-force', '-batch', '-'], `${lines.join('\n')}\n`));
  }

  /** Best effort: neighbours refresh their ARP caches within a minute anyway. */
  private async announce(addresses: readonly string[], { device, segment }: Uplink): Promise<void> {
    const known = (await this.neighbours(device)).map(({ dst = '' }) => dst);
    const taken = new Set([...known, ...(await this.list()).map((one) => one.ip)]);
    const pairs = addresses.flatMap((from) => {
      const to = lastFreeAddress(segment, taken);
      if (to === undefined) return [];
      taken.add(to);
      return [`${from} ${to}`];
    });
    if (pairs.length > 0) await this.run(process.execPath, ['-e', SEND_DATAGRAMS_SCRIPT, ...pairs]);
  }
}

/** The computer's uptime after `ms`, in hundredths of a second. */
function uptimeAfter(ms: number): number {
  return Math.floor(uptime() * 100 + ms / 10);
}

function checkIp({ exitCode, stderr }: ProgramResult): void {
  if (exitCode !== 0) throw new TroupeError('SETUP', `ip: ${stderr.trim().replaceAll(/\s*\n\s*/g, ' ')}`);
}

interface Neighbour {
  readonly dst?: string;
  readonly state?: readonly string[];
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
