// What one activation holds of its record: nothing yet, that there is none, or the record at a revision. It reads,
// writes by compare-and-set and forgets; what is to be written it is told. Nothing here is true because it is held: the
// next compare-and-set tells.
import { NEVER } from '../../../messaging/buckets.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import { hasCode } from '../../../schemas/errors.ts';
import { sameJson } from '../../../schemas/same-json.ts';
import type { ActorDefinition } from '../registry/definition.ts';
import { downgraded, newestVersion, upgraded, versionOf } from '../registry/versions.ts';
import { type ActorRecord, decodeRecord, encodeRecord, objectRevisionOf } from '../store/record.ts';
import type { ActivationHost } from './activation-host.ts';
import type { Loaded } from './decide.ts';

/** The pause before a stale read is repeated. It doubles each time. */
const STALE_READ_MS = 25;
/** After a pause of this length, a stale read is accepted: the compare-and-set still protects the record. */
const MAX_STALE_READ_MS = 1_000;

export class HeldRecord {
  private readonly id: ActorId;
  private readonly key: string;
  private readonly definition: ActorDefinition;
  private readonly host: ActivationHost;
  private held: Loaded | undefined;
  /** The held object of a user's kind, as JSON. Its machine may change the context in place. */
  private objectJson: string | undefined;
  private known = false;
  /** The revision of what is held, or of its deletion; 0: the store has no entry. */
  private revision = 0;
  /** The newest revision that the view has shown. */
  private newest = 0;
  /** In which version it is stored; no older one is written over it. */
  private storedVersion = 1;
  /** The value of the last write that got no reply. */
  private unacknowledged: Uint8Array | undefined;
  /** True if the last load found that value: the write was stored, and only its reply was lost. */
  isLastWrite = false;

  constructor(id: ActorId, key: string, definition: ActorDefinition, host: ActivationHost) {
    this.id = id;
    this.key = key;
    this.definition = definition;
    this.host = host;
  }

  /** Undefined when there is none, or nothing is known. */
  get now(): Loaded | undefined {
    return this.held;
  }

  get isKnown(): boolean {
    return this.known;
  }

  /** True when there was one under this name and it is no more. */
  get isDeleted(): boolean {
    return this.known && this.held === undefined && this.revision > 0;
  }

  /** From the stream's leader. Returns the revision, also of a deletion. */
  async load(): Promise<number> {
    await this.read();
    // A deposed or newly elected leader can lack an acknowledged write.
    for (let pauseMs = STALE_READ_MS; this.isOld && pauseMs < MAX_STALE_READ_MS; pauseMs *= 2) {
      await this.host.world.clock.sleep(pauseMs);
      await this.read();
    }
    return this.revision;
  }

  private async read(): Promise<void> {
    const entry = await this.host.bucket.get(this.key);
    const stored = entry?.operation === 'put' ? decodeRecord(entry.value, this.key) : undefined;
    const record = stored && upgraded(stored, this.definition, this.key);
    this.storedVersion = stored ? versionOf(stored) : 1;
    this.follow(record, entry?.revision ?? 0);
    // The tombstone that the view reported may have been compacted since.
    if (!entry) this.newest = 0;
    // A leader that was deposed and has not heard of it reads what is old.
    this.noticed(this.host.view.get(this.key)?.revision ?? 0);
    this.known = true;
    const { unacknowledged } = this;
    this.isLastWrite = !!record && !!unacknowledged && Buffer.compare(entry!.value, unacknowledged) === 0;
  }

  /** Goes on as if there had never been one: the compare-and-set tells if that was wrong. */
  presumeAbsent(): void {
    this.known = true;
    this.follow(undefined, 0);
  }

  /** The record to store next. An unchanged object keeps its resourceVersion. */
  versioned(record: ActorRecord): ActorRecord {
    const { object, actor } = record;
    const { held, objectJson } = this;
    const isSame =
      held && (objectJson ? objectJson === JSON.stringify(object) : sameJson(held.record.object, object));
    const objectRevision = isSame ? objectRevisionOf(held) : undefined;
    return objectRevision === actor.objectRevision
      ? record
      : { object, actor: Object.assign({}, actor, { objectRevision }) };
  }

  /** Stored in the newest version that every living host can read. Errors: `STALE_REVISION`, `UNSURE`. */
  async store(record: ActorRecord): Promise<number> {
    const readable = this.host.readableByAll(this.id.plural);
    const version = Math.min(Math.max(this.storedVersion, readable), newestVersion(this.definition));
    const versioned = downgraded(record, this.definition, version);
    const stored = encodeRecord(versioned);
    // A user's machine might modify its context later.
    if (!this.definition.isHosted) this.host.view.expect(this.key, stored, versioned);
    try {
      const write = this.host.bucket.update(this.key, stored, this.revision || NEVER);
      this.host.deadlines.backlog.track(write);
      const revision = await write;
      this.storedVersion = version;
      this.unacknowledged = undefined;
      return revision;
    } catch (error) {
      if (hasCode(error, 'UNSURE')) this.unacknowledged = stored;
      throw error;
    }
  }

  /** Errors: as of {@link store}. */
  remove(user?: string): Promise<number> {
    this.unacknowledged = undefined;
    return this.host.bucket.delete(this.key, this.held?.revision ?? 0, user);
  }

  /** What was stored is what is held from now on; none: it was removed. */
  follow(record: ActorRecord | undefined, revision: number): void {
    this.held = record && { record, revision };
    if (this.definition.isHosted) this.objectJson = JSON.stringify(record?.object);
    this.revision = revision;
  }

  noticed(revision: number): void {
    this.newest = Math.max(this.newest, revision);
  }

  /** True when this host has been shown something newer than what it read. */
  get isOld(): boolean {
    return this.known && this.newest > this.revision;
  }

  /** What somebody else has written since is not what is held. */
  forgetOld(): void {
    if (this.isOld) this.forget();
  }

  forget(): void {
    this.known = false;
    this.held = undefined;
  }
}
