// Notices when a computer loses its node's address, and chooses the next one. A node keeps an address for as long as
// the computer has it, so a new default route, such as that of a VPN, or a link without carrier changes nothing.
import { networkInterfaces } from 'node:os';
import type { Clock } from '../../messaging/ports.ts';
import { runProgram } from '../../messaging/system/programs.ts';
import { ipv4Routes, type Route } from './real-computer.ts';

const CHECK_MS = 2_000;
const LOOPBACK = '127.0.0.1';

export interface LocalAddress {
  readonly address: string;
  readonly device: string;
  /** False for a link-local address, and for a load balancer's. */
  readonly isEligible: boolean;
}

export interface AddressSource {
  /** The interface with this address, if it has a carrier. Starts no process. */
  deviceOf(address: string): string | undefined;
  addresses(): Promise<readonly LocalAddress[]>;
  routes(): Promise<readonly Route[]>;
}

export interface AddressWatchOptions {
  readonly address: string;
  /** The user chose the address, so it is not replaced. */
  readonly isFixed: boolean;
  /** No other computer can join, so loopback serves while there is no network. */
  readonly isAlone: boolean;
  /** Called with the reason why the node has no address, or with undefined when the address is back. */
  readonly onFailure: (failure: string | undefined) => void;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Resolves to the node's next address, or to undefined when `signal` is aborted. */
export async function watchAddress(
  options: AddressWatchOptions,
  source: AddressSource = REAL_SOURCE,
): Promise<string | undefined> {
  const { address, isFixed, isAlone, onFailure, clock, signal } = options;
  let device: string | undefined;
  const choose = async () => {
    const linked = address === LOOPBACK ? undefined : source.deviceOf(address);
    device = linked ?? device;
    if (linked) return address;
    const all = await source.addresses();
    if (address === LOOPBACK) return replacementIn(all, await source.routes()) ?? address;
    if (all.some((one) => one.address === address)) return address;
    if (isFixed) return undefined;
    return replacementIn(all, await source.routes(), device) ?? (isAlone ? LOOPBACK : undefined);
  };
  const fix = isFixed ? 'restore it, or change --node-ip' : 'waiting for a new address';
  let [previous, isLost]: [string | undefined, boolean] = [address, false];
  while (!signal.aborted) {
    const next: string | undefined = await choose().catch(() => (isLost ? undefined : address));
    // Two checks must agree, because a DHCP client may remove an address and add it again.
    if (next === previous && !signal.aborted) {
      if (next !== undefined && next !== address) return next;
      if (isLost !== (next === undefined)) {
        isLost = !isLost;
        onFailure(isLost ? `node IP ${address} is not on any network interface: ${fix}` : undefined);
      }
    }
    previous = next;
    await clock.sleep(CHECK_MS, signal);
  }
  return undefined;
}

/** Interfaces other than `device` and that of the default route may be local bridges, which no peer reaches. */
function replacementIn(
  all: readonly LocalAddress[],
  routes: readonly Route[],
  device?: string,
): string | undefined {
  const outward = routes.find(({ dst }) => dst === 'default');
  const on = (name?: string) => all.find((one) => one.device === name && one.isEligible)?.address;
  return outward?.prefsrc ?? on(outward?.dev) ?? on(device);
}

interface KernelLink {
  readonly ifname: string;
  readonly addr_info?: readonly { local: string; prefixlen: number; scope: string; metric?: number }[];
}

const REAL_SOURCE: AddressSource = {
  deviceOf: (address) =>
    Object.entries(networkInterfaces()).find(([, all]) => all?.some((one) => one.address === address))?.[0],
  async addresses() {
    const { stdout } = await runProgram('ip', ['-j', '-4', 'address', 'show']);
    return (JSON.parse(stdout) as KernelLink[]).flatMap(({ ifname, addr_info = [] }) =>
      addr_info.map(({ local, prefixlen, scope, metric }) => ({
        address: local,
        device: ifname,
        isEligible: scope === 'global' && !(prefixlen === 32 && metric !== undefined),
      })),
    );
  },
  routes: ipv4Routes,
};
