// The shape of a user's actor: the part of its record that an upgrade reads, apart from the user's data. It has no
// values, times, refs or IDs of spawned children, so the actors of a kind share a few shapes. Pure.

import { sha256 } from '../../../../messaging/system/digest.ts';
import type { ActorRecord, StoredChild } from './record.ts';

const CACHED_DIGESTS = 256;

export interface MachineShape
  extends Partial<Pick<StoredChild, 'id' | 'src' | 'code' | 'isInvocation' | 'status' | 'value'>> {
  /** The names in its context. */
  readonly fields: readonly string[];
  /** Its part of `release.declared`, without the ref. */
  readonly declared: readonly string[];
  /** The `after` timers that have not fired. */
  readonly pending: readonly string[];
  /** Spawned children of one shape count once. */
  readonly children: readonly MachineShape[];
}

export interface Shape {
  /** The digest of the release that stored the record. */
  readonly release?: string;
  readonly version?: number;
  readonly hasSpec?: boolean;
  readonly hasDeferred?: boolean;
  readonly hasUndeclared?: true;
  /** The record has the cause of its machine's failure. */
  readonly hasFailure?: true;
  /** Absent if only the record itself can tell what an upgrade does. */
  readonly root?: MachineShape;
}

export interface ShapeRules {
  /** The record's shape as JSON. It does not throw. */
  shapeText(record: ActorRecord): string;
}

export function shapeOf(rules: ShapeRules, record: ActorRecord): Shape {
  return JSON.parse(rules.shapeText(record));
}

const digests = new Map<string, string>();

export function shapeDigest(rules: ShapeRules, record: ActorRecord): string {
  const text = rules.shapeText(record);
  if (!digests.has(text)) {
    if (digests.size >= CACHED_DIGESTS) digests.clear();
    digests.set(text, sha256(text).slice(0, 12));
  }
  return digests.get(text)!;
}
