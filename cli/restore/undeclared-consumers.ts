// Finds the consumers that have no object in a backup, and that its restore leaves ahead of a claim's earlier volume.
import type { Backup } from '../../daemon/store/backup-file.ts';
import { withConnection } from '../../daemon/store/maintenance.ts';
import { volumeChanges } from '../../daemon/store/restored-volumes.ts';
import { savedObjects } from '../../daemon/store/saved-objects.ts';
import type { StreamName } from '../../daemon/store/saved-stream.ts';
import type { Snapshot } from '../../daemon/store/snapshot.ts';
import { RECREATE_ADVICE, undeclaredSince } from '../../messaging/consumer-positions.ts';
import { jetStreamOf } from '../../messaging/jetstream.ts';
import type { Clock } from '../../messaging/ports.ts';
import type { NatsStream } from '../../schemas/jetstream/kinds.ts';
import { LAST_MOMENT, parseMoment } from '../../schemas/jetstream/positions.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import { pathOf } from '../volumes/objects.ts';
import type { RestoreTarget } from './target.ts';

interface WholeRestore {
  readonly current: Snapshot;
  readonly backup: Backup;
  /** These streams get the consumers of the backup, which are older than its volumes. */
  readonly replaced: readonly StreamName[];
}

/** Resolves to one line for each such consumer, and for each stream whose consumers cannot be listed. */
export async function undeclaredAhead(
  { current, backup, replaced }: WholeRestore,
  target: RestoreTarget,
  clock: Clock,
): Promise<string[]> {
  const volumes = savedObjects<PersistentVolume>(current, 'persistentvolumes');
  const streams = [backup, current].flatMap((one) => savedObjects<NatsStream>(one, 'natsstreams'));
  const kept = [...new Map(streams.map((stream) => [pathOf(stream), stream])).values()].filter(
    ({ metadata, spec }) => !replaced.some(({ name }) => name === (spec?.name ?? metadata.name)),
  );
  // `troupe volume restore` fills a claim whose volume is deleted, and compares its consumers then.
  const pairs = volumeChanges(current, backup).claims.flatMap(({ claim, to, isDeleted }) => {
    const moment = volumes.find(({ metadata }) => metadata.name === to)?.metadata.annotations?.[LAST_MOMENT];
    const at = parseMoment(moment)?.at ?? Date.parse(claim.metadata.creationTimestamp!);
    return kept
      .filter(({ metadata }) => !isDeleted && metadata.namespace === claim.metadata.namespace)
      .map((stream) => ({ stream, at, volume: `the earlier volume of claim ${pathOf(claim)}` }));
  });
  if (pairs.length === 0) return [];
  const keys = new Set(backup.records.map(({ key }) => key));
  const isManaged = (key: string) => keys.has(key);
  const lines: string[] = [];
  await target.open((servers) =>
    withConnection({ cluster: backup.cluster, clock }, servers, async ({ store }) => {
      for (const { stream, at, volume } of pairs) {
        await undeclaredSince(jetStreamOf(store), stream, at, isManaged).then(
          (names) =>
            lines.push(
              ...names.map((name) => `Consumer ${name} may be ahead of ${volume}. ${RECREATE_ADVICE}.`),
            ),
          ({ message }: Error) =>
            lines.push(
              `Cannot compare the consumers of NatsStream ${pathOf(stream)} with ${volume}: ${message}`,
            ),
        );
      }
    }),
  );
  return lines;
}
