// Finds exits that containerd's CRI service has missed: it lists a container as running, and the task has stopped.
//
// A starting containerd 1.6 waits for each running task before it adds the container to its store, and drops an exit
// that comes in between. The container then counts as running for ever: a stop waits for that exit, and a removal is
// refused. Only a restart of containerd reads the task's state again.
import type { Clock } from '../../../messaging/ports.ts';
import { poll } from '../../../messaging/retry.ts';
import { connectCalls } from '../cri/cri.ts';
import { DEADLINE_MS } from '../cri/cri-call.ts';
import type { Wire } from '../cri/cri-shapes.ts';

/** The time for containerd to handle an exit, after its start and before the node stops. */
const SETTLE_MS = 10_000;
/** Later, a restart would end every pull and command, and a busy containerd can take this long to delete a task. */
const BUSY_SETTLE_MS = 60_000;
const POLL_MS = 500;
const CHECK_MS = 30_000;

export interface MissedExitOptions {
  readonly socket: string;
  readonly clock: Clock;
  readonly signal?: AbortSignal;
  /** Default: `SETTLE_MS`. */
  readonly settleMs?: number;
  /** Limits the search to the pods with these labels. */
  readonly labels?: Readonly<Record<string, string>>;
}

/**
 * Describes each container and sandbox whose exit is still not handled after `settleMs`. Resolves at once if there is
 * none, or if the runtime does not answer or is not containerd.
 */
export async function missedExits(options: MissedExitOptions): Promise<string[]> {
  const { clock, signal, settleMs = SETTLE_MS, labels: labelSelector = {} } = options;
  const { cri, tasks, close } = connectCalls(options);
  const read = { deadlineMs: DEADLINE_MS.read, signal };
  const listRunning = async () => {
    const [{ containers }, { items }] = await Promise.all([
      cri('ListContainers', { filter: { state: { state: 'CONTAINER_RUNNING' }, labelSelector } }, read),
      cri('ListPodSandbox', { filter: { state: { state: 'SANDBOX_READY' }, labelSelector } }, read),
    ]);
    return new Map<string, string>([
      ...containers.map(({ id, metadata }: Wire) => [
        id,
        `container "${metadata.name}" (${id.slice(0, 12)})`,
      ]),
      ...items.map(({ id, metadata }: Wire) => [
        id,
        `the sandbox of pod ${metadata.namespace}/${metadata.name}`,
      ]),
    ]);
  };
  try {
    const all: Wire[] = (await tasks('List', {}, read)).tasks;
    const stopped = all.filter(({ status }) => status === 'STOPPED');
    if (stopped.length === 0) return [];
    let missed: string[] = [];
    await poll({ clock, delayMs: POLL_MS, withinMs: settleMs }, signal, async () => {
      const running = await listRunning();
      missed = stopped.flatMap(({ id }) => running.get(id) ?? []);
      return missed.length === 0;
    });
    return signal?.aborted ? [] : missed;
  } catch {
    return [];
  } finally {
    close();
  }
}

/** Checks at once and then periodically, until `signal` is aborted. `onMissed` gets a sentence for the log. */
export async function watchMissedExits(
  options: MissedExitOptions & { readonly signal: AbortSignal; readonly isJustLaunched?: boolean },
  onMissed: (problem: string) => void,
  find = missedExits,
): Promise<void> {
  const { clock, signal } = options;
  const firstMs = options.isJustLaunched ? SETTLE_MS : BUSY_SETTLE_MS;
  for (let settleMs = firstMs; !signal.aborted; settleMs = BUSY_SETTLE_MS) {
    const missed = await find({ settleMs, ...options });
    if (missed.length > 0) onMissed(describeMissedExits(missed));
    await clock.sleep(CHECK_MS, signal);
  }
}

export function describeMissedExits([first, ...others]: readonly string[]): string {
  return `has missed the exit of ${first}${others.length > 0 ? ` and of ${others.length} more` : ''}`;
}
