// Finds the claims whose local-path volume is lost: its node is not ready, is deleted, or does not have the data.
import type { Client } from '../../client/index.ts';
import { inParallel } from '../../messaging/parallel.ts';
import { hasCode } from '../../schemas/errors.ts';
import type { Node } from '../../schemas/node.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { claimNameOf } from '../../schemas/pod/volume-claims.ts';
import type { MeasureAnswer } from '../../schemas/protocols/volume.ts';
import type { VolumeClaim } from '../../schemas/volume/claim.ts';
import { homeOf, RELEASED_FOR_RESTORE } from '../../schemas/volume/local-path.ts';
import type { PersistentVolume } from '../../schemas/volume/persistent-volume.ts';
import type { Session } from '../session.ts';
import { pathOf } from './objects.ts';

export const CLAIMS_AT_ONCE = 4;

/** The `loss` of a claim on a ready node whose restore was interrupted. */
export const INTERRUPTED = 'has released it';

export interface LostClaim {
  readonly claim: VolumeClaim;
  readonly volume: PersistentVolume;
  readonly node: string;
  /** Continues a sentence about the node, such as `is not ready`. */
  readonly loss: string;
}

/** Looks in all namespaces unless the command names one, and on all nodes unless `onlyNode` does. */
export async function findLostClaims(session: Session, onlyNode: string | undefined): Promise<LostClaim[]> {
  const client = await session.client();
  const { namespace } = session.globals;
  const claims = (await client.list('persistentvolumeclaims', { namespace })).items as VolumeClaim[];
  const nodes = (await client.list('nodes')).items as Node[];
  const { items } = await client.list('persistentvolumes');
  const volumes = new Map((items as PersistentVolume[]).map((volume) => [volume.metadata.name, volume]));
  const lost = new Map<VolumeClaim, LostClaim>();
  await inParallel(claims, CLAIMS_AT_ONCE, async (claim) => {
    const { uid, deletionTimestamp, ownerReferences } = claim.metadata;
    if (deletionTimestamp || ownerReferences?.some(({ kind }) => kind === 'Pod')) return;
    const volume = volumes.get(claim.spec?.volumeName ?? '');
    const home = volume && homeOf(volume, nodes);
    if (!home || (onlyNode !== undefined && home.name !== onlyNode)) return;
    const holder = volume.spec?.claimRef?.uid;
    const isInterrupted = holder === RELEASED_FOR_RESTORE && claim.status?.phase === 'Lost';
    if (holder !== uid && !isInterrupted) return;
    const loss = home.loss ?? (isInterrupted ? INTERRUPTED : await missingData(session, claim, home.name));
    if (loss) lost.set(claim, { claim, volume, node: home.name, loss });
  });
  return claims.flatMap((claim) => lost.get(claim) ?? []);
}

/** Asks about the claim's current volume, unless `volume` names a retained one. */
export async function missingData(
  session: Session,
  claim: VolumeClaim,
  node: string,
  volume?: string,
): Promise<string | undefined> {
  const { raw } = await session.client();
  const { namespace = '', name } = claim.metadata;
  try {
    const id = { plural: 'persistentvolumeclaims', namespace, name };
    const { value } = await raw.ask('measure', id, volume ? { options: { volume } } : {});
    return (value as MeasureAnswer).isMissing ? 'does not have the data' : undefined;
  } catch (error) {
    if (!hasCode(error, 'UNAVAILABLE', 'TIMEOUT')) throw error;
    const advice = 'if it is lost, wait until it is NotReady or delete the Node, and run the command again';
    session.warn(`Warning: node ${node} of claim ${pathOf(claim)} is Ready but does not answer: ${advice}`);
    return undefined;
  }
}

/** The pods that would keep the claim on its old node. */
export async function scheduledPodsOf(client: Client, { metadata }: VolumeClaim): Promise<Pod[]> {
  const pods = (await client.list('pods', { namespace: metadata.namespace })).items as Pod[];
  return pods.filter(
    (pod) =>
      pod.spec?.nodeName && pod.spec.volumes?.some((volume) => claimNameOf(pod, volume) === metadata.name),
  );
}
