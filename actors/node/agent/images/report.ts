// Says which images this machine has, for placement and for people: looks when the agent starts, soon after an image
// was pulled or removed, and now and then, since others may do so, too. Tells only what has changed; removes nothing.
import type { NodeStatus } from '../../../../schemas/node.ts';
import { sameJson } from '../../../../schemas/same-json.ts';
import type { Image } from '../../ports/runtime.ts';
import type { NodeScope } from '../scope.ts';

export type ReportedImages = NonNullable<NodeStatus['images']>;

/** kubelet's nodeStatusMaxImages, and the most names it tells of one. */
const MOST_IMAGES = 50;
const MOST_NAMES = 5;

/** The largest, with the names that lead to them: by digest, then by tag. One without a name is nobody's to ask for. */
export function imagesReported(images: readonly Image[]): ReportedImages {
  return images
    .map(({ digests, tags, sizeBytes }) => ({ names: [...digests, ...tags].slice(0, MOST_NAMES), sizeBytes }))
    .filter(({ names }) => names.length > 0)
    .sort((left, right) => right.sizeBytes - left.sizeBytes || (left.names[0]! < right.names[0]! ? -1 : 1))
    .slice(0, MOST_IMAGES);
}

export class ImageReport {
  private readonly node: Omit<NodeScope, 'images'>;
  private readonly tell: (images: ReportedImages) => void;
  private told: ReportedImages = [];
  /** Ends the pause before the next look. */
  private wake: AbortController | undefined;
  private isDue = false;

  constructor(node: Omit<NodeScope, 'images'>, tell: (images: ReportedImages) => void) {
    this.node = node;
    this.tell = tell;
  }

  /** Looks again and again until the agent stops. */
  async run(): Promise<void> {
    const { clock, signal, limits, trace } = this.node;
    while (!signal.aborted) {
      this.isDue = false;
      await this.look().catch((error: unknown) =>
        trace.log('debug', 'failed to list images', { error: String(error) }),
      );
      await this.pause(limits.imagesReportMs);
      // What comes and goes together is told together.
      if (!signal.aborted) await clock.sleep(limits.imagesSettleMs, signal);
    }
  }

  /** An image has come or gone. */
  soon(): void {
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
    await clock.sleep(ms, wake.signal);
    signal.removeEventListener('abort', stop);
    this.wake = undefined;
  }

  private async look(): Promise<void> {
    const images = imagesReported(await this.node.runtime.call((runtime) => runtime.listImages()));
    if (sameJson(images, this.told)) return;
    this.told = images;
    this.tell(images);
  }
}
