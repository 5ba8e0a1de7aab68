// The address of a replica of `serve` is one token, under which it receives the messages of all its shards. The message
// for `mail.<shard>.<key>` goes to `mail.<address>.<key>.<shard>`, so a permission or an observer for
// `mail.*.<plural>.>` covers both, and a subscription to the first form never receives the second.
import { sha256 } from './system/digest.ts';

const ADDRESS = /^r[0-9a-f]{12}$/;
const MAILBOX = /^([^.]+\.[^.]+\.mail)\.([^.]+)\.(.+)$/;
const ADDRESSED = /^([^.]+\.[^.]+\.mail)\.[^.]+\.(.+)\.([^.]+)$/;

/** `identity` must differ for each start of each replica. */
export function addressOf(identity: string): string {
  return `r${sha256(identity).slice(0, 12)}`;
}

export function isAddress(value: unknown): value is string {
  return typeof value === 'string' && ADDRESS.test(value);
}

export function withAddress(mailbox: string, address: string): string {
  const [, family, shard, key] = MAILBOX.exec(mailbox)!;
  return `${family}.${address}.${key}.${shard}`;
}

export function withoutAddress(subject: string): string {
  const [, family, key, shard] = ADDRESSED.exec(subject)!;
  return `${family}.${shard}.${key}`;
}

/** The value of `Troupe-Owners`: the distinct addresses, and for each shard the index of its owner, or -1. */
export function ownersHeader(owners: readonly (string | undefined)[]): string {
  const addresses: unknown[] = [...new Set(owners)].filter(isAddress);
  return `${addresses.join()};${owners.map((owner) => addresses.indexOf(owner)).join()}`;
}

/** The inverse of {@link ownersHeader}. */
export function ownersIn(header: string): (string | undefined)[] {
  const [listed = '', indexes = ''] = header.split(';');
  const addresses = listed.split(',').map((one) => (isAddress(one) ? one : undefined));
  return indexes.split(',').map((index) => addresses[Number(index)]);
}
