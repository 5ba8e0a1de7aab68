// Notices when the writes of a process keep failing. A server that cannot write may still answer reads and heartbeats,
// so no other check shows it.
import { isStoreFull } from '../../../messaging/buckets.ts';
import type { World } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { View } from './view/view.ts';

const MIN_FAILURES = 3;
/** A leader election usually ends sooner. A full store is reported at once. */
const MIN_FAILING_MS = 10_000;
/** A process that attempts no write cannot tell whether the fault has ended. */
const FORGET_MS = 120_000;

/** Failures with no stored write between them. The times are monotonic. */
interface Streak {
  readonly firstAt: number;
  readonly lastAt: number;
  readonly count: number;
  readonly cause: string;
  /** The smallest value that did not fit. A much smaller write, such as a deletion, does not show that it fits now. */
  readonly refusedBytes: number | undefined;
  readonly isReported: boolean;
}

const byView = new WeakMap<View, WriteFailures>();

export class WriteFailures {
  private readonly world: World;
  private last: Streak | undefined;

  /** The hosts of one process share a view, and so they share the result. */
  static of({ view, world }: { readonly view: View; readonly world: World }): WriteFailures {
    if (!byView.has(view)) byView.set(view, new WriteFailures(world));
    return byView.get(view)!;
  }

  private constructor(world: World) {
    this.world = world;
  }

  get warning(): string | undefined {
    const { streak } = this;
    return streak?.isReported ? `writes to the store keep failing: ${streak.cause}` : undefined;
  }

  /** Returns `write`. Only a write that starts after a failure can show that the fault has ended. */
  observe(write: Promise<number>, bytes: number): Promise<number> {
    write.then(this.last && (() => this.onStored(bytes)), (error: Error) => this.onFailed(error, bytes));
    return write;
  }

  private get streak(): Streak | undefined {
    return this.last && this.world.clock.monotonic() - this.last.lastAt < FORGET_MS ? this.last : undefined;
  }

  private onStored(bytes: number): void {
    const { streak } = this;
    if (!streak || 2 * bytes < (streak.refusedBytes ?? 0)) return;
    this.last = undefined;
    if (streak.isReported) this.world.trace.log('info', 'the store accepts writes again');
  }

  private onFailed(error: Error, bytes: number): void {
    const { bus, clock, trace, isSimulated } = this.world;
    // Other errors concern one value, and a lost connection has its own report.
    const isOfStore = hasCode(error, 'UNSURE', 'UNAVAILABLE', 'TIMEOUT', 'FORBIDDEN', 'NOT_FOUND', 'SETUP');
    if (!isOfStore || bus.status !== 'connected' || isSimulated) return;
    const before = this.streak;
    const lastAt = clock.monotonic();
    const firstAt = before?.firstAt ?? lastAt;
    const count = (before?.count ?? 0) + 1;
    const isFull = isStoreFull(error);
    const isReported =
      before?.isReported || isFull || (count >= MIN_FAILURES && lastAt - firstAt >= MIN_FAILING_MS);
    const refusedBytes = isFull ? Math.min(bytes, before?.refusedBytes ?? bytes) : undefined;
    this.last = { firstAt, lastAt, count, cause: causeOf(error), refusedBytes, isReported };
    if (isReported && !before?.isReported)
      trace.log('warn', 'writes to the store keep failing', { cause: error.message });
  }
}

/** A health check is often public, and the messages of other errors have the key, which holds a user's ID. */
function causeOf(error: Error): string {
  if (isStoreFull(error)) return error.message;
  if (hasCode(error, 'FORBIDDEN')) return 'NATS refuses them. The log has its reason';
  return 'NATS does not acknowledge them. Check the disks and the logs of its servers';
}
