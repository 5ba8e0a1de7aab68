// Queues the events of one watch for a conversion webhook. They are converted in batches and stay in order.
import { asTroupeError } from '../../../messaging/envelope.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { ConvertAll } from '../../../schemas/kind.ts';
import type { KubeObject } from '../../../schemas/object.ts';

const BATCH_BYTES = 1024 * 1024;
const MAX_BYTES = 16 * BATCH_BYTES;

interface QueuedEvent {
  readonly object: KubeObject;
  readonly bytes: number;
  readonly send: (converted: KubeObject) => void;
}

export class ConversionQueue {
  /** Resolves when the queue has drained; undefined while it is empty. */
  draining: Promise<void> | undefined;
  bytes = 0;
  private readonly waiting: QueuedEvent[] = [];
  private readonly convert: ConvertAll;
  private readonly fail: (error: TroupeError) => void;

  constructor(convert: ConvertAll, fail: (error: TroupeError) => void) {
    this.convert = convert;
    this.fail = fail;
  }

  push(object: KubeObject, send: QueuedEvent['send']): void {
    const bytes = JSON.stringify(object).length;
    this.bytes += bytes;
    this.waiting.push({ object, bytes, send });
    this.draining ??= this.drain();
    if (this.bytes > MAX_BYTES)
      this.fail(new TroupeError('UNAVAILABLE', 'the conversion webhook is too slow for this watch'));
  }

  private async drain(): Promise<void> {
    try {
      while (this.waiting.length > 0) {
        let [count, bytes] = [0, 0];
        while (count < this.waiting.length && bytes < BATCH_BYTES) bytes += this.waiting[count++]!.bytes;
        const batch = this.waiting.splice(0, count);
        const objects = await this.convert(batch.map(({ object }) => object));
        this.bytes -= bytes;
        for (const [index, { send }] of batch.entries()) send(objects[index]!);
      }
    } catch (error) {
      this.fail(asTroupeError(error));
    }
    this.draining = undefined;
  }
}
