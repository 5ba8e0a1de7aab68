// The images that were imported on this node. No registry may have them, so garbage collection skips them. A pin is a
// name and an image ID, so it lapses when the name moves to another image.

import { decode, encode } from '../../../../messaging/envelope.ts';
import { serialQueue } from '../../../../messaging/serial-queue.ts';
import type { Files } from '../../ports/computer.ts';
import type { Image } from '../../ports/runtime.ts';

const FILE = 'pinned-images.json';

/** Image IDs by full name. */
export type Pins = Map<string, string>;
/** Replaces the ID of an imported image that garbage collection may remove. */
export const UNPINNED = '';

/** The names under which the image is pinned. */
export function pinnedNames(pins: Pins, { id, tags, digests }: Image): string[] {
  return [...tags, ...digests].filter((name) => pins.get(name) === id);
}

export class ImagePins {
  private readonly files: Files;
  private readonly inTurn = serialQueue();

  constructor(files: Files) {
    this.files = files;
  }

  /** Fails if the file is damaged, so that no imported image is collected. */
  async read(): Promise<Pins> {
    const content = await this.files.read(FILE);
    try {
      return new Map(content && Object.entries(decode(content) as Record<string, string>));
    } catch (cause) {
      throw new Error(`the agent's ${FILE} is damaged: delete it, and import the images again`, { cause });
    }
  }

  /** Changes run one at a time. One that fails is not stored. */
  change<T>(edit: (pins: Pins) => Promise<T> | T): Promise<T> {
    return this.inTurn(async () => {
      const pins = await this.read();
      const result = await edit(pins);
      await this.files.write(FILE, encode(Object.fromEntries(pins)));
      return result;
    });
  }
}
