// Temporary views of the kinds that a replica does not follow, for lists and watches. Each has one kind and its own
// consumer, loads records only when a reader asks for them, and stops a minute after its last reader.
import { backgroundOf } from '../../../messaging/background-clock.ts';
import type { Bucket, Clock } from '../../../messaging/ports.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { RuntimeLimits } from '../limits.ts';
import { isErasure } from './record.ts';
import type { View } from './view.ts';
import { type Change, changeOfCopy, readEntry, type ViewEntry } from './view-entry.ts';

const LINGER_MS = 60_000;
const HISTORY_MS = 4_000;

export interface KindViewsOptions {
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly limits: RuntimeLimits;
  readonly stopped: AbortSignal;
  create(plural: string): View;
  /** The revision up to which tombstones may have been removed. */
  forgottenRevision(): Promise<number>;
}

interface Opened {
  readonly view: View;
  readonly started: Promise<void>;
  /** Reads of the history take turns, since the first one usually serves all watches that resume together. */
  reading: Promise<unknown>;
  isUsed: boolean;
}

export class KindViews {
  private readonly options: KindViewsOptions;
  private readonly opened = new Map<string, Opened>();

  constructor(options: KindViewsOptions) {
    this.options = options;
    options.stopped.addEventListener('abort', () => {
      for (const { view } of this.opened.values()) view.stop();
    });
  }

  /** Its backlog reaches back to `since`, if the store still has those changes. */
  async viewOf(plural: string, since: number): Promise<View> {
    if (this.options.stopped.aborted) throw new TroupeError('UNAVAILABLE', 'the host is stopping');
    const opened = this.opened.get(plural) ?? this.open(plural);
    const { view } = opened;
    opened.isUsed = true;
    await opened.started;
    if (since > 0 && since < view.backlog.floorOf(plural)) {
      const read = opened.reading.then(() => this.extendBacklog(view, plural, since));
      opened.reading = read.catch(() => {});
      await read;
    }
    return view;
  }

  private open(plural: string): Opened {
    const view = this.options.create(plural);
    const opened = { view, started: view.start(), reading: Promise.resolve(), isUsed: true };
    const close = () => {
      this.opened.delete(plural);
      view.stop();
    };
    this.opened.set(plural, opened);
    void opened.started.then(() => this.untilUnused(opened).then(close), close);
    return opened;
  }

  private async untilUnused(opened: Opened): Promise<void> {
    const { stopped, idle } = opened.view;
    const clock = backgroundOf(this.options.clock);
    while ((opened.isUsed || idle.hasReaders) && !stopped.aborted) {
      opened.isUsed = idle.hasReaders;
      await clock.sleep(LINGER_MS, stopped);
    }
  }

  /** If the backlog stays as it is, its reader fails with `GONE`. Errors: `UNAVAILABLE`. */
  private async extendBacklog(view: View, plural: string, since: number): Promise<void> {
    const { clock, forgottenRevision } = this.options;
    const floor = view.backlog.floorOf(plural);
    if (since >= floor) return;
    const changes = await this.changesBetween(plural, since, floor);
    if (!changes || (await forgottenRevision()) > since) return;
    // A key whose changes were all removed meanwhile has later ones, which name the missing revision.
    await view.freshness.confirm();
    if (view.backlog.floorOf(plural) === floor)
      view.backlog.prepend(plural, since, changes, clock.monotonic());
  }

  /** Undefined if they are not retained, or exceed the limits of a backlog. */
  private async changesBetween(plural: string, since: number, end: number): Promise<Change[] | undefined> {
    const { bucket, clock, limits } = this.options;
    const timeout = new AbortController();
    const timer = clock.after(HISTORY_MS, () => timeout.abort());
    const changes: Change[] = [];
    const values = new Map<number | undefined, ViewEntry | undefined>();
    let bytes = 0;
    try {
      const options = { filters: [`${plural}.>`], fromRevision: since + 1, signal: timeout.signal };
      for await (const event of bucket.watch(options)) {
        if (event.type === 'current' && event.revision < end) break;
        if (event.type === 'current' || event.entry.revision > end) return changes;
        const { key, revision, replaced, operation, value, origin } = event.entry;
        const now = operation === 'put' ? readEntry(event.entry) : undefined;
        now?.compact();
        if (origin && now) changes.push(changeOfCopy(event.entry));
        else if (!origin)
          changes.push({
            key,
            revision,
            replaced,
            now,
            before: values.get(replaced),
            isErased: isErasure(event.entry),
          });
        values.set(revision, now);
        bytes += value.length;
        if (changes.length > limits.watchBacklog || bytes > limits.watchBacklogBytes) return undefined;
      }
    } catch (error) {
      if (hasCode(error, 'GONE')) return undefined;
      throw error;
    } finally {
      timer.cancel();
    }
    throw new TroupeError('UNAVAILABLE', `the recent changes of ${plural} could not be read`);
  }
}
