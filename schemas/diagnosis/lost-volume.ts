// Explains a claim whose local volume is lost with its node, and names the command that restores it. Pure.
import type { Event } from '../event.ts';
import type { Node } from '../node.ts';
import type { Pod } from '../pod/kind.ts';
import type { VolumeClaim } from '../volume/claim.ts';
import {
  homeOf,
  hostnameOfNode,
  hostnameOfVolume,
  isLocalPathVolume,
  RELEASED_FOR_RESTORE,
} from '../volume/local-path.ts';
import type { PersistentVolume } from '../volume/persistent-volume.ts';
import {
  type ClusterObjects,
  conditionOf,
  eventsNear,
  type Finding,
  failure,
  indexedBy,
  lookUp,
  neighbors,
  newestOf,
} from './cause.ts';

const withHostname = indexedBy<Node>((node) => [hostnameOfNode(node)]);
const withUid = indexedBy<Pod>(({ metadata }) => [metadata.uid]);

export function lostVolume(claim: VolumeClaim, objects: ClusterObjects): Finding | undefined {
  const { volumeName } = claim.spec ?? {};
  if (!volumeName || claim.metadata.ownerReferences?.some(({ kind }) => kind === 'Pod')) return undefined;
  const volume: PersistentVolume | undefined = lookUp('PersistentVolume', '', volumeName, objects).object;
  if (!volume || !isLocalPathVolume(volume)) return undefined;
  const nodes: readonly Node[] | undefined = objects.list('Node', '');
  const home = nodes && homeOf(volume, withHostname(nodes, hostnameOfVolume(volume)));
  if (!home) return undefined;
  const command = `"troupe volume restore --node ${home.name}"`;
  if (volume.spec?.claimRef?.uid === RELEASED_FOR_RESTORE)
    return failure('VolumeLost', `its restore was interrupted: run ${command} again`);
  const loss = home.loss ?? (isPathMissing(claim, volume, objects) ? 'no longer has its data' : undefined);
  if (!loss) return undefined;
  const advice = `If that is permanent, ${command} restores the claim from its last snapshot`;
  const problem = failure('VolumeLost', `its volume is on node ${home.name}, which ${loss}. ${advice}`);
  return { ...problem, suspects: home.loss && home.node ? [home.node] : [] };
}

const withMissingPath = indexedBy<Event>(
  ({ message = '' }) => /path "([^"]*)" does not exist/.exec(message)?.slice(1) ?? [],
);

/** A new computer with the old one's node name is ready, but cannot mount the volume. */
function isPathMissing(claim: VolumeClaim, { spec }: PersistentVolume, objects: ClusterObjects): boolean {
  const event = newestOf(withMissingPath(eventsNear(claim, objects), spec?.local?.path));
  const pods = event ? withUid(neighbors<Pod>(claim, 'Pod', objects), event.involvedObject?.uid) : [];
  return pods.some((pod) => !conditionOf(pod, 'Ready'));
}
