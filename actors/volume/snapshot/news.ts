// Kubernetes Events for a snapshot's progress, with the messages of Kubernetes' snapshot controller. Pure.
import type { KubeObject } from '../../../schemas/object.ts';
import type { Waits } from '../claim/events.ts';
import type { Seen } from './events.ts';

const nameOf = ({ metadata }: KubeObject) => `${metadata.namespace}/${metadata.name}`;

export function begun(snapshot: KubeObject): Waits[] {
  const message = `Waiting for a snapshot ${nameOf(snapshot)} to be created by the CSI driver.`;
  return [{ type: 'Normal', reason: 'CreatingSnapshot', message }];
}

/** Returns the Events for a change of the content's status. */
export function newsOf(snapshot: KubeObject, before: Seen | undefined, now: Seen): Waits[] {
  const name = nameOf(snapshot);
  const news: Waits[] = [];
  const tell = (type: Waits['type'], reason: string, message: string) => news.push({ type, reason, message });
  if (now.creationTime && !before?.creationTime) {
    tell('Normal', 'SnapshotCreated', `Snapshot ${name} was successfully created by the CSI driver.`);
  }
  if (now.readyToUse && !before?.readyToUse) {
    tell('Normal', 'SnapshotReady', `Snapshot ${name} is ready to use.`);
  }
  if (now.error && now.error.message !== before?.error?.message) {
    tell('Warning', 'SnapshotCreationFailed', now.error.message);
  }
  return news;
}
