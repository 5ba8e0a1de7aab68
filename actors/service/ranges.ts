// Pools of cluster IPs and node ports, and the order in which their values are tried for a Service that requests none.
// The order depends only on the Service's name, so a retry finds the value that it allocated before. Pure.
import { hashOf } from '../../messaging/identity.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { formatIpv4, networkOf, parseRange } from '../../schemas/ipv4-range.ts';

/** A range of `size` values. The first `reserved` values are set aside for explicit requests. */
export interface Pool {
  readonly size: number;
  readonly reserved: number;
  /** The range in text form. */
  readonly text: string;
  /** Returns the IP or port at this index. */
  at(index: number): string;
  /** Returns undefined for a value outside the range. */
  indexOf(value: string): number | undefined;
}

/** As in Kubernetes, dynamic allocation uses the lower band only after the upper band is exhausted. */
const MAX_RESERVED_ADDRESSES = 256;
const MAX_RESERVED_PORTS = 128;
const MIN_RESERVED = 16;

function reservedCount(size: number, share: number, max: number): number {
  return size < MIN_RESERVED ? 0 : Math.min(Math.max(MIN_RESERVED, Math.floor(size / share)), max);
}

/** Returns the pool of an IPv4 CIDR such as `10.96.0.0/16`, without its first and last address. Throws INVALID. */
export function addressPool(text: string): Pool {
  const range = networkOf(text) === undefined ? undefined : parseRange(text);
  const prefix = Number(text.split('/')[1]);
  if (range === undefined || !(prefix >= 12 && prefix <= 30)) {
    const rule = 'must be an IPv4 network with a prefix from 12 to 30, such as 10.96.0.0/16';
    throw new TroupeError('INVALID', `service network: Invalid value: "${text}": ${rule}`);
  }
  const size = range.last - range.first - 1;
  return {
    size,
    reserved: reservedCount(size, 16, MAX_RESERVED_ADDRESSES),
    text: networkOf(text)!,
    at: (index) => formatIpv4(range.first + 1 + index),
    indexOf(value) {
      if (networkOf(`${value}/32`) === undefined) return undefined;
      const index = parseRange(value).first - range.first - 1;
      return index >= 0 && index < size ? index : undefined;
    },
  };
}

/** Returns the pool of a port range such as `30000-32767`. Throws INVALID. */
export function portPool(text: string): Pool {
  const [, low, high] = /^(\d{1,5})-(\d{1,5})$/.exec(text) ?? [];
  const [first, last] = [Number(low), Number(high)];
  if (!(first >= 1 && last >= first && last <= 65_535)) {
    const rule = 'must be two ports, such as 30000-32767';
    throw new TroupeError('INVALID', `node ports: Invalid value: "${text}": ${rule}`);
  }
  const size = last - first + 1;
  return {
    size,
    reserved: reservedCount(size, 32, MAX_RESERVED_PORTS),
    text,
    at: (index) => String(first + index),
    indexOf(value) {
      const index = Number(value) - first;
      return index >= 0 && index < size ? index : undefined;
    },
  };
}

/** Yields all values of the pool in the order in which they are tried for `name`, with the reserved ones last. */
export function* allocationOrder(name: string, { size, reserved, at }: Pool): Iterable<string> {
  const free = size - reserved;
  const start = hashOf(name) % Math.max(1, free);
  for (let step = 0; step < free; step += 1) yield at(reserved + ((start + step) % free));
  for (let index = 0; index < reserved; index += 1) yield at(index);
}
