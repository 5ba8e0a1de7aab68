// Parses the address pool of the built-in load balancer: a comma-separated list of CIDRs and ranges. Pure.
import { TroupeError } from '../../../schemas/errors.ts';
import { formatIpv4, parseRange, type Range } from '../../../schemas/ipv4-range.ts';
import type { Pool } from '../ranges.ts';

export const MAX_POOL_ADDRESSES = 65_536;
const RULE =
  'must be IPv4 networks or ranges, such as 192.0.2.0/28 or 192.0.2.10-192.0.2.20, separated by commas';

/**
 * Every address of a CIDR is allocatable, including the first and last. The pool must not overlap `services`, the
 * Service CIDR. Throws INVALID.
 */
export function balancerPool(text: string, services?: string): Pool {
  const ranges = mergeRanges(partsOf(text).map((part) => parsePoolEntry(part, text)));
  const serviceRange = services === undefined ? undefined : parseRange(services);
  if (
    serviceRange &&
    ranges.some(({ first, last }) => first <= serviceRange.last && serviceRange.first <= last)
  )
    throw invalidPool(text, `must not overlap ${services}, the Service CIDR`);
  const size = ranges.reduce((sum, { first, last }) => sum + last - first + 1, 0);
  if (size > MAX_POOL_ADDRESSES)
    throw invalidPool(text, `must not contain more than ${MAX_POOL_ADDRESSES} addresses`);
  return {
    size,
    reserved: 0,
    text: partsOf(text).join(','),
    at(index) {
      let left = index;
      for (const { first, last } of ranges) {
        if (left <= last - first) return formatIpv4(first + left);
        left -= last - first + 1;
      }
      throw new RangeError(`the pool has ${size} addresses, not ${index}`);
    },
    indexOf(value) {
      const number = parseIPv4(value);
      let before = 0;
      for (const { first, last } of ranges) {
        if (number !== undefined && number >= first && number <= last) return before + number - first;
        before += last - first + 1;
      }
      return undefined;
    },
  };
}

function partsOf(text: string): string[] {
  return text
    .split(/[\s,]+/)
    .map((part) => part.trim())
    .filter((part) => part !== '');
}

function parsePoolEntry(part: string, text: string): Range {
  const [low = '', high, ...more] = part.split('-');
  if (more.length > 0) throw invalidPool(text, RULE);
  if (high !== undefined) {
    const [first, last] = [parseIPv4(low), parseIPv4(high)];
    if (first === undefined || last === undefined || last < first) throw invalidPool(text, RULE);
    return { first, last };
  }
  const [address = '', prefix] = part.split('/');
  if (parseIPv4(address) === undefined || (prefix !== undefined && !/^\d+$/.test(prefix)))
    throw invalidPool(text, RULE);
  try {
    return parseRange(prefix === undefined ? `${address}/32` : part);
  } catch {
    throw invalidPool(text, RULE);
  }
}

/** Sorts the ranges and merges those that are adjacent or overlap. */
function mergeRanges(ranges: readonly Range[]): Range[] {
  const all: Range[] = [];
  for (const range of [...ranges].sort((left, right) => left.first - right.first)) {
    const before = all.at(-1);
    if (!before || range.first > before.last + 1) all.push(range);
    else all[all.length - 1] = { first: before.first, last: Math.max(before.last, range.last) };
  }
  return all;
}

function parseIPv4(address: string): number | undefined {
  if (!/^\d{1,3}(\.\d{1,3}){3}$/.test(address)) return undefined;
  try {
    return parseRange(`${address}/32`).first;
  } catch {
    return undefined;
  }
}

function invalidPool(text: string, rule: string): TroupeError {
  return new TroupeError('INVALID', `load balancer pool: Invalid value: "${text}": ${rule}`);
}
