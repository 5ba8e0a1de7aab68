// Reports the messages that the store has lost. Only the server's own report counts, so nothing that Troupe or an
// operator removes or copies is taken for a loss.
//
// One host asks the server, and leaves the answer in the bucket of the leases for the others. The server keeps its
// report until it restarts, and cannot send it while the stream has too many removed messages. The cleaner then brings
// that number down, once for each server process that leads the stream, since a server checks its files as it starts.
import { type RemovedLimit, removedLimitIn } from '../../../../messaging/buckets.ts';
import { decode, encode } from '../../../../messaging/envelope.ts';
import type { Bucket, World } from '../../../../messaging/ports.ts';
import { orElse } from '../../../../schemas/errors.ts';

export const LOSS_LIMITS = {
  checkMs: 300_000,
  /** After a failure, and while the cleaner works. */
  retryMs: 10_000,
  /** How long the other hosts reuse the stored answer. */
  reuseMs: 15_000,
};
const LOSS_KEY = 'audit.losses';
const LOST = 'the store has lost messages, so actors and objects may be missing or outdated';
const FIX = 'Check the disks of the NATS servers, and restore a backup if data is missing';

interface Answer {
  readonly bytes: number;
  /** The last leader for whose answer the store was cleaned. */
  readonly cleanedFor?: string;
}

interface LossHost {
  readonly world: Pick<World, 'clock' | 'trace' | 'isSimulated'>;
  readonly bucket: Pick<Bucket, 'lostBytes'>;
  readonly leaseBucket: Bucket;
}

export class Losses {
  /** As last read from the server, or from the stored answer. */
  bytes = 0;
  private readonly host: LossHost;
  private awaited: RemovedLimit | undefined;
  private isChecking = false;
  private failures = 0;
  private reading: Promise<void> | undefined;
  /** Monotonic times. */
  private readonly due = { check: 0, read: 0 };

  constructor(host: LossHost) {
    this.host = host;
  }

  /** True while the leader has not answered, because the stream has too many removed messages. */
  get needsCleaning(): boolean {
    return this.awaited !== undefined;
  }

  get warning(): string | undefined {
    return this.bytes > 0 ? `${LOST} (${this.bytes} bytes). ${FIX}` : undefined;
  }

  /** Makes a check due, because the server may have restarted. */
  reset(): void {
    this.due.check = 0;
  }

  /** The host that compacts calls it regularly. */
  check(): void {
    const { clock, trace, isSimulated } = this.host.world;
    if (isSimulated || this.isChecking || clock.monotonic() < this.due.check) return;
    this.isChecking = true;
    this.due.check = clock.monotonic() + LOSS_LIMITS.checkMs;
    void this.ask()
      .catch((error: unknown) => {
        this.failures += 1;
        // One failure is usual during a leader election.
        if (this.failures > 1)
          trace.log('warn', 'cannot check the store for losses', { message: String(error) });
      })
      .finally(() => {
        this.isChecking = false;
        if (this.failures > 0 || this.awaited) this.due.check = clock.monotonic() + LOSS_LIMITS.retryMs;
      });
  }

  /** Reads the stored answer. While that fails, the last one stays. */
  async refresh(): Promise<void> {
    const { clock, isSimulated } = this.host.world;
    if (!isSimulated && clock.monotonic() >= this.due.read) {
      const due = clock.monotonic() + LOSS_LIMITS.reuseMs;
      this.due.read = due;
      const keep = ({ bytes }: Answer) => {
        // The server's own answer may have come meanwhile.
        if (this.due.read === due) this.bytes = bytes;
      };
      this.reading = this.stored().then(keep, () => {});
    }
    await this.reading;
  }

  private async ask(): Promise<void> {
    const { leaseBucket, world } = this.host;
    const stored = await this.stored();
    const answer = await this.answerAfter(stored);
    const { bytes, cleanedFor } = answer;
    if (bytes > 0 && bytes !== this.bytes) world.trace.log('error', LOST, { bytes, fix: FIX });
    this.bytes = bytes;
    this.due.read = world.clock.monotonic() + LOSS_LIMITS.reuseMs;
    if (bytes !== stored.bytes || cleanedFor !== stored.cleanedFor)
      await leaseBucket.put(LOSS_KEY, encode(answer));
    this.failures = 0;
  }

  private async answerAfter(stored: Answer): Promise<Answer> {
    const { bucket, world } = this.host;
    try {
      const bytes = (await bucket.lostBytes?.()) ?? 0;
      const cleanedFor = this.awaited?.leader ?? stored.cleanedFor;
      this.awaited = undefined;
      return { bytes, cleanedFor };
    } catch (error) {
      const limit = removedLimitIn(error);
      if (!limit) throw error;
      const isAnswered = limit.leader === stored.cleanedFor;
      if (!isAnswered && !this.awaited)
        world.trace.log('info', 'the store is checked for losses once it is cleaned', {
          maxRemoved: limit.maxRemoved,
        });
      this.awaited = isAnswered ? undefined : limit;
      return stored;
    }
  }

  /** Any client can write to the bucket, so a value that is not valid counts as none. */
  private async stored(): Promise<Answer> {
    const entry = await this.host.leaseBucket.get(LOSS_KEY);
    const value =
      entry?.operation === 'put' ? orElse(undefined, () => decode(entry.value) as Answer) : undefined;
    return value && Number.isSafeInteger(value.bytes) ? value : { bytes: 0 };
  }
}
