// All that one node does about images: pulls them, remembers their use, removes them when the disk fills up,
// says which there are.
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

  /** Without a disk to ask nothing is ever removed. `tell`: takes which images there are, whenever that has changed. */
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

  /** Collects and tells from now on, until the agent stops. */
  start(): void {
    void this.collector?.run();
    void this.report.run();
  }

  /** Removes what is unused; true when that made room. */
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
