// Kubernetes Events for a snapshot's progress, with the messages of Kubernetes' snapshot controller. Pure.
import type { KubeObject } from '../../../schemas/object.ts';
import type { PendingReason } from '../claim/events.ts';
import type { ObservedContent } from './events.ts';

const nameOf = ({ metadata }: KubeObject) => `${metadata.namespace}/${metadata.name}`;

export function creatingSnapshotEvents(snapshot: KubeObject): PendingReason[] {
  const message = `Waiting for a snapshot ${nameOf(snapshot)} to be created by the CSI driver.`;
  return [{ type: 'Normal', reason: 'CreatingSnapshot', message }];
}

/** Returns the Events for a change of the content's status. */
export function statusChangeEvents(
  snapshot: KubeObject,
  before: ObservedContent | undefined,
  now: ObservedContent,
): PendingReason[] {
  const name = nameOf(snapshot);
  const events: PendingReason[] = [];
  const add = (type: PendingReason['type'], reason: string, message: string) =>
    events.push({ type, reason, message });
  if (now.creationTime && !before?.creationTime) {
    add('Normal', 'SnapshotCreated', `Snapshot ${name} was successfully created by the CSI driver.`);
  }
  if (now.pausedMs && !before?.pausedMs) {
    add('Normal', 'PodsPaused', `The pods that write to the volume were paused for ${now.pausedMs} ms.`);
  }
  if (now.readyToUse && !before?.readyToUse) {
    add('Normal', 'SnapshotReady', `Snapshot ${name} is ready to use.`);
  }
  // The error of a ready snapshot is that of its repository, whose class has the Event.
  if (now.error && !now.readyToUse && now.error.message !== before?.error?.message) {
    add('Warning', 'SnapshotCreationFailed', now.error.message);
  }
  return events;
}
