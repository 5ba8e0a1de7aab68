// A node's image manager: pulls images, tracks their use, garbage-collects them and reports them.
import type { DiskUsage } from '../../ports/computer.ts';
import type { ImageManager, NodeScope } from '../scope.ts';
import { ImageCollector } from './collector.ts';
import { ImagePuller, type ImagePullRequest, type ImagePullResult } from './puller.ts';
import { ImageReporter, type ReportedImages } from './report.ts';
import { IMAGE_THRESHOLDS, type ImageThresholds } from './thresholds.ts';
import { ImageUsageTracker } from './usage-tracker.ts';

export class NodeImages implements ImageManager {
  private readonly puller: ImagePuller;
  private readonly usageTracker: ImageUsageTracker;
  private readonly collector: ImageCollector | undefined;
  private readonly reporter: ImageReporter;

  /** Without `disk`, images are never removed. `onChange` is called with the node's images whenever they change. */
  constructor(
    node: Omit<NodeScope, 'images'>,
    disk: DiskUsage | undefined,
    thresholds: ImageThresholds = IMAGE_THRESHOLDS,
    onChange: (images: ReportedImages) => void = () => {},
  ) {
    const { runtime, clock, limits } = node;
    this.usageTracker = new ImageUsageTracker(node.files, clock);
    const onDiskFull = () => this.collector?.reclaimSpace() ?? Promise.resolve(false);
    this.puller = new ImagePuller({ runtime, clock, limits, onDiskFull });
    const pulling = () => this.puller.pulling;
    this.reporter = new ImageReporter(node, onChange);
    const onRemoved = () => this.reporter.scheduleRefresh();
    this.collector =
      disk && new ImageCollector({ node, disk, thresholds, uses: this.usageTracker, pulling, onRemoved });
  }

  /** Starts garbage collection and reporting, which run until the agent stops. */
  start(): void {
    void this.collector?.run();
    void this.reporter.run();
  }

  /** Removes unused images. Returns true if any space was freed. */
  reclaimSpace(): Promise<boolean> {
    return this.collector?.reclaimSpace() ?? Promise.resolve(false);
  }

  async pull(request: ImagePullRequest): Promise<ImagePullResult> {
    const pulled = await this.puller.pull(request);
    this.reporter.scheduleRefresh();
    return pulled;
  }

  markImported(imageRef: string): void {
    this.markRequested(imageRef);
    this.reporter.scheduleRefresh();
  }

  markRequested(imageRef: string): void {
    this.usageTracker.markRequested(imageRef);
  }
}
