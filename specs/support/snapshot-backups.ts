// What the specs of scheduled snapshots share: a schedule, and the listing of a SnapshotWorld's repository.
import { listRepository } from '../../cli/volumes/repository-listing.ts';
import { resticParameters } from '../../schemas/volume/restic.ts';
import { PARAMETERS, type SnapshotWorld } from './snapshot-world.ts';

export const CLASSES = 'volumesnapshotclasses';
export const SCHEDULE = { 'troupe.dev/snapshot-schedule': '@every 1m', 'troupe.dev/snapshot-keep': '2' };

export function list({ clock, api }: SnapshotWorld) {
  const session: any = { clock, io: {}, client: async () => api };
  return clock.until(listRepository(session, resticParameters(PARAMETERS)));
}
export const ids = async (world: SnapshotWorld) => (await list(world)).snapshots.map(({ id }) => id);
