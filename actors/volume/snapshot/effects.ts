// Effects of the VolumeSnapshot actor: creates its content or binds the content that it names, and deletes the content
// on deletion. All are idempotent, and the machine makes the decisions.

import { keyOf } from '../../../messaging/identity.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { VolumeSnapshot } from '../../../schemas/volume/snapshot.ts';
import type { PerformEffect } from '../../machines/index.ts';
import { objectBucket, readPlainRecord } from '../../runtime/index.ts';
import { catchUp } from '../catch-up.ts';
import type { PendingReason } from '../claim/events.ts';
import type { ContentClaimAnswer } from '../snapshot-content/events.ts';
import { storageTableOf } from '../table.ts';
import type { SnapshotContext } from './machine.ts';
import { buildSnapshotContent, contentNameFor } from './object.ts';

const contentId = (name: string) => ({ plural: 'volumesnapshotcontents', namespace: '', name }) as const;

const bind: PerformEffect<VolumeSnapshot> = async (
  { content, plan }: NonNullable<SnapshotContext['contentToBind']>,
  scope,
) => {
  const refused = (message: string) => ({ type: 'snapshot.refused', message });
  try {
    if (plan) {
      const body = buildSnapshotContent(scope.object, plan);
      await scope.ask(contentId(content), { type: 'object.create', body });
    } else {
      const { namespace, name } = scope.self;
      const event = { type: 'content.claim', snapshot: { namespace, name, uid: scope.uid } };
      const answer = (await scope.ask(contentId(content), event)) as ContentClaimAnswer;
      if (!answer.granted) return refused(answer.reason);
    }
  } catch (error) {
    if (hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) return undefined;
    if (hasCode(error, 'INVALID', 'NOT_FOUND')) return refused(error.message);
    // The content's name is unique to this snapshot, so an earlier attempt created it.
    if (!hasCode(error, 'ALREADY_EXISTS')) throw error;
  }
  return { type: 'snapshot.bound', content };
};

/** Deletes the content, and returns `snapshot.free` once none remains to delete. */
const drop: PerformEffect<VolumeSnapshot> = async (_params, scope) => {
  await catchUp(scope);
  if (storageTableOf(scope.view).isSource(keyOf(scope.self))) return undefined;
  const { source } = scope.object.spec!;
  const id = contentId(source.volumeSnapshotContentName ?? contentNameFor(scope.object));
  const bucket = await objectBucket(scope);
  const content = (await readPlainRecord(bucket, id))?.record.object;
  const { volumeSnapshotRef, deletionPolicy } = content?.spec ?? {};
  if (volumeSnapshotRef?.uid !== scope.uid || deletionPolicy !== 'Delete') return { type: 'snapshot.free' };
  const { uid } = content!.metadata;
  await scope.ask(id, { type: 'object.delete', body: { preconditions: { uid } } });
  return undefined;
};

const report: PerformEffect<VolumeSnapshot> = async (
  { notes }: { notes: readonly PendingReason[] },
  scope,
) => {
  for (const one of notes) scope.recordEvent(one);
  return undefined;
};

export const snapshotEffects = { bind, drop, report };
