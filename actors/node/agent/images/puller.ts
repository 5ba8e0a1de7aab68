// Pulls images for all pods of a node. Concurrent requests with the same image and credentials share one pull. The
// number of parallel pulls is limited, and the rest wait in a queue. If the disk is full, space is reclaimed and the
// pull is retried once. Credentials are only held for the duration of a pull.

import type { Clock } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { type PullProgress, type RegistryAuth, runtimeErrorKind } from '../../ports/runtime.ts';
import type { AgentLimits } from '../limits.ts';
import type { RuntimeLink } from '../runtime/runtime-link.ts';

export interface PullOrder {
  readonly image: string;
  /** Tried in order. If empty, the pull is anonymous. */
  readonly credentials: readonly RegistryAuth[];
  readonly onProgress: (progress: PullProgress) => void;
}

export interface Pulled {
  readonly imageRef: string;
  readonly sizeBytes: number;
  /** The duration of the pull itself, and of this request including its time in the queue. */
  readonly pullMs: number;
  readonly waitedMs: number;
}

export interface PullerOptions {
  readonly runtime: RuntimeLink;
  readonly clock: Clock;
  readonly limits: Pick<AgentLimits, 'pullsAtOnce' | 'pullsWaiting'>;
  /** Called when the disk is full. Resolves to true if space was freed. */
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

  /** Names of the images that are being pulled or are queued. */
  get pulling(): string[] {
    return [...this.pulls.values()].map(({ image }) => image);
  }

  /** Errors: the runtime's errors; TOO_MANY_REQUESTS if the queue is full. */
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

  /** Resolves when another pull may start. */
  private async turn(): Promise<void> {
    if (this.underWay < this.options.limits.pullsAtOnce) {
      this.underWay += 1;
      return;
    }
    await new Promise<void>((resolve) => this.waiting.push(resolve));
  }

  /** Passes a finished pull's slot to the oldest queued pull. */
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
        // Other credentials would not help with a full disk.
        if (runtimeErrorKind(error) === 'diskFull') break;
      }
    }
    throw together(failures);
  }
}

/** Combines the errors of all credentials into one, without duplicate messages. */
function together(failures: readonly TroupeError[]): TroupeError {
  const texts = [...new Set(failures.map(({ message }) => message))];
  const last = failures.at(-1)!;
  if (texts.length === 1) return last;
  return new TroupeError('RUNTIME', `[${texts.join(', ')}]`, { details: { ...last.details } });
}
