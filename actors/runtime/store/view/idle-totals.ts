// What a view knows about the idle records of one kind: their sizes, their readers and a summary of their contents.
import { idOfKey } from '../../../../messaging/identity.ts';
import type { Timer } from '../../../../messaging/ports.ts';
import type { ActorRecord } from '../record/record.ts';
import type { ViewEntry } from './view-entry.ts';

/** Estimated heap use of an entry, apart from its value. */
export const OVERHEAD_BYTES = 512;
/** Stands for all further digests in a summary. No release has it. */
const OTHER_DIGESTS = '*';
const MAX_DIGESTS = 8;

/** The JSON form of an {@link IdleSummary}. */
export interface IdleSummaryJson {
  readonly version: number;
  readonly digests: readonly string[];
}

/** What the idle records of one kind can contain. It only grows, so it can also describe records that are gone. */
export class IdleSummary {
  /** The newest record version. */
  version = 1;
  /** The releases that stored the records. */
  readonly digests = new Set<string>();
  /** Known only to the cluster's hosts. */
  readonly namespaces = new Set<string>();

  add(key: string, { actor }: ActorRecord, digest: string): void {
    this.merge({ version: actor.version ?? 1, digests: [digest] });
    this.namespaces.add(idOfKey(key).namespace);
  }

  merge({ version, digests }: IdleSummaryJson): void {
    this.version = Math.max(this.version, version);
    for (const digest of digests) this.digests.add(this.digests.size < MAX_DIGESTS ? digest : OTHER_DIGESTS);
  }

  toJSON(): IdleSummaryJson {
    return { version: this.version, digests: [...this.digests] };
  }
}

export class IdleKind {
  readonly summary = new IdleSummary();
  /** The sizes of the idle records that may be dropped, least recently written first. */
  readonly sizes = new Map<string, number>();
  bytes = 0;
  isPartial = false;
  keepers = 0;
  /** Monotonic. */
  keptUntilMs = Number.NEGATIVE_INFINITY;
  lingering: Timer | undefined;
  loading: Promise<void> | undefined;

  track(key: string, entry: ViewEntry | undefined): void {
    this.bytes -= this.sizes.get(key) ?? 0;
    this.sizes.delete(key);
    if (!entry) return;
    const bytes = entry.value.length + OVERHEAD_BYTES;
    this.sizes.set(key, bytes);
    this.bytes += bytes;
  }
}
