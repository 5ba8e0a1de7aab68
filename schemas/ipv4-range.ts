// IPv4 ranges in CIDR notation: splitting into subnets, and tests for overlap and containment.
import { TroupeError } from './errors.ts';

/** The first and last address, as numbers. */
export interface Range {
  readonly first: number;
  readonly last: number;
}

/** All subnets of `cidr` with the given prefix length, in order. */
export function* subnetsOf(cidr: string, prefix: number): Iterable<string> {
  const { first, last } = parseRange(cidr);
  const size = 2 ** (32 - prefix);
  for (let start = first; start + size - 1 <= last; start += size) yield `${formatIpv4(start)}/${prefix}`;
}

export function overlaps(left: string, right: string): boolean {
  const a = parseRange(left);
  const b = parseRange(right);
  return a.first <= b.last && b.first <= a.last;
}

export function contains(outer: string, inner: string): boolean {
  const a = parseRange(outer);
  const b = parseRange(inner);
  return a.first <= b.first && b.last <= a.last;
}

/** The canonical form of a CIDR: `192.168.77.1/24` → `192.168.77.0/24`. Undefined if the text is not a CIDR. */
export function networkOf(cidr: string): string | undefined {
  try {
    const { first } = parseRange(cidr);
    return `${formatIpv4(first)}/${cidr.slice(cidr.indexOf('/') + 1)}`;
  } catch {
    return undefined;
  }
}

/** Errors: `INVALID`. */
export function parseRange(cidr: string): Range {
  const [address = '', prefixText = '32'] = cidr.split('/');
  const parts = address.split('.').map(Number);
  const prefix = Number(prefixText);
  const valid =
    parts.length === 4 &&
    parts.every((part) => Number.isInteger(part) && part >= 0 && part <= 255) &&
    Number.isInteger(prefix) &&
    prefix >= 0 &&
    prefix <= 32;
  if (!valid) throw new TroupeError('INVALID', `"${cidr}" is not an IPv4 range such as 10.244.0.0/16`);
  const size = 2 ** (32 - prefix);
  const number = parts.reduce((sum, part) => sum * 256 + part, 0);
  const first = Math.floor(number / size) * size;
  return { first, last: first + size - 1 };
}

/** Formats a numeric address in dotted notation, such as `10.244.0.7`. */
export function formatIpv4(number: number): string {
  return [24, 16, 8, 0].map((shift) => Math.floor(number / 2 ** shift) % 256).join('.');
}
