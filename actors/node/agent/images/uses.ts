// Tracks when each image was first seen and last used. The times are stored in a private file, so that the garbage
// collection order survives an agent restart.
import type { Clock } from '../../../../messaging/ports.ts';
import type { Files } from '../../ports/machine.ts';
import type { Image } from '../../ports/runtime.ts';

/** Epoch milliseconds. */
export interface ImageUse {
  readonly seenAt: number;
  /** 0 if the image has not been used since it was first seen. */
  readonly usedAt: number;
}

/** Older entries of `handed` are dropped, because the file includes them by then. */
const FORGOTTEN_MS = 3_600_000;
const FILE = 'images.json';

export class ImageUses {
  private readonly files: Files;
  private readonly clock: Clock;
  private uses: Map<string, ImageUse> | undefined;
  /** When each image reference was last resolved for a new container. */
  private readonly handed = new Map<string, number>();
  private written = '';

  constructor(files: Files, clock: Clock) {
    this.files = files;
    this.clock = clock;
  }

  /** Records that a container is about to be created from the image. */
  handedOut(imageRef: string): void {
    this.handed.set(imageRef, this.clock.now());
  }

  wasHandedOutWithin(image: Image, ms: number): boolean {
    return this.handedAt(image) > this.clock.now() - ms;
  }

  of(image: Image): ImageUse {
    return this.uses?.get(image.id) ?? { seenAt: this.clock.now(), usedAt: 0 };
  }

  /** Updates the records from the current image list, and drops those of removed images. */
  async look(images: readonly Image[], isUsed: (image: Image) => boolean): Promise<void> {
    const known = this.uses ?? (await this.read());
    const now = this.clock.now();
    // Images that were present before the first scan count as old.
    const firstSeenAt = known === undefined ? 0 : now;
    const uses = new Map<string, ImageUse>();
    for (const image of images) {
      const handedAt = this.handedAt(image);
      const before = known?.get(image.id) ?? { seenAt: Math.min(firstSeenAt, handedAt || now), usedAt: 0 };
      uses.set(image.id, { ...before, usedAt: isUsed(image) ? now : Math.max(before.usedAt, handedAt) });
    }
    this.uses = uses;
    for (const [name, at] of this.handed) if (at < now - FORGOTTEN_MS) this.handed.delete(name);
    await this.write();
  }

  /** Returns 0 if the image was never requested. */
  private handedAt({ id, tags, digests }: Image): number {
    return Math.max(0, ...[id, ...tags, ...digests].map((name) => this.handed.get(name) ?? 0));
  }

  private async read(): Promise<Map<string, ImageUse> | undefined> {
    try {
      const kept = JSON.parse(new TextDecoder().decode(await this.files.read(FILE))) as Record<
        string,
        ImageUse
      >;
      const sound = ({ seenAt, usedAt }: ImageUse) => Number.isFinite(seenAt) && Number.isFinite(usedAt);
      return new Map(Object.entries(kept).filter(([, use]) => sound(use)));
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
