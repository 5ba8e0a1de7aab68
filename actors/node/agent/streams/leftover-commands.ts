// Ends the commands that the previous agent left in adopted containers. Their streams and deadlines ended with it.
import { inParallel } from '../../../../messaging/parallel.ts';
import type { PodWorkers } from '../pod/pod-workers.ts';
import { retryTimeouts } from '../runtime/retry-timeouts.ts';
import type { NodeScope } from '../scope.ts';

/** More than one, so that a container whose shim does not answer holds up no other. */
const CONCURRENT_CONTAINERS = 8;

export class LeftoverCommands {
  private readonly node: NodeScope;
  /** By container ID. The value is undefined until the work on that container starts. */
  private readonly pending = new Map<string, Promise<void> | undefined>();

  constructor(node: NodeScope, podWorkers: PodWorkers) {
    this.node = node;
    for (const worker of podWorkers.workers()) {
      const { containers, initContainers = [], ephemeralContainers = [] } = worker.pod.spec!;
      for (const { name } of [...containers, ...initContainers, ...ephemeralContainers]) {
        const id = worker.runningContainerId(name);
        if (id !== undefined) this.pending.set(id, undefined);
      }
    }
  }

  async endAll(): Promise<void> {
    await inParallel([...this.pending.keys()], CONCURRENT_CONTAINERS, (id) => this.endIn(id));
  }

  /** A new command must wait for this, or it would be ended too. Never rejects. */
  endIn(id: string): Promise<void> | undefined {
    const { pending, node } = this;
    if (!pending.has(id) || pending.get(id)) return pending.get(id);
    const end = () => node.runtime.call(async (runtime) => runtime.endCommands?.(id));
    const ended = retryTimeouts(node, `end the commands in container ${id}`, end)
      .catch((error: unknown) => {
        if (node.signal.aborted) return;
        const fields = { container: id, error: String(error) };
        node.trace.log('warn', 'failed to end the commands of the previous agent', fields);
      })
      .finally(() => pending.delete(id));
    pending.set(id, ended);
    return ended;
  }
}
