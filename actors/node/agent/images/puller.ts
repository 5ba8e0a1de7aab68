// Pulls images for all pods of a node. Concurrent requests with the same image and credentials share one pull. At most
// `maxParallelPulls` pulls run in parallel, and up to `maxQueuedPulls` more wait in a queue. If the disk is full, space
// is reclaimed and the pull is retried once. Credentials are only held for the duration of a pull.
// A pull is cancelled when its last request is.

import type { Clock } from '../../../../messaging/ports.ts';
import { TroupeError } from '../../../../schemas/errors.ts';
import { type PullProgress, type RegistryAuth, runtimeErrorKind } from '../../ports/runtime.ts';
import type { AgentLimits } from '../limits.ts';
import type { RuntimeLink } from '../runtime/runtime-link.ts';

export interface ImagePullRequest {
  readonly image: string;
  /** Tried in order. If empty, the pull is anonymous. */
  readonly credentials: readonly RegistryAuth[];
  readonly onProgress: (progress: PullProgress) => void;
  /** Cancels this request. */
  readonly signal?: AbortSignal;
}

export interface ImagePullResult {
  readonly imageRef: string;
  readonly sizeBytes: number;
  /** The duration of the pull itself, and of this request including its time in the queue. */
  readonly pullMs: number;
  readonly waitedMs: number;
}

export interface PullerOptions {
  readonly runtime: RuntimeLink;
  readonly clock: Clock;
  readonly limits: Pick<AgentLimits, 'maxParallelPulls' | 'maxQueuedPulls'>;
  /** Called when the disk is full. Resolves to true if space was freed. */
  readonly onDiskFull: () => Promise<boolean>;
}

interface Pull {
  readonly image: string;
  readonly requests: Set<ImagePullRequest>;
  readonly cancellation: AbortController;
  readonly done: Promise<Omit<ImagePullResult, 'waitedMs'>>;
}

export class ImagePuller {
  private readonly options: PullerOptions;
  private readonly pulls = new Map<string, Pull>();
  private readonly waiting = new Set<() => void>();
  private activePulls = 0;

  constructor(options: PullerOptions) {
    this.options = options;
  }

  /** Names of the images that are being pulled or are queued. */
  get pulling(): string[] {
    return [...this.pulls.values()].map(({ image }) => image);
  }

  /** Errors: the runtime's errors; TOO_MANY_REQUESTS if the queue is full. */
  async pull(request: ImagePullRequest): Promise<ImagePullResult> {
    request.signal?.throwIfAborted();
    const since = this.options.clock.monotonic();
    const key = JSON.stringify([request.image, request.credentials]);
    const pull = this.pulls.get(key) ?? this.begin(key, request);
    pull.requests.add(request);
    try {
      const pulled = await unlessAborted(pull.done, request.signal);
      const waitedMs = this.options.clock.monotonic() - since;
      return { ...pulled, pullMs: Math.min(pulled.pullMs, waitedMs), waitedMs };
    } finally {
      pull.requests.delete(request);
      if (pull.requests.size === 0) {
        this.pulls.delete(key);
        pull.cancellation.abort('no pod needs the image');
      }
    }
  }

  private begin(key: string, { image, credentials }: ImagePullRequest): Pull {
    const { maxQueuedPulls } = this.options.limits;
    if (this.waiting.size >= maxQueuedPulls) {
      throw new TroupeError(
        'TOO_MANY_REQUESTS',
        `${maxQueuedPulls} image pulls are already queued on this node`,
      );
    }
    const requests = new Set<ImagePullRequest>();
    const notify = (progress: PullProgress) => {
      for (const { onProgress } of requests) onProgress(progress);
    };
    const cancellation = new AbortController();
    const { signal } = cancellation;
    const done = this.acquireSlot(signal).then(() =>
      this.timedPull(image, credentials, notify, signal).finally(() => this.releaseSlot()),
    );
    const pull = { image, requests, cancellation, done };
    this.pulls.set(key, pull);
    return pull;
  }

  /** Resolves when another pull may start. A cancelled pull leaves the queue. */
  private async acquireSlot(signal: AbortSignal): Promise<void> {
    if (this.activePulls < this.options.limits.maxParallelPulls) {
      this.activePulls += 1;
      return;
    }
    await new Promise<void>((resolve, reject) => {
      const leave = () => {
        this.waiting.delete(leave);
        if (signal.aborted) reject(signal.reason);
        else resolve();
      };
      this.waiting.add(leave);
      signal.addEventListener('abort', leave);
    });
  }

  /** Passes a finished pull's slot to the oldest queued pull. */
  private releaseSlot(): void {
    const [first] = this.waiting;
    if (first) first();
    else this.activePulls -= 1;
  }

  private async timedPull(
    image: string,
    credentials: readonly RegistryAuth[],
    notify: (progress: PullProgress) => void,
    signal: AbortSignal,
  ): Promise<Omit<ImagePullResult, 'waitedMs'>> {
    const { clock, runtime, onDiskFull } = this.options;
    const since = clock.monotonic();
    const attempt = () => this.attempt(image, credentials, notify, signal);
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
    notify: (progress: PullProgress) => void,
    signal: AbortSignal,
  ): Promise<string> {
    const failures: TroupeError[] = [];
    for (const auth of credentials.length > 0 ? credentials : [undefined]) {
      try {
        return await this.options.runtime.call((port) => {
          signal.throwIfAborted();
          return port.pullImage(image, auth, notify, signal);
        });
      } catch (error) {
        if (runtimeErrorKind(error) === undefined) throw error;
        failures.push(error as TroupeError);
        // Other credentials would not help with a full disk or a stalled download.
        if (runtimeErrorKind(error) === 'diskFull' || runtimeErrorKind(error) === 'timeout') break;
      }
    }
    throw combineErrors(failures);
  }
}

/** Rejects as soon as `signal` is aborted, whether or not `work` reacts to it. */
function unlessAborted<T>(work: Promise<T>, signal: AbortSignal | undefined): Promise<T> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal?.reason);
    signal?.addEventListener('abort', abort);
    void work.then(resolve, reject).finally(() => signal?.removeEventListener('abort', abort));
  });
}

/** Combines the errors of all credentials into one, without duplicate messages. */
function combineErrors(failures: readonly TroupeError[]): TroupeError {
  const texts = [...new Set(failures.map(({ message }) => message))];
  const last = failures.at(-1)!;
  if (texts.length === 1) return last;
  return new TroupeError('RUNTIME', `[${texts.join(', ')}]`, { details: { ...last.details } });
}
