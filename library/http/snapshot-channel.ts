// The snapshots and the progress of one actor. A channel starts with the current snapshot, since its reader may have
// had no access to earlier ones. One that might miss a change ends, and its client opens another at any replica.
import { lacksInputs } from '../../actors/runtime/index.ts';
import { keyOf } from '../../messaging/identity.ts';
import type { Clock } from '../../messaging/ports.ts';
import type { ProgressUpdate } from '../../schemas/custom/page-protocol.ts';
import type { ProgressReader, ProgressText } from '../progress/reader.ts';
import type { Channel, Outlet } from './event-stream.ts';
import type { Services } from './parts.ts';
import type { Follower, Records } from './records.ts';
import { publicSnapshot, type Target, uidOf, type Version } from './snapshots.ts';
import { textPatch } from './text-patch.ts';

/** The messages that may wait for a slow reader. Beyond it the oldest are dropped, since each is a whole snapshot. */
const MAX_QUEUED_BYTES = 64 * 1024;
/** The changes that may arrive while a snapshot is read, or while the reader is authorized. */
const MAX_EARLY = 16;
/** A smaller snapshot is sent whole. */
const MIN_PATCHED_BYTES = 512;

interface Message {
  readonly text: string;
  readonly bytes: number;
  /** The snapshot without its revision. */
  readonly content: string;
  readonly revision: number;
  readonly json: string;
  /** The last result of {@link shortestText}. Readers that keep up have the same snapshot, so they share it. */
  patched?: { readonly before: string; readonly text: string };
}

/** The channels of one actor share each version, so its message is built once. */
const messages = new WeakMap<Version, Message>();

/** `before` is the JSON of the snapshot that the reader has. */
function shortestText(message: Message, before: string): string {
  if (message.bytes < MIN_PATCHED_BYTES) return message.text;
  if (message.patched?.before !== before) {
    const text = `id: ${message.revision}\nevent: patch\ndata: ${JSON.stringify(textPatch(before, message.json))}\n\n`;
    message.patched = { before, text: text.length < message.text.length ? text : message.text };
  }
  return message.patched.text;
}

export interface SnapshotOptions {
  readonly target: Target;
  readonly outlet: Outlet;
  readonly clock: Clock;
  readonly progress: ProgressReader | undefined;
  /** Called before the channel shows an actor that was created after it opened. */
  readonly isAllowed: () => Promise<boolean>;
  readonly onError: (error: unknown) => void;
  /** Reports the reader as a follower of the actor with this uid, until the returned function is called. */
  readonly join?: ((uid: string | undefined) => () => void) | undefined;
  readonly takesPatches?: boolean | undefined;
}

export class SnapshotChannel implements Channel, Follower {
  readonly #options: SnapshotOptions;
  readonly #queue: Message[] = [];
  #records!: Records;
  #queuedBytes = 0;
  #early: Version[] | undefined = [];
  /** The last version that the reader has, or that is queued. */
  #version: Version = { revision: -1 };
  /** The actor that the reader is authorized for. Undefined until there is one. */
  #uid: string | undefined;
  #content: string | undefined;
  /** The JSON of the last snapshot that the reader has taken, if it takes patches. */
  #taken: string | undefined;
  #membership: { readonly uid: string | undefined; readonly leave: () => void } | undefined;
  /** How much the reader has of each text. Progress is not queued: a slow reader gets the difference. */
  #lengths: Map<ProgressText, number> | undefined;

  constructor(options: SnapshotOptions) {
    this.#options = options;
    if (options.join) options.outlet.signal.addEventListener('abort', () => this.#membership?.leave());
  }

  /** Starts with the current snapshot, unless the reader has it: `after` is its revision. Errors: `UNAVAILABLE`. */
  async open(
    records: Records,
    after: number | undefined,
    firstRead: Services['firstRead'],
  ): Promise<Channel> {
    this.#records = records;
    await records.untilLoaded();
    const { target, outlet } = this.#options;
    const key = keyOf(target.id);
    const unfollow = records.follow(key, this);
    if (outlet.signal.aborted) unfollow();
    else outlet.signal.addEventListener('abort', unfollow);
    const current = await records.upgradable(
      target,
      await firstRead(target, 'record', () => records.current(key)),
    );
    if (after === current.revision)
      [this.#version, this.#content] = [current, this.#messageOf(current).content];
    else this.#write(current);
    this.#continueWith(current);
    return this;
  }

  next(version: Version): void {
    if (this.#early) {
      if (this.#early.push(version) > MAX_EARLY) this.#early.shift();
      return;
    }
    if (this.#options.outlet.signal.aborted || version.revision <= this.#version.revision) return;
    try {
      if (version.record && uidOf(version) !== this.#uid) this.#authorize(version);
      else if (lacksInputs(version.record, this.#options.target.definition)) this.#readInputs(version);
      else this.#write(version);
    } catch (error) {
      this.#fail(error);
    }
  }

  end(): void {
    this.#options.outlet.end();
  }

  take(): readonly string[] {
    const snapshot = this.#queue.shift();
    this.#queuedBytes -= snapshot?.bytes ?? 0;
    const taken = snapshot ? [this.#taken ? shortestText(snapshot, this.#taken) : snapshot.text] : [];
    if (snapshot && this.#options.takesPatches) this.#taken = snapshot.json;
    const texts = this.#queue.length === 0 && this.#newProgress();
    if (!texts) return taken;
    const update: ProgressUpdate = { texts, hasSnapshot: snapshot && true };
    return [`event: progress\ndata: ${JSON.stringify(update)}\n\n`, ...taken];
  }

  #newProgress(): ProgressUpdate['texts'] | undefined {
    const { progress, outlet } = this.#options;
    // The texts still grow for other followers after this one's authorization has ended.
    if (!progress || outlet.signal.aborted) return undefined;
    const sent = this.#lengths;
    const found = progress.textsAt(this.#version.revision, this.#version.record);
    // A reader that resumes keeps its texts until they are known here.
    if (!found && !sent) return undefined;
    const texts = [...(found?.values() ?? [])];
    if (sent?.size === texts.length && texts.every((one) => sent.get(one) === one.text.length))
      return undefined;
    this.#lengths = new Map(texts.map((one) => [one, one.text.length]));
    return Object.fromEntries(
      texts.map((one) => {
        const at = sent?.get(one) ?? 0;
        return [one.name, { at, text: one.text.slice(at) }];
      }),
    );
  }

  /** The reader is a member only of the actor that it is authorized for, so it does not revive a deleted one. */
  #join(): void {
    const { join, outlet } = this.#options;
    const former = this.#membership;
    if (!join || outlet.signal.aborted || (former && former.uid === this.#uid)) return;
    this.#membership = { uid: this.#uid, leave: join(this.#uid) };
    former?.leave();
  }

  #fail(error: unknown): void {
    this.#options.onError(error);
    this.end();
  }

  #authorize(successor: Version): void {
    this.#early = [];
    this.#options.isAllowed().then(
      (isAllowed) => (isAllowed ? this.#continueWith(successor) : this.end()),
      (error: unknown) => this.#fail(error),
    );
  }

  #readInputs(version: Version): void {
    this.#early = [];
    this.#records.upgradable(this.#options.target, version).then(
      (whole) => this.#continueWith(whole),
      (error: unknown) => this.#fail(error),
    );
  }

  #continueWith(allowed: Version): void {
    const versions = [allowed, ...this.#early!];
    this.#early = undefined;
    this.#uid = uidOf(allowed);
    this.#join();
    for (const version of versions) this.next(version);
  }

  /** A commit that changes nothing public sends nothing. */
  #write(version: Version): void {
    if (version.revision <= this.#version.revision) return;
    const message = this.#messageOf(version);
    if (message.content !== this.#content) this.#enqueue(message);
    [this.#version, this.#content] = [version, message.content];
    this.#options.outlet.wake();
  }

  #messageOf(version: Version): Message {
    const known = messages.get(version);
    if (known) return known;
    const snapshot = publicSnapshot(this.#options.target, version, this.#options.clock.now());
    const json = JSON.stringify(snapshot);
    const text = `id: ${snapshot.revision}\ndata: ${json}\n\n`;
    const message = {
      revision: snapshot.revision,
      json,
      text,
      bytes: Buffer.byteLength(text),
      content: JSON.stringify({ ...snapshot, revision: 0 }),
    };
    messages.set(version, message);
    return message;
  }

  #enqueue(message: Message): void {
    this.#queue.push(message);
    this.#queuedBytes += message.bytes;
    while (this.#queuedBytes > MAX_QUEUED_BYTES && this.#queue.length > 1)
      this.#queuedBytes -= this.#queue.shift()!.bytes;
  }
}
