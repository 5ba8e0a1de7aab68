// Checks a Deployment's pods at every revision: the total never exceeds the maximum, and the ready pods never drop
// below the minimum. The spec sets the current bounds.
import { type ActorRecord, decodeRecord } from '../../actors/kernel/store/record.ts';
import type { Entry } from '../../messaging/ports.ts';
import { conditionOf } from './heartbeat-world.ts';

export class RolloutChecks {
  /** The first violation. */
  violation: string | undefined;
  most = Number.POSITIVE_INFINITY;
  least = 0;
  /** The highest total and the lowest ready count since the bounds were set. */
  observed = { most: 0, least: Number.POSITIVE_INFINITY };
  private readonly pods = new Map<string, ActorRecord['object']>();

  expect(bounds: { most: number; least: number }): void {
    Object.assign(this, bounds);
    this.observed = { most: 0, least: Number.POSITIVE_INFINITY };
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
    this.observed.most = Math.max(this.observed.most, active.length);
    this.observed.least = Math.min(this.observed.least, ready.length);
    if (active.length > this.most) this.violation ??= `${active.length} pods > ${this.most} at ${revision}`;
    if (ready.length < this.least) this.violation ??= `${ready.length} ready < ${this.least} at ${revision}`;
  }
}
