// The age of the last good snapshot of each claim that a host owns, and how late its next one is.
import { idOfKey } from '../../../messaging/identity.ts';
import type { Family, Sample } from '../../../messaging/telemetry/metrics.ts';
import type { Host } from '../../resources/index.ts';
import { storageTableOf } from '../table.ts';
import { activeSchedule, createdAt, dueAfter, snapshotsOf } from './snapshot-schedule.ts';

export function snapshotFamilies(host: Host): Family[] {
  const secondsSince = (ms: number) => Math.max(0, Math.floor((host.world.clock.now() - ms) / 1_000));
  const ages: Sample[] = [];
  const delays: Sample[] = [];
  for (const { key } of host.view.all('persistentvolumeclaims')) {
    const id = idOfKey(key);
    const table = storageTableOf(host.view);
    const claim = table.claim(key);
    if (!claim || !host.hasLease(id)) continue;
    const labels = { namespace: id.namespace, persistentvolumeclaim: id.name };
    // An older snapshot is of an earlier claim with the same name.
    const last = snapshotsOf(claim, table).find(
      ({ status }) => status?.readyToUse && Date.parse(status.creationTime ?? '') >= createdAt(claim.object),
    );
    if (last) ages.push({ labels, value: secondsSince(Date.parse(last.status!.creationTime!)) });
    const schedule = activeSchedule(claim);
    if (schedule) delays.push({ labels, value: secondsSince(dueAfter(last, claim.object, schedule)) });
  }
  const gauge = (name: string, help: string, values: Sample[]): Family[] =>
    values.length > 0 ? [{ name, type: 'gauge', help, values }] : [];
  return [
    ...gauge('troupe_volume_snapshot_age_seconds', "The age of the claim's newest ready snapshot.", ages),
    ...gauge('troupe_volume_snapshot_overdue_seconds', 'How long a scheduled snapshot has been due.', delays),
  ];
}
