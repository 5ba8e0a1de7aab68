// Image garbage collection: removes unused images when the disk fills up, least recently used first, as kubelet does.
// Never removes an image that a container uses or is about to use, that is pinned, or that is being pulled.

import { serialQueue } from '../../../../messaging/serial-queue.ts';
import { parseImageName } from '../../../../schemas/pod/image-name.ts';
import type { DiskSpace, DiskUsage } from '../../ports/computer.ts';
import type { Image } from '../../ports/runtime.ts';
import { type NodeScope, nodeReference } from '../scope.ts';
import { type ImagePins, pinnedNames, UNPINNED } from './pins.ts';
import { byLastUse, bytesAbove, type ImageThresholds, usedPercent } from './thresholds.ts';
import type { ImageUsageTracker } from './usage-tracker.ts';

export interface CollectorOptions {
  readonly node: Omit<NodeScope, 'images'>;
  readonly disk: DiskUsage;
  readonly thresholds: ImageThresholds;
  readonly uses: ImageUsageTracker;
  readonly pins: ImagePins;
  /** Names of the images that are being pulled. */
  readonly pulling: () => readonly string[];
  readonly onRemoved: () => void;
}

export class ImageCollector {
  private readonly options: CollectorOptions;
  private readonly serialize = serialQueue();
  private hasFailed = false;

  constructor(options: CollectorOptions) {
    this.options = options;
  }

  /** Collects periodically until the agent stops. */
  async run(): Promise<void> {
    const { clock, signal, limits, trace } = this.options.node;
    await this.serialize(() => this.scan()).catch((error: unknown) =>
      trace.log('warn', 'failed to list images', { error: String(error) }),
    );
    while (!signal.aborted) {
      await clock.sleep(limits.imageCollectionMs, signal);
      if (signal.aborted) return;
      await this.serialize(() => this.collect()).then(
        () => this.succeeded(),
        (error: unknown) => this.failed(error),
      );
    }
  }

  /**
   * Frees space on a full disk. Above the high threshold, frees down to the low one; otherwise removes all unused
   * images. Returns true if any space was freed.
   */
  async reclaimSpace(): Promise<boolean> {
    const { highPercent, lowPercent } = this.options.thresholds;
    if (highPercent === 100) return false;
    const freed = this.serialize(async () => {
      const space = await this.space();
      const isAbove = usedPercent(space) >= highPercent;
      return this.free(isAbove ? bytesAbove(space, lowPercent) : Number.POSITIVE_INFINITY);
    });
    return freed.then(
      (bytes) => bytes > 0,
      (error: unknown) => {
        this.failed(error);
        return false;
      },
    );
  }

  private async collect(): Promise<void> {
    const { highPercent, lowPercent } = this.options.thresholds;
    if (highPercent === 100) return this.scan().then(() => {});
    const space = await this.space();
    if (usedPercent(space) < highPercent) return this.scan().then(() => {});
    const wanted = bytesAbove(space, lowPercent);
    const freed = await this.free(wanted);
    if (freed >= wanted) return;
    const attempted = `Attempted to free ${wanted} bytes, but only found ${freed} bytes eligible to free.`;
    const hasPins = [...(await this.options.pins.read()).values()].some((id) => id !== UNPINNED);
    const hint = hasPins ? ' Imported images are kept until "troupe image remove".' : '';
    const message = `Failed to garbage collect required amount of images. ${attempted}${hint}`;
    this.recordWarning('FreeDiskSpaceFailed', message);
    throw new Error(message);
  }

  private async space(): Promise<DiskSpace> {
    const { node, disk } = this.options;
    const [filesystem] = await node.runtime.call((runtime) => runtime.imageFsInfo());
    if (!filesystem) throw new Error('the runtime reports no image filesystem');
    const space = await disk.space(filesystem.mountpoint);
    if (space.capacityBytes > 0) return space;
    const message = `invalid capacity ${space.capacityBytes} on image filesystem`;
    this.recordWarning('InvalidDiskCapacity', message);
    throw new Error(message);
  }

  /** Removes images until `wantedBytes` are freed. Returns the bytes freed. */
  private async free(wantedBytes: number): Promise<number> {
    const { node, uses } = this.options;
    const all = await this.scan();
    const pins = await this.options.pins.read();
    const unused = all.filter((image) => pinnedNames(pins, image).length === 0);
    const now = node.clock.now();
    const candidates = unused
      .map((image) => ({ image, use: uses.of(image) }))
      .filter(({ use }) => now - use.seenAt >= node.limits.imageAgeMs)
      .sort(byLastUse);
    let freed = 0;
    for (const { image } of candidates) {
      if (freed >= wantedBytes) break;
      if (this.isNeeded(image)) continue;
      try {
        await node.runtime.call((runtime) => runtime.removeImage(image.id));
        freed += image.sizeBytes;
        this.options.onRemoved();
        node.trace.log('info', 'unused image removed', { image: image.tags[0] ?? image.id });
      } catch (error) {
        node.trace.log('warn', 'failed to remove an image', { image: image.id, error: String(error) });
      }
    }
    return freed;
  }

  /** Updates the usage records and returns the images that are neither in use nor pinned by the runtime. */
  private async scan(): Promise<Image[]> {
    const { node, uses } = this.options;
    const [images, containers] = await Promise.all([
      node.runtime.call((runtime) => runtime.listImages()),
      node.runtime.call((runtime) => runtime.listContainers()),
    ]);
    const used = new Set(containers.flatMap(({ image, imageRef }) => [image, imageRef]));
    const isUsed = ({ id, tags, digests }: Image) => [id, ...tags, ...digests].some((name) => used.has(name));
    await uses.update(images, isUsed);
    return images.filter((image) => !image.isPinned && !isUsed(image));
  }

  private isNeeded(image: Image): boolean {
    const { node, uses, pulling } = this.options;
    if (uses.wasRequestedWithin(image, node.limits.imageAgeMs)) return true;
    const names = new Set(pulling().map(fullName));
    return [...image.tags, ...image.digests].some((name) => names.has(name));
  }

  private succeeded(): void {
    this.hasFailed = false;
  }

  /** Records an Event only from the second consecutive failure, because the first may be transient. */
  private failed(error: unknown): void {
    const { node } = this.options;
    if (node.signal.aborted) return;
    const message = error instanceof Error ? error.message : String(error);
    node.trace.log('error', 'image garbage collection failed', { error: message });
    if (this.hasFailed) this.recordWarning('ImageGCFailed', message);
    this.hasFailed = true;
  }

  private recordWarning(reason: string, message: string): void {
    const { node } = this.options;
    node.recordEvent(nodeReference(node.node), { type: 'Warning', reason, message });
  }
}

/** The fully qualified name, as runtimes list it. */
function fullName(image: string): string {
  const name = parseImageName(image);
  if ('problem' in name) return image;
  const { repository, tag = 'latest', digest } = name;
  return digest === undefined ? `${repository}:${tag}` : `${repository}@${digest}`;
}
