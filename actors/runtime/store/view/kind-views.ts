// Temporary views of the kinds that a replica does not follow, for lists and watches. Each has one kind and its own
// consumer, loads records only when a reader asks for them, and stops a minute after its last reader.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import type { Bucket, Clock } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import type { RuntimeLimits } from '../../limits.ts';
import { succeedsWithin, throwNoLeader } from './freshness.ts';
import { LogPart } from './log-part.ts';
import type { View } from './view.ts';

const LINGER_MS = 60_000;
/** How long a reader waits for the history. The read continues, for the reader's next attempt. */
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
  reading?: Promise<void> | undefined;
  /** Rises while the history is read. A client keeps retrying for as long as it does. */
  progress: number;
  /** The newest revision that a read has failed to extend the backlog to. */
  expired: number;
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

  /** Its backlog reaches back to `since`, if the store still has those changes. Errors: `UNAVAILABLE`. */
  async viewOf(plural: string, since: number): Promise<View> {
    if (this.options.stopped.aborted) throw new TroupeError('UNAVAILABLE', 'the host is stopping');
    const opened = this.opened.get(plural) ?? this.open(plural);
    const { view } = opened;
    opened.isUsed = true;
    await opened.started.catch(throwNoLeader);
    const { clock } = this.options;
    const untilMs = clock.monotonic() + HISTORY_MS;
    while (since > opened.expired && since < view.backlog.floorOf(plural)) {
      opened.reading ??= this.extendBacklog(opened, plural, since).finally(() => {
        opened.reading = undefined;
      });
      const { reading } = opened;
      const ended = reading.catch(() => {});
      if (!(await succeedsWithin(clock, Math.max(0, untilMs - clock.monotonic()), ended))) {
        const text = `the host is reading the recent changes of ${plural}: retry the request`;
        throw new TroupeError('UNAVAILABLE', text, { details: { progress: opened.progress } });
      }
      await reading.catch(throwNoLeader);
    }
    return view;
  }

  private open(plural: string): Opened {
    const view = this.options.create(plural);
    const opened = { view, started: view.start(), progress: 0, expired: 0, isUsed: true };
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
  private async extendBacklog(opened: Opened, plural: string, since: number): Promise<void> {
    const { clock, forgottenRevision } = this.options;
    const { backlog, freshness, stopped } = opened.view;
    const floor = backlog.floorOf(plural);
    const progressed = () => {
      opened.progress += 1;
    };
    const range = { plural, after: since, upTo: floor, maxMoveBytes: backlog.moves.maxBytes };
    const writes = await new LogPart({ ...this.options, ...range, stopped, progressed }).read();
    if (stopped.aborted) throw new TroupeError('UNAVAILABLE', 'the host is stopping');
    if (writes !== 'gone' && (await forgottenRevision()) <= since) {
      // A key whose changes were all removed meanwhile has later ones, which name the missing revision. This also
      // fails while the store is away, so an outage expires no revision.
      await freshness.confirm();
      if (writes !== 'stalled' && backlog.floorOf(plural) === floor)
        backlog.prepend(plural, since, writes, clock.monotonic());
    }
    if (since < backlog.floorOf(plural)) opened.expired = since;
  }
}
