// Gives lost claims new volumes from their snapshots.
//
// The claims are never deleted, so no StatefulSet can create an empty one in their place. No pod is scheduled with a
// `Lost` claim, and the command finds such a claim again, so it can be interrupted after any step.
import { poll } from '../../messaging/retry.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import { RELEASED_FOR_RESTORE, RESTORE_FROM } from '../../schemas/volume/local-path.ts';
import type { Session } from '../session.ts';
import { importSnapshot, type LastSnapshot } from './last-snapshot.ts';
import { pathOf, scheduledPodsOf } from './lost-claims.ts';

const STEP = { delayMs: 200, withinMs: 60_000 };

export interface ClaimRestore {
  readonly claim: VolumeClaim;
  readonly snapshot: LastSnapshot;
}

/** Resolves when each claim waits for its new volume. Each step covers all claims, since a pod can use several. */
export async function restoreClaims(session: Session, restores: readonly ClaimRestore[]): Promise<void> {
  const client = await session.client();
  for (const { claim, snapshot } of restores)
    if (!snapshot.isKnown) await importSnapshot(client, claim, snapshot);
  for (const { claim } of restores) await releaseVolume(session, claim);
  for (const { claim } of restores) await deletePods(session, claim);
  for (const { claim, snapshot } of restores) {
    const metadata = { uid: claim.metadata.uid, annotations: { [RESTORE_FROM]: snapshot.name } };
    await client.patch('persistentvolumeclaims', pathOf(claim), { metadata });
    await waitFor(session, claim, 'has not begun its restore, which needs hosts of 0.7 or later', (now) => {
      return now.spec?.volumeName !== claim.spec?.volumeName;
    });
    session.print(`claim ${pathOf(claim)} is being restored from ${snapshot.name}`);
  }
}

/** The volume is retained, because it may have newer data than the snapshot if its node returns. */
async function releaseVolume(session: Session, claim: VolumeClaim): Promise<void> {
  const client = await session.client();
  const spec = { persistentVolumeReclaimPolicy: 'Retain', claimRef: { uid: RELEASED_FOR_RESTORE } };
  await client.patch('persistentvolumes', claim.spec!.volumeName!, { spec });
  await waitFor(session, claim, 'has not released its volume', ({ status }) => status?.phase === 'Lost');
}

async function deletePods(session: Session, claim: VolumeClaim): Promise<void> {
  const client = await session.client();
  for (const pod of await scheduledPodsOf(client, claim)) {
    const options = { gracePeriodSeconds: 0, preconditions: { uid: pod.metadata.uid } };
    await client.delete('pods', pathOf(pod), options).catch((error: unknown) => {
      if (!hasCode(error, 'NOT_FOUND', 'CONFLICT')) throw error;
    });
    session.print(`pod ${pathOf(pod)} deleted`);
  }
}

async function waitFor(
  session: Session,
  claim: VolumeClaim,
  failure: string,
  isDone: (now: VolumeClaim) => boolean,
) {
  const { clock, io } = session;
  const client = await session.client();
  const check = async () => isDone(await client.get('persistentvolumeclaims', pathOf(claim)));
  if (await poll({ clock, ...STEP }, io.signal, check)) return;
  if (io.signal.aborted) throw session.interrupted();
  throw new TroupeError('SETUP', `claim ${pathOf(claim)} ${failure}; run the command again to continue`);
}
