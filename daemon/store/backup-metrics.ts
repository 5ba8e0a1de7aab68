// The gauges of this computer's scheduled backups. Its host serves them from the schedule's files, so they also show a
// supervisor that is gone.
import { checkAnswers } from '../../drivers/files/real-shares.ts';
import type { Clock } from '../../messaging/ports.ts';
import { type Family, family, type Sample } from '../../messaging/telemetry/metrics.ts';
import type { ClusterPlan, StateDirectory } from '../state/state-directory.ts';
import { waitAtMost } from '../waits.ts';
import { backupSeries, latestBackup } from './backup-schedule.ts';
import { readUploadStatus } from './repository/scheduled-uploads.ts';

/** How long a scrape waits for the directory, before it gets the previous times. */
const WAIT_MS = 2_000;

type Location = 'directory' | 'repository';

/** Returns the function that collects the gauges. A first backup counts as due at `startedAt`. */
export function backupMetrics(
  paths: StateDirectory,
  plan: ClusterPlan,
  clock: Clock,
  startedAt: number,
): () => Promise<Family[]> {
  const series = backupSeries(paths, plan);
  if (!series) return async () => [];
  const locations: Location[] = series.repositoryConfig ? ['directory', 'repository'] : ['directory'];
  let takenAt: Partial<Record<Location, number>> = {};
  let reading: Promise<void> | undefined;
  const read = async () => {
    await checkAnswers(series.directory);
    const latest = await latestBackup(series, clock.now());
    const { uploaded } = await readUploadStatus(series);
    takenAt = { directory: latest?.takenAt, repository: uploaded?.takenAt };
  };
  return async () => {
    reading ??= read().finally(() => {
      reading = undefined;
    });
    await waitAtMost(clock, WAIT_MS, reading);
    const since = (location: Location, ms: number): Sample => ({
      labels: { location },
      value: Math.max(0, Math.floor((clock.now() - ms) / 1_000)),
    });
    const ages: Sample[] = [];
    const delays: Sample[] = [];
    for (const location of locations) {
      const at = takenAt[location];
      if (at !== undefined) ages.push(since(location, at));
      delays.push(since(location, at === undefined ? startedAt : at + series.intervalMs));
    }
    return [
      family('gauge', 'backup_age_seconds', 'The age of the latest scheduled backup.', ages),
      family('gauge', 'backup_overdue_seconds', 'How long a scheduled backup has been due.', delays),
    ];
  };
}
