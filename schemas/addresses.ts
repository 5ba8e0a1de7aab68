// Validates IP addresses and CIDRs in objects.
import ipaddr from 'ipaddr.js';

export const NOT_ADDRESS = 'must be a valid IP address, (e.g. 10.9.8.7 or 2001:db8::ffff)';

/** True for an IPv4 address of four decimal parts and for any IPv6 address without a zone. */
export function isAddress(text: string): boolean {
  if (text.includes(':')) return !text.includes('%') && ipaddr.IPv6.isValid(text);
  return /^(?:(?:0|[1-9]\d{0,2})\.){3}(?:0|[1-9]\d{0,2})$/.test(text) && ipaddr.IPv4.isValid(text);
}

export const NOT_NETWORK = 'must be a valid CIDR value, (e.g. 10.9.8.0/24 or 2001:db8::/64)';

/** True for a CIDR, such as `10.9.8.0/24`. */
export function isNetwork(text: string): boolean {
  const [address = '', length = '', ...more] = text.split('/');
  if (more.length > 0 || !isAddress(address) || !/^(?:0|[1-9]\d{0,2})$/.test(length)) return false;
  return Number(length) <= (address.includes(':') ? 128 : 32);
}

const SPECIAL: Readonly<Record<string, string>> = {
  unspecified: 'may not be unspecified (0.0.0.0 or ::)',
  loopback: 'may not be in the loopback range (127.0.0.0/8, ::1/128)',
  linkLocal: 'may not be in the link-local range (169.254.0.0/16, fe80::/10)',
};
const LOCAL_MULTICAST = 'may not be in the link-local multicast range (224.0.0.0/24, ff02::/10)';

/**
 * Rejects addresses that cannot be an endpoint because they are local to each computer: unspecified, loopback and
 * link-local.
 */
export function specialAddressErrors(text: string): readonly string[] {
  const parsed = ipaddr.parse(text);
  const reason = SPECIAL[parsed.range()];
  if (reason !== undefined) return [reason];
  const isLocalMulticast = text.startsWith('224.0.0.') || /^ff02:/i.test(text);
  return isLocalMulticast ? [LOCAL_MULTICAST] : [];
}

/** The default pod network. */
export const POD_NETWORK = '10.244.0.0/16';
