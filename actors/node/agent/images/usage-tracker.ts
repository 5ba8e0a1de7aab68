// Tracks when each image was first seen and last used. The times are stored in a private file, so that the garbage
// collection order survives an agent restart.
import type { Clock } from '../../../../messaging/ports.ts';
import type { Files } from '../../ports/computer.ts';
import type { Image } from '../../ports/runtime.ts';

/** Epoch milliseconds. */
export interface ImageUse {
  readonly seenAt: number;
  /** 0 if the image has not been used since it was first seen. */
  readonly usedAt: number;
}

/** Older entries of `requestTimes` are dropped, because the file includes them by then. */
const REQUEST_RETENTION_MS = 3_600_000;
const FILE = 'images.json';

export class ImageUsageTracker {
  private readonly files: Files;
  private readonly clock: Clock;
  private uses: Map<string, ImageUse> | undefined;
  /** When each image reference was last resolved for a new container. */
  private readonly requestTimes = new Map<string, number>();
  private written = '';

  constructor(files: Files, clock: Clock) {
    this.files = files;
    this.clock = clock;
  }

  /** Records that a container is about to be created from the image. */
  markRequested(imageRef: string): void {
    this.requestTimes.set(imageRef, this.clock.now());
  }

  wasRequestedWithin(image: Image, ms: number): boolean {
    return this.lastRequestedAt(image) > this.clock.now() - ms;
  }

  of(image: Image): ImageUse {
    return this.uses?.get(image.id) ?? { seenAt: this.clock.now(), usedAt: 0 };
  }

  /** Updates the records from the current image list, and drops those of removed images. */
  async update(images: readonly Image[], isUsed: (image: Image) => boolean): Promise<void> {
    const known = this.uses ?? (await this.read());
    const now = this.clock.now();
    // Images that were present before the first scan count as old.
    const firstSeenAt = known === undefined ? 0 : now;
    const uses = new Map<string, ImageUse>();
    for (const image of images) {
      const requestedAt = this.lastRequestedAt(image);
      const before = known?.get(image.id) ?? { seenAt: Math.min(firstSeenAt, requestedAt || now), usedAt: 0 };
      uses.set(image.id, { ...before, usedAt: isUsed(image) ? now : Math.max(before.usedAt, requestedAt) });
    }
    this.uses = uses;
    for (const [name, at] of this.requestTimes)
      if (at < now - REQUEST_RETENTION_MS) this.requestTimes.delete(name);
    await this.write();
  }

  /** Returns 0 if the image was never requested. */
  private lastRequestedAt({ id, tags, digests }: Image): number {
    return Math.max(0, ...[id, ...tags, ...digests].map((name) => this.requestTimes.get(name) ?? 0));
  }

  private async read(): Promise<Map<string, ImageUse> | undefined> {
    try {
      const stored = JSON.parse(new TextDecoder().decode(await this.files.read(FILE))) as Record<
        string,
        ImageUse
      >;
      const isValid = ({ seenAt, usedAt }: ImageUse) => Number.isFinite(seenAt) && Number.isFinite(usedAt);
      return new Map(Object.entries(stored).filter(([, use]) => isValid(use)));
    } catch {
      return undefined;
    }
  }

  private async write(): Promise<void> {
    const text = JSON.stringify(Object.fromEntries(this.uses!));
    if (text === this.written) return;
    await this.files.write(FILE, new TextEncoder().encode(text));
    this.written = text;
  }
}
