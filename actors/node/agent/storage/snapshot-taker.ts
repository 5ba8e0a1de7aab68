// Takes a snapshot through the storage driver, and pauses the pods that write to the volume when the driver asks.
import type { SnapshotAnswer, TakeSnapshot } from '../../../../schemas/protocols/snapshot.ts';
import { pauseNothing } from '../../ports/snapshot-rules.ts';
import type { PausePods } from '../../ports/storage.ts';
import { VolumeProblem } from '../../ports/volumes.ts';
import { cgroupOf } from '../pod/sandbox.ts';
import type { NodeScope } from '../scope.ts';

/** A failed snapshot is retried within seconds, which must not pause its pods again and again. */
const PAUSE_AGAIN_AFTER_MS = 600_000;

export class SnapshotTaker {
  private readonly node: NodeScope;
  /** By name: the errors of the snapshots that recently failed after they had paused pods. */
  private readonly failures = new Map<string, { readonly error: unknown; readonly until: number }>();

  constructor(node: NodeScope) {
    this.node = node;
  }

  async take(request: TakeSnapshot): Promise<SnapshotAnswer> {
    const { storage, clock } = this.node;
    const { name, source } = request;
    if (!('volumeHandle' in source)) return storage.driver.snapshot(request);
    for (const [one, { until }] of this.failures) if (until <= clock.monotonic()) this.failures.delete(one);
    if (this.failures.has(name)) throw this.failures.get(name)!.error;
    let hasPaused = false;
    const pausePods: PausePods = (maxMs, work) =>
      storage.withWriters(source.volumeHandle, (pods) => {
        hasPaused = pods.length > 0;
        return hasPaused
          ? storage.pauses.during(pods, this.pause(pods, maxMs, work))
          : pauseNothing(maxMs, work);
      });
    try {
      return await storage.driver.snapshot(request, pausePods);
    } catch (error) {
      if (hasPaused) this.failures.set(name, { error, until: clock.monotonic() + PAUSE_AGAIN_AFTER_MS });
      throw error;
    }
  }

  private async pause(pods: readonly string[], ...[maxMs, work]: Parameters<PausePods>): Promise<number> {
    const { cgroups, clock } = this.node;
    if (!cgroups.whileFrozen) return pauseNothing(maxMs, work);
    const startedAt = clock.monotonic();
    const groups = pods.map((uid) => cgroupOf(this.node, uid));
    if (await cgroups.whileFrozen(groups, maxMs, work)) return Math.round(clock.monotonic() - startedAt);
    throw new VolumeProblem(
      `the changed files were not copied within a pause of ${maxMs / 1_000} s, and the pods continue: ` +
        'raise maxPause in the VolumeSnapshotClass',
    );
  }
}
