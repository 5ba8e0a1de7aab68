// A node's image manager: pulls images, tracks their use, garbage-collects them and reports them.
import type { DiskUsage } from '../../ports/machine.ts';
import type { Images, NodeScope } from '../scope.ts';
import { ImageCollector } from './collector.ts';
import { ImagePuller, type Pulled, type PullOrder } from './puller.ts';
import { ImageReport, type ReportedImages } from './report.ts';
import { IMAGE_THRESHOLDS, type ImageThresholds } from './thresholds.ts';
import { ImageUses } from './uses.ts';

export class NodeImages implements Images {
  private readonly puller: ImagePuller;
  private readonly uses: ImageUses;
  private readonly collector: ImageCollector | undefined;
  private readonly report: ImageReport;

  /** Without `disk`, images are never removed. `tell` is called with the node's images whenever they change. */
  constructor(
    node: Omit<NodeScope, 'images'>,
    disk: DiskUsage | undefined,
    thresholds: ImageThresholds = IMAGE_THRESHOLDS,
    tell: (images: ReportedImages) => void = () => {},
  ) {
    const { runtime, clock, limits } = node;
    this.uses = new ImageUses(node.files, clock);
    const onDiskFull = () => this.collector?.makeRoom() ?? Promise.resolve(false);
    this.puller = new ImagePuller({ runtime, clock, limits, onDiskFull });
    const pulling = () => this.puller.pulling;
    this.report = new ImageReport(node, tell);
    const onRemoved = () => this.report.soon();
    this.collector =
      disk && new ImageCollector({ node, disk, thresholds, uses: this.uses, pulling, onRemoved });
  }

  /** Starts garbage collection and reporting, which run until the agent stops. */
  start(): void {
    void this.collector?.run();
    void this.report.run();
  }

  /** Removes unused images. Returns true if any space was freed. */
  makeRoom(): Promise<boolean> {
    return this.collector?.makeRoom() ?? Promise.resolve(false);
  }

  async pull(order: PullOrder): Promise<Pulled> {
    const pulled = await this.puller.pull(order);
    this.report.soon();
    return pulled;
  }

  handedOut(imageRef: string): void {
    this.uses.handedOut(imageRef);
  }
}
