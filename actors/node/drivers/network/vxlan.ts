// How frames travel to machines behind a router: one VXLAN device a node, which learns nothing and floods
// nothing. All that a peer has to know follows from addresses, so that nothing is exchanged: the hardware
// address of a device from its machine's address, the network identifier from the cluster's name. Pure.
import { createHash } from 'node:crypto';

/** UDP port of the frames, IANA's own: open it between machines that do not share a segment. */
export const VXLAN_PORT = 4789;
/** What VXLAN takes of each packet over IPv4. */
export const VXLAN_BYTES = 50;

/** An interface's name has at most 15 bytes: `troupe0123456ab` → `trou0123456abvx`. */
export function vxlanDevice(bridge: string): string {
  return bridge.length <= 13 ? `${bridge}vx` : `${bridge.slice(0, 4)}${bridge.slice(-9)}vx`;
}

/** Frames of other clusters between the same machines are told by it. Never 0, at most 24 bits. */
export function vxlanIdentifier(cluster: string): number {
  return (Number.parseInt(createHash('sha256').update(cluster).digest('hex').slice(0, 6), 16) || 1) >>> 0;
}

/** The hardware address of the device on the machine with this address; locally administered. */
export function vxlanMac(address: string): string {
  const bytes = address.split('.').map((part) => Number(part).toString(16).padStart(2, '0'));
  return ['0a', '54', ...bytes].join(':');
}

/** The address that stands for a peer's device, first of its range: `10.244.2.0/24` → `10.244.2.0`. */
export function vxlanGateway(podCIDR: string): string {
  return podCIDR.slice(0, podCIDR.indexOf('/'));
}
