// When each image of this machine was first seen and last used, kept in a private file so that an agent that comes
// anew knows what was not used for longest. Decides nothing about removing.
import type { Clock } from '../../../../messaging/ports.ts';
import type { Files } from '../../ports/machine.ts';
import type { Image } from '../../ports/runtime.ts';

/** Epoch milliseconds. */
export interface ImageUse {
  readonly seenAt: number;
  /** 0: never since it is known. */
  readonly usedAt: number;
}

/** What was handed out so long ago is written down by then. */
const FORGOTTEN_MS = 3_600_000;
const FILE = 'images.json';

export class ImageUses {
  private readonly files: Files;
  private readonly clock: Clock;
  private uses: Map<string, ImageUse> | undefined;
  /** When a container was about to be made from an image last, by the reference it was given. */
  private readonly handed = new Map<string, number>();
  private written = '';

  constructor(files: Files, clock: Clock) {
    this.files = files;
    this.clock = clock;
  }

  /** A container is about to be made from it. */
  handedOut(imageRef: string): void {
    this.handed.set(imageRef, this.clock.now());
  }

  wasHandedOutWithin(image: Image, ms: number): boolean {
    return this.handedAt(image) > this.clock.now() - ms;
  }

  of(image: Image): ImageUse {
    return this.uses?.get(image.id) ?? { seenAt: this.clock.now(), usedAt: 0 };
  }

  /** Takes in what is on the machine now; images that are gone are forgotten. */
  async look(images: readonly Image[], isUsed: (image: Image) => boolean): Promise<void> {
    const known = this.uses ?? (await this.read());
    const now = this.clock.now();
    // What was here before anybody looked is not new.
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

  /** 0: never. */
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
