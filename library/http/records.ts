// Reads and follows the records of actors through the store, so a stream does not load an idle actor.
import {
  type Follower,
  lacksInputs,
  objectRevisionOf,
  recordIn,
  throwNoLeader,
  type View,
  withInputs,
} from '../../actors/runtime/index.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { Bucket, Entry } from '../../messaging/ports.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { type Target, uidOf, type Version } from './snapshots.ts';

export interface RecordSource {
  readonly view: View;
  readonly bucket: Bucket & { readonly epoch?: { readonly revision: number } };
}

export type { Follower };

const RELOAD_MS = 2_000;

const versionOf = (entry: Entry): Version => ({ revision: entry.revision, record: recordIn(entry) });

export class Records {
  readonly #source: RecordSource;
  /** The followers of an actor share each version, so its pages are read once. */
  readonly #whole = new WeakMap<Version, Promise<Version>>();

  constructor(source: RecordSource) {
    this.#source = source;
  }

  /** Sees every write that was acknowledged before the call. Errors: `UNAVAILABLE`. */
  async current(key: string): Promise<Version> {
    const { bucket, view } = this.#source;
    const entry = await bucket.get(key, { confirmed: true }).catch(throwNoLeader);
    const seen = view.get(key);
    // A former leader can reply first.
    if (seen && seen.revision > (entry?.revision ?? 0))
      return { revision: seen.revision, record: seen.record };
    return entry ? versionOf(entry) : { revision: 0 };
  }

  /**
   * The version at `commit`, from which an actor has answered with this object. If that is unknown or not retained, the
   * last version that has this revision of the object, or else the current one of the same actor.
   */
  async withObject(key: string, { metadata }: KubeObject, commit: number): Promise<Version> {
    const hasObject = ({ record, revision }: Version) =>
      record !== undefined && `${objectRevisionOf({ record, revision })}` === metadata.resourceVersion;
    const exact = commit && (await this.#at(key, commit));
    if (exact && hasObject(exact)) return exact;
    const current = await this.current(key);
    const found = hasObject(current) ? current : (await this.#history(key)).findLast(hasObject);
    return found ?? (uidOf(current) === metadata.uid ? current : { revision: current.revision });
  }

  /** The version as the kind's `upgrades` need it. Errors: `UNAVAILABLE`. */
  async upgradable({ id, definition }: Target, version: Version): Promise<Version> {
    if (!lacksInputs(version.record, definition)) return version;
    if (!this.#whole.has(version)) {
      const read = withInputs(this.#source.bucket, keyOf(id), version.record!);
      this.#whole.set(
        version,
        read.then((record) => ({ revision: version.revision, record }), throwNoLeader),
      );
    }
    return this.#whole.get(version)!;
  }

  /** Rejects if this replica is cut off from the store, so that it would miss changes. */
  confirm(): Promise<void> {
    return this.#source.view.freshness.ensureRecent();
  }

  /** Waits briefly while the view reloads, during which {@link follow} fails. */
  async untilLoaded(): Promise<void> {
    const { bucket, view } = this.#source;
    // After the store went back, a read can find the new epoch before the view does.
    await view.reach(Math.max(view.epoch, bucket.epoch?.revision ?? 0), RELOAD_MS).catch(() => {});
  }

  /** Passes on each later change of the key. Returns the function that stops. Errors: `UNAVAILABLE`. */
  follow(key: string, follower: Follower): () => void {
    return this.#source.view.followers.follow(key, follower);
  }

  async #at(key: string, revision: number): Promise<Version | undefined> {
    const { bucket, view } = this.#source;
    const seen = view.get(key);
    const record = seen?.revision === revision ? seen.record : view.recent.recordAt(key, revision);
    if (record) return { revision, record };
    const entry = await bucket.getRevision(key, revision).catch(throwNoLeader);
    return entry && versionOf(entry);
  }

  async #history(key: string): Promise<Version[]> {
    return (await this.#source.bucket.history(key).catch(throwNoLeader)).map(versionOf);
  }
}
