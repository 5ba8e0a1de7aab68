// Pulls images for all pods of a node: what several containers want at once, with the same credentials, is pulled once;
// so many pulls are under way at a time and the others wait in order; a disk found full is cleared and the pull tried
// once more. It never keeps a credential longer than the pull that needs it.

import type { Clock } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { type PullProgress, type RegistryAuth, runtimeErrorKind } from '../../ports/runtime.ts';
import type { AgentLimits } from '../limits.ts';
import type { RuntimeLink } from '../runtime/runtime-link.ts';

export interface PullOrder {
  readonly image: string;
  /** Tried one after the other; none: without. */
  readonly credentials: readonly RegistryAuth[];
  readonly onProgress: (progress: PullProgress) => void;
}

export interface Pulled {
  readonly imageRef: string;
  readonly sizeBytes: number;
  /** How long the runtime took, and how long this order took with its waiting. */
  readonly pullMs: number;
  readonly waitedMs: number;
}

export interface PullerOptions {
  readonly runtime: RuntimeLink;
  readonly clock: Clock;
  readonly limits: Pick<AgentLimits, 'pullsAtOnce' | 'pullsWaiting'>;
  /** The disk is full; resolves to true when something was removed from it. */
  readonly onDiskFull: () => Promise<boolean>;
}

interface Pull {
  readonly image: string;
  readonly listeners: Set<(progress: PullProgress) => void>;
  readonly done: Promise<Omit<Pulled, 'waitedMs'>>;
}

export class ImagePuller {
  private readonly options: PullerOptions;
  private readonly pulls = new Map<string, Pull>();
  private readonly waiting: (() => void)[] = [];
  private underWay = 0;

  constructor(options: PullerOptions) {
    this.options = options;
  }

  /** Names of the images that are being pulled, or wait for it. */
  get pulling(): string[] {
    return [...this.pulls.values()].map(({ image }) => image);
  }

  /** Errors: those of the runtime; TOO_MANY_REQUESTS when too many wait. */
  async pull(order: PullOrder): Promise<Pulled> {
    const since = this.options.clock.monotonic();
    const key = JSON.stringify([order.image, order.credentials]);
    const pull = this.pulls.get(key) ?? this.begin(key, order);
    pull.listeners.add(order.onProgress);
    try {
      const pulled = await pull.done;
      const waitedMs = this.options.clock.monotonic() - since;
      return { ...pulled, pullMs: Math.min(pulled.pullMs, waitedMs), waitedMs };
    } finally {
      pull.listeners.delete(order.onProgress);
    }
  }

  private begin(key: string, { image, credentials }: PullOrder): Pull {
    const { pullsWaiting } = this.options.limits;
    if (this.waiting.length >= pullsWaiting) {
      throw new TroupeError(
        'TOO_MANY_REQUESTS',
        `${pullsWaiting} image pulls are already queued on this node`,
      );
    }
    const listeners = new Set<(progress: PullProgress) => void>();
    const tell = (progress: PullProgress) => {
      for (const listener of listeners) listener(progress);
    };
    const done = this.turn()
      .then(() => this.timed(image, credentials, tell))
      .finally(() => {
        this.pulls.delete(key);
        this.next();
      });
    const pull = { image, listeners, done };
    this.pulls.set(key, pull);
    return pull;
  }

  /** Resolves when one more pull may begin. */
  private async turn(): Promise<void> {
    if (this.underWay < this.options.limits.pullsAtOnce) {
      this.underWay += 1;
      return;
    }
    await new Promise<void>((resolve) => this.waiting.push(resolve));
  }

  /** The place of a pull that has ended goes to the one that waits longest. */
  private next(): void {
    const first = this.waiting.shift();
    if (first) first();
    else this.underWay -= 1;
  }

  private async timed(
    image: string,
    credentials: readonly RegistryAuth[],
    tell: (progress: PullProgress) => void,
  ): Promise<Omit<Pulled, 'waitedMs'>> {
    const { clock, runtime, onDiskFull } = this.options;
    const since = clock.monotonic();
    const attempt = () => this.attempt(image, credentials, tell);
    const imageRef = await attempt().catch(async (error: unknown) => {
      if (runtimeErrorKind(error) !== 'diskFull' || !(await onDiskFull())) throw error;
      return attempt();
    });
    const pullMs = clock.monotonic() - since;
    const present = await runtime.call((port) => port.imageStatus(imageRef));
    return { imageRef, sizeBytes: present?.sizeBytes ?? 0, pullMs };
  }

  private async attempt(
    image: string,
    credentials: readonly RegistryAuth[],
    tell: (progress: PullProgress) => void,
  ): Promise<string> {
    const failures: TroupeError[] = [];
    for (const auth of credentials.length > 0 ? credentials : [undefined]) {
      try {
        return await this.options.runtime.call((port) => port.pullImage(image, auth, tell));
      } catch (error) {
        if (runtimeErrorKind(error) === undefined) throw error;
        failures.push(error as TroupeError);
        // The other credentials would find no more room.
        if (runtimeErrorKind(error) === 'diskFull') break;
      }
    }
    throw together(failures);
  }
}

/** One error for all credentials that failed, each text once. */
function together(failures: readonly TroupeError[]): TroupeError {
  const texts = [...new Set(failures.map(({ message }) => message))];
  const last = failures.at(-1)!;
  if (texts.length === 1) return last;
  return new TroupeError('RUNTIME', `[${texts.join(', ')}]`, { details: { ...last.details } });
}
