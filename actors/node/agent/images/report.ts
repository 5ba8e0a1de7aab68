// Reports the node's images for scheduling and for users. Lists them at startup, shortly after a pull or removal, and
// periodically, because other programs can change them too. Only changes are reported.
import { backgroundOf } from '../../../../messaging/background-clock.ts';
import { sameJson } from '../../../../schemas/json.ts';
import type { NodeStatus } from '../../../../schemas/node.ts';
import type { Image } from '../../ports/runtime.ts';
import type { NodeScope } from '../scope.ts';

export type ReportedImages = NonNullable<NodeStatus['images']>;

/** kubelet's nodeStatusMaxImages, and its maximum number of names per image. */
const MAX_IMAGES = 50;
const MAX_NAMES = 5;

/**
 * The largest images with their names, digests before tags. Unnamed images are omitted, since no pod can reference
 * them.
 */
export function imagesToReport(images: readonly Image[]): ReportedImages {
  return images
    .map(({ digests, tags, sizeBytes }) => ({ names: [...digests, ...tags].slice(0, MAX_NAMES), sizeBytes }))
    .filter(({ names }) => names.length > 0)
    .sort((left, right) => right.sizeBytes - left.sizeBytes || (left.names[0]! < right.names[0]! ? -1 : 1))
    .slice(0, MAX_IMAGES);
}

export class ImageReporter {
  private readonly node: Omit<NodeScope, 'images'>;
  private readonly onChange: (images: ReportedImages) => void;
  private readonly onListed: () => void;
  private reported: ReportedImages = [];
  /** Aborts the wait before the next refresh. */
  private wake: AbortController | undefined;
  private isDue = false;

  /** `onListed` follows every listing, since a report leaves out the smaller images. */
  constructor(
    node: Omit<NodeScope, 'images'>,
    onChange: (images: ReportedImages) => void,
    onListed: () => void,
  ) {
    this.node = node;
    this.onChange = onChange;
    this.onListed = onListed;
  }

  /** Refreshes periodically until the agent stops. */
  async run(): Promise<void> {
    const { clock, signal, limits, trace } = this.node;
    while (!signal.aborted) {
      this.isDue = false;
      await this.refresh().catch((error: unknown) =>
        trace.log('debug', 'failed to list images', { error: String(error) }),
      );
      await this.pause(limits.imagesReportMs);
      // Batches changes that happen close together.
      if (!signal.aborted) await backgroundOf(clock).sleep(limits.imagesSettleMs, signal);
    }
  }

  /** Schedules a refresh after an image was pulled or removed. */
  scheduleRefresh(): void {
    this.isDue = true;
    this.wake?.abort();
  }

  private async pause(ms: number): Promise<void> {
    const { clock, signal } = this.node;
    if (this.isDue || signal.aborted) return;
    const wake = new AbortController();
    const stop = () => wake.abort();
    this.wake = wake;
    signal.addEventListener('abort', stop, { once: true });
    await backgroundOf(clock).sleep(ms, wake.signal);
    signal.removeEventListener('abort', stop);
    this.wake = undefined;
  }

  private async refresh(): Promise<void> {
    const images = imagesToReport(await this.node.runtime.call((runtime) => runtime.listImages()));
    this.onListed();
    if (sameJson(images, this.reported)) return;
    this.reported = images;
    this.onChange(images);
  }
}
