// Holds the windows of the operations that this host runs. A window is only a cache: the cursor in the record decides.
import type { Requester } from '../../../client/request.ts';
import type { Timer } from '../../../messaging/ports.ts';
import { Session } from '../../../messaging/session.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { readModel, type SourceHost } from '../../resources/index.ts';
import type { Plan } from './plan.ts';
import { selectWindow, type Window } from './select.ts';

/** With the size of a window, this bounds the memory of all operations. */
export const SELECTION_LIMITS = { windows: 8 };
/** A window that no step has used for this long belongs to an operation that has moved, or is deleted. */
const UNUSED_MS = 60_000;
const PAGE_TIMEOUT_MS = 30_000;

interface Selection {
  /** The cursor after which the window begins. */
  readonly after: string;
  readonly window: Promise<Window>;
  readonly aborter: AbortController;
  timer: Timer;
}

class Selections {
  readonly host: SourceHost;
  private readonly byUid = new Map<string, Selection>();

  constructor(host: SourceHost) {
    this.host = host;
  }

  stop(): void {
    for (const uid of this.byUid.keys()) this.drop(uid);
  }

  /**
   * Resolves to a window that covers the positions directly after `cursor`. A kept one may not, if another host has
   * moved the cursor, or the store has gone back. Errors: `TOO_MANY_REQUESTS`, and those of the selection.
   */
  async windowOf(plan: Plan, cursor: string): Promise<Window> {
    const { after, window } = this.selectionOf(plan, cursor);
    const { end } = await window;
    if (after <= cursor && (end === undefined || cursor < end)) return window;
    this.drop(plan.object.metadata.uid!);
    return this.selectionOf(plan, cursor).window;
  }

  /** Starts to select the window after `cursor`, unless the operation has one. */
  private selectionOf(plan: Plan, cursor: string): Selection {
    const uid = plan.object.metadata.uid!;
    const { world, bucket } = this.host;
    const expire = () => world.clock.after(UNUSED_MS, () => this.drop(uid));
    const held = this.byUid.get(uid);
    if (held) {
      held.timer.cancel();
      held.timer = expire();
      return held;
    }
    if (this.byUid.size >= SELECTION_LIMITS.windows)
      throw new TroupeError(
        'TOO_MANY_REQUESTS',
        `${this.byUid.size} other operations are running on its host`,
      );
    const aborter = new AbortController();
    const window = selectWindow({ bucket, requester: this.requester(aborter.signal) }, plan, cursor);
    const selection = { after: cursor, window, aborter, timer: expire() };
    this.byUid.set(uid, selection);
    return selection;
  }

  drop(uid: string): void {
    const held = this.byUid.get(uid);
    held?.timer.cancel();
    held?.aborter.abort();
    this.byUid.delete(uid);
  }

  private requester(signal: AbortSignal): Requester {
    const { world, subjects } = this.host;
    const { bus, clock, random } = world;
    const quiet = { onRetry: () => {}, onWarning: () => {} };
    const session = new Session();
    return { bus, clock, random, subjects, session, signal, requestTimeoutMs: PAGE_TIMEOUT_MS, ...quiet };
  }
}

export const selections = readModel((host) => new Selections(host));
