// VXLAN settings for reaching computers behind a router or a tunnel. Each node has one VXLAN device, without learning
// or flooding. Peers exchange no state: a device's MAC address is derived from its computer's IP, and the VNI from the
// cluster name. Pure.
import { createHash } from 'node:crypto';

/** The VXLAN overhead per packet over IPv4. */
export const VXLAN_OVERHEAD_BYTES = 50;

/** Interface names are limited to 15 bytes: `troupe0123456ab` → `trou0123456abvx`. */
export function vxlanDevice(bridge: string): string {
  return bridge.length <= 13 ? `${bridge}vx` : `${bridge.slice(0, 4)}${bridge.slice(-9)}vx`;
}

/** The VNI, which separates clusters that run on the same computers. It has 24 bits and is never 0. */
export function vxlanIdentifier(cluster: string): number {
  return (Number.parseInt(createHash('sha256').update(cluster).digest('hex').slice(0, 6), 16) || 1) >>> 0;
}

/** The locally administered MAC address of the VXLAN device on the computer with this IP. */
export function vxlanMac(address: string): string {
  const bytes = address.split('.').map((part) => Number(part).toString(16).padStart(2, '0'));
  return ['0a', '54', ...bytes].join(':');
}

/** The IP of a peer's VXLAN device, the network address of its pod CIDR: `10.244.2.0/24` → `10.244.2.0`. */
export function vxlanGateway(podCIDR: string): string {
  return podCIDR.slice(0, podCIDR.indexOf('/'));
}
