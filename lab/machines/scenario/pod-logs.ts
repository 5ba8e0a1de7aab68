// Keeps the last lines of each container's log. It reads a log when its container ends, before the pod is gone.
import { buffer } from 'node:stream/consumers';
import { unlessAborted } from '../../../client/signals.ts';
import { retry } from '../../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import type { Pod } from '../../../schemas/pod/kind.ts';
import { isKind, labelOf, pathOf } from '../../engine/objects.ts';
import { lastLines } from '../../engine/output-tail.ts';
import type { ContainerLog } from '../../engine/result.ts';
import type { StepWorld } from '../../engine/world.ts';

const MAX_LOGS = 100;
const MAX_LINES = 200;
const MAX_LOG_LENGTH = 16_384;
const MAX_READ_BYTES = 2 ** 20;
/** A node whose fault has just been healed needs a few seconds until it answers. */
const READ_MS = 10_000;
const RETRY_MS = 500;

/** One start of a container. */
interface Instance {
  readonly key: string;
  readonly identity: Pick<ContainerLog, 'pod' | 'container' | 'restartCount'>;
  readonly previous: boolean;
  readonly isEnding: boolean;
}

export type ObservedWorld = Pick<StepWorld, 'client' | 'clock' | 'objects'>;

export class PodLogs {
  readonly #world: ObservedWorld;
  readonly #signal: AbortSignal;
  /** The most recently read log is last. */
  readonly #logs = new Map<string, Promise<ContainerLog>>();
  readonly #earlierPods: ReadonlySet<string | undefined>;

  constructor(world: ObservedWorld, signal: AbortSignal) {
    this.#world = world;
    this.#signal = signal;
    this.#earlierPods = new Set(world.objects.list('Pod').map(({ metadata }) => metadata.uid));
    const unsubscribe = world.objects.onChange(({ object }) => {
      if (!isKind(object, 'Pod') || this.#isLeftOver(object)) return;
      for (const one of instancesOf(object)) if (one.isEnding && !this.#logs.has(one.key)) this.#update(one);
    });
    signal.addEventListener('abort', unsubscribe);
  }

  /** If there are too many logs, those of the pods with the `preferred` labels are kept. */
  async read(preferred: readonly string[]): Promise<ContainerLog[]> {
    const rank = (pod: Pod): number => Number(preferred.includes(labelOf(pod)));
    const pods = this.#world.objects.list('Pod').filter((pod) => !this.#isLeftOver(pod));
    const instances = pods.sort((left, right) => rank(left) - rank(right)).flatMap(instancesOf);
    for (const instance of instances.slice(-MAX_LOGS)) this.#update(instance);
    const logs = await Promise.all(this.#logs.values());
    return logs
      .filter(({ text, error }) => text || error)
      .sort(
        (a, b) =>
          a.pod.localeCompare(b.pod) ||
          a.container.localeCompare(b.container) ||
          a.restartCount - b.restartCount,
      );
  }

  /** The Secrets of an earlier run may be gone already, so the logs of its last pods could not be redacted. */
  #isLeftOver({ metadata }: Pod): boolean {
    return this.#earlierPods.has(metadata.uid) && metadata.deletionTimestamp !== undefined;
  }

  #update(instance: Instance): void {
    const { key, identity } = instance;
    const before = this.#logs.get(key);
    const log = this.#fetchInTime(instance).then(
      (text) => ({ ...identity, text }),
      async (error: Error) => ({ ...identity, text: (await before)?.text ?? '', error: error.message }),
    );
    this.#logs.delete(key);
    this.#logs.set(key, log);
    if (this.#logs.size > MAX_LOGS) this.#logs.delete(this.#logs.keys().next().value!);
  }

  async #fetchInTime(instance: Instance): Promise<string> {
    const { clock } = this.#world;
    const deadline = new AbortController();
    const timer = clock.after(READ_MS, () => deadline.abort());
    const signal = AbortSignal.any([this.#signal, deadline.signal]);
    const retryIf = (error: unknown): boolean => !hasCode(error, 'NOT_FOUND', 'BAD_REQUEST');
    try {
      return await retry({ clock, delayMs: RETRY_MS, retryIf }, signal, async () => {
        const text = await unlessAborted(this.#fetch(instance, signal), signal);
        if (text === undefined) throw new TroupeError('TIMEOUT', 'its node did not answer');
        return text;
      });
    } finally {
      timer.cancel();
    }
  }

  async #fetch({ identity: { pod, container }, previous }: Instance, signal: AbortSignal): Promise<string> {
    const options = { container, previous, tailLines: MAX_LINES, limitBytes: MAX_READ_BYTES, signal };
    const bytes = await buffer(this.#world.client.logs(pod, options));
    const text = bytes.toString();
    if (bytes.length < MAX_READ_BYTES) return lastLines(text, MAX_LOG_LENGTH);
    return lastLines(
      `${text.slice(0, text.lastIndexOf('\n') + 1)}(later lines are left out)`,
      MAX_LOG_LENGTH,
    );
  }
}

function instancesOf(pod: Pod): Instance[] {
  const { initContainerStatuses = [], containerStatuses = [] } = pod.status ?? {};
  return [...initContainerStatuses, ...containerStatuses].flatMap((status) => {
    const { name: container, state, lastState, restartCount: restarts = 0 } = status;
    const instance = (restartCount: number, previous: boolean): Instance => ({
      key: `${pod.metadata.uid} ${container} ${restartCount}`,
      identity: { pod: pathOf(pod), container, restartCount },
      previous,
      isEnding: previous || !state?.running || pod.metadata.deletionTimestamp !== undefined,
    });
    if (state?.waiting) return lastState?.terminated ? [instance(restarts, true)] : [];
    return [
      ...(lastState?.terminated && restarts > 0 ? [instance(restarts - 1, true)] : []),
      instance(restarts, false),
    ];
  });
}
