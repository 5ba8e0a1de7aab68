// Builds the status of a VolumeSnapshotContent, and its reply to a bind request. Pure.

import type { MachineRecord, State } from '../../machines/index.ts';
import type { StampedEvent, Unstamped } from '../../resources/index.ts';
import type { ContentClaimAnswer, ContentEvent } from './events.ts';
import { type ContentContext, contentBindRefusal, contentSpecOf } from './machine.ts';

const NANOS_PER_MS = 1e6;

export function contentStatus({ context }: State<ContentContext>): Record<string, unknown> {
  const { driverStatus, error } = context;
  const { handle, isReady = false, sizeBytes, takenAt } = driverStatus ?? {};
  return {
    readyToUse: isReady,
    ...(handle !== undefined && { snapshotHandle: handle }),
    ...(sizeBytes !== undefined && { restoreSize: sizeBytes }),
    ...(takenAt !== undefined && { creationTime: takenAt * NANOS_PER_MS }),
    ...(error && { error }),
  };
}

/** `after` is the context after the event was processed. */
export function contentReply(
  event: Unstamped<StampedEvent<ContentEvent>>,
  { object }: MachineRecord<ContentContext>,
  after: ContentContext,
) {
  if (event.type !== 'content.claim') return undefined;
  const { uid } = contentSpecOf(after.object).volumeSnapshotRef;
  if (uid === event.snapshot.uid) return { granted: true } satisfies ContentClaimAnswer;
  const reason = contentBindRefusal(object, event) ?? 'VolumeSnapshotContent is missing';
  return { granted: false, reason } satisfies ContentClaimAnswer;
}
