// Checks a Deployment's pods at every revision: the total never exceeds the maximum, and the ready pods never drop
// below the minimum. The spec sets the current bounds.
import { type ActorRecord, decodeRecord } from '../../actors/runtime/index.ts';
import type { Entry } from '../../messaging/ports.ts';
import { conditionOf } from './heartbeat-world.ts';

export class RolloutChecks {
  /** The first violation. */
  violation: string | undefined;
  maxActive = Number.POSITIVE_INFINITY;
  minReady = 0;
  /** The highest total and the lowest ready count since the bounds were set. */
  observed = { maxActive: 0, minReady: Number.POSITIVE_INFINITY };
  private readonly pods = new Map<string, ActorRecord['object']>();

  expect(bounds: { maxActive: number; minReady: number }): void {
    Object.assign(this, bounds);
    this.observed = { maxActive: 0, minReady: Number.POSITIVE_INFINITY };
  }

  /** Receives every entry of the objects bucket, in order. */
  onCommit({ key, value, operation, revision }: Entry): void {
    if (!key.startsWith('pods.')) return;
    if (operation === 'delete') this.pods.delete(key);
    else this.pods.set(key, decodeRecord(value, key).object);
    const active = [...this.pods.values()].filter(
      ({ metadata, status }) =>
        metadata.deletionTimestamp === undefined && !['Failed', 'Succeeded'].includes(String(status?.phase)),
    );
    const ready = active.filter((pod) => conditionOf(pod, 'Ready')?.status === 'True');
    this.observed.maxActive = Math.max(this.observed.maxActive, active.length);
    this.observed.minReady = Math.min(this.observed.minReady, ready.length);
    if (active.length > this.maxActive)
      this.violation ??= `${active.length} pods > ${this.maxActive} at ${revision}`;
    if (ready.length < this.minReady)
      this.violation ??= `${ready.length} ready < ${this.minReady} at ${revision}`;
  }
}
