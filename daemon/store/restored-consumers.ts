// A restore can give a claim an earlier volume. The consumers of its namespace then go back to that volume's last
// moment, as they do in `troupe volume restore`. Pure.
import { encodeRecord } from '../../actors/runtime/index.ts';
import type { NatsConsumer } from '../../schemas/jetstream/kinds.ts';
import {
  firstPosition,
  LAST_MOMENT,
  parseMoment,
  positionKey,
  REWIND_TO,
  START,
} from '../../schemas/jetstream/positions.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import type { Backup } from './backup-file.ts';
import { recordOf } from './publications.ts';
import type { VolumeChanges } from './restored-volumes.ts';
import { savedObjects } from './saved-objects.ts';
import type { Snapshot } from './snapshot.ts';

export interface AffectedConsumer {
  readonly consumer: NatsConsumer;
  readonly claim: VolumeClaim;
  /** `START` if neither the volume nor the consumer's spec has one, and undefined if it cannot go back. */
  readonly position: number | typeof START | undefined;
}

export function affectedConsumers(
  current: Snapshot,
  backup: Snapshot,
  { claims }: VolumeChanges,
): AffectedConsumer[] {
  const volumes = savedObjects<PersistentVolume>(current, 'persistentvolumes');
  const consumers = savedObjects<NatsConsumer>(backup, 'natsconsumers');
  // `troupe volume restore` fills a claim whose volume is deleted, and compares its consumers then.
  return claims
    .filter(({ isDeleted }) => !isDeleted)
    .flatMap(({ claim, to }) => {
      const volume = volumes.find(({ metadata }) => metadata.name === to);
      const { positions } = parseMoment(volume?.metadata.annotations?.[LAST_MOMENT]) ?? {};
      return consumers
        .filter(({ metadata }) => metadata.namespace === claim.metadata.namespace)
        .map(
          (consumer): AffectedConsumer => ({
            consumer,
            claim,
            position: positions?.[positionKey(consumer)] ?? firstPosition(consumer) ?? START,
          }),
        );
    });
}

/** The hosts set the consumers back when they start. */
export function withRewinds(backup: Backup, affected: readonly AffectedConsumer[]): Backup {
  const records = backup.records.map((stored) => {
    const record = stored.key.startsWith('natsconsumers.') ? recordOf(stored) : undefined;
    if (!record) return stored;
    const { metadata } = record.object;
    const positions = affected
      .filter(({ consumer, position }) => consumer.metadata.uid === metadata.uid && position !== undefined)
      .map(({ position }) => position);
    if (positions.length === 0) return stored;
    const earliest = positions.includes(START) ? START : Math.min(...positions.map(Number));
    const annotations = { ...metadata.annotations, [REWIND_TO]: String(earliest) };
    const object = { ...record.object, metadata: { ...metadata, annotations } };
    return { ...stored, value: encodeRecord({ ...record, object }) };
  });
  return { ...backup, records };
}
