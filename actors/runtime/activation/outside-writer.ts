// One commit of a record from outside its actor's activation. It keeps the record's outcome table, and adds its own
// request to it, so the request is applied once like those that the owner commits.

import { MAX_MARKER_BYTES } from '../../../messaging/buckets.ts';
import type { Entry } from '../../../messaging/ports.ts';
import { usernameOf } from '../../../messaging/user-header.ts';
import {
  type Outcomes,
  pruneOutcomes,
  requestLedger,
  smallestOutcomes,
  withoutUserData,
} from '../ledger/outcomes.ts';
import { refusalOfOtherRequest, storedTypeOf } from '../ledger/request-shape.ts';
import type { ActorMessage } from '../message.ts';
import { readMark } from '../store/compaction/compaction-mark.ts';
import { encodeTerms, type IndexRules, indexedOf, isIndexed } from '../store/index/index-terms.ts';
import { removeInputs, withInputs } from '../store/pages/input-pages.ts';
import {
  type ActorRecord,
  encodeRecord,
  encodeTombstone,
  recordIn,
  type Tombstone,
} from '../store/record/record.ts';
import { inputPagesOf } from '../store/record/shared-values.ts';
import { pluralOf } from '../store/view/view-entry.ts';
import type { ActivationHost } from './activation-host.ts';
import { outcomesIn } from './cached-record.ts';
import { commit } from './commit.ts';
import { stamped } from './stamp.ts';

type WriterHost = Pick<ActivationHost, 'world' | 'bucket' | 'limits'>;

export class OutsideWriter {
  private readonly host: WriterHost;
  private readonly key: string;
  private readonly message: ActorMessage;
  private readonly entry: Entry | undefined;
  private readonly revision: number;
  private readonly table: Outcomes | undefined;

  /** `entry` is the key's newest. A write fails with `STALE_REVISION` if it no longer is. */
  constructor(
    host: WriterHost,
    key: string,
    entry: Entry | undefined,
    message: Omit<ActorMessage, 'answer'>,
  ) {
    this.host = host;
    this.key = key;
    this.message = { ...message, answer: () => {} };
    this.entry = entry;
    this.revision = entry?.revision ?? 0;
    this.table = entry && outcomesIn(entry, recordIn(entry));
  }

  /** Errors: those of {@link Ledger.find}. */
  isDuplicate(): boolean {
    return this.earlierRevision() !== undefined;
  }

  /** For a duplicate. Errors: `INVALID` if history shows that its key was used for another request. */
  async checkRepeat(): Promise<void> {
    const entry = await this.host.bucket.getRevision(this.key, this.earlierRevision()!);
    const { type, body } = (entry && recordIn(entry)?.actor.outcomes?.current) ?? {};
    const refusal = refusalOfOtherRequest({ type, digest: body }, this.message);
    if (refusal?.ok === false) throw refusal.error;
  }

  /** For a duplicate, the revision that has stored its outcome. Errors: those of {@link Ledger.find}. */
  earlierRevision(): number | undefined {
    const { host, key, message, revision, table } = this;
    const lookup = { message, key, revision, nowMs: host.world.clock.now(), commits: undefined };
    const found = requestLedger.find(table, message.origin.identity, lookup);
    return found && ('revision' in found ? found.revision : revision);
  }

  /** Stores the record whole, in the version that it has. Errors: those of {@link commit} and {@link withInputs}. */
  async store(decoded: ActorRecord, isOutcomeOnly = false): Promise<number> {
    const { host, key } = this;
    const record = await withInputs(host.bucket, key, decoded);
    const outcomes = this.outcomes(pruneOutcomes, isOutcomeOnly);
    const { object, actor } = stamped(record, isOutcomeOnly ? { id: this.message.id } : this.message);
    const whole = { object, actor: { ...actor, outcomes } };
    const value = encodeRecord(whole);
    const revision = await this.write(value, (expected) => host.bucket.update(key, value, expected));
    void removeInputs(host, key, inputPagesOf(decoded));
    return revision;
  }

  /** Errors: those of {@link commit}. */
  remove(): Promise<number> {
    return this.delete((prune) => ({ outcomes: this.outcomes(prune) }));
  }

  /** Writes the tombstone that begins an erasure, also if the key has no record. Errors: those of {@link commit}. */
  async erase(rules: IndexRules): Promise<number> {
    const { host, key, entry } = this;
    const record = entry && recordIn(entry);
    // Without an entry, the key's last tombstone may have been compacted.
    const forgotten = entry ? 0 : (await readMark(host.bucket)).tombstoneRevision;
    const table = forgotten > 0 ? { forgotten } : withoutUserData(this.table);
    const indexed = (one?: ActorRecord) =>
      isIndexed(key) ? indexedOf(rules, pluralOf(key), one) : undefined;
    return this.delete(
      (prune) => ({ outcomes: this.outcomes(prune, entry?.operation !== 'put', table), isErased: true }),
      encodeTerms(indexed(), indexed(record)),
    );
  }

  private delete(fields: (prune: typeof smallestOutcomes) => Tombstone, terms?: string): Promise<number> {
    const user = usernameOf(this.message);
    const tombstone = (prune: typeof smallestOutcomes) =>
      encodeTombstone({ applied: this.message.id, ...fields(prune), isForced: true });
    const whole = tombstone(pruneOutcomes);
    const value = whole.length > MAX_MARKER_BYTES ? tombstone(smallestOutcomes) : whole;
    return this.write(value, (expected) => this.host.bucket.delete(this.key, expected, user, value, terms));
  }

  private outcomes(prune: typeof smallestOutcomes, isOutcomeOnly = false, table = this.table): Outcomes {
    const { message } = this;
    const nowMs = this.host.world.clock.now();
    const entry = requestLedger.entry(message.origin.identity, message, {}, nowMs);
    const type = entry.key && storedTypeOf(message.event);
    const body = entry.key && message.digest;
    return {
      ...prune(table, nowMs),
      current: { ...entry, type, body, ...(isOutcomeOnly && { isOutcomeOnly }) },
    };
  }

  private write(value: Uint8Array, send: (expected: number) => Promise<number>): Promise<number> {
    const { host, key, revision: base } = this;
    const attempts = host.limits.commitAttempts;
    return commit({ bucket: host.bucket, key, value, base, attempts, send, isOwner: () => true });
  }
}
