// The `measure` verb of claims: asks a node where the volume is attached for its current usage. The result is for
// display and is not stored. The node of a local-path volume also reports if it no longer has the data.
import { keyOf } from '../../../messaging/identity.ts';
import type { MeasureAnswer } from '../../../schemas/protocols/volume.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { isLocalPathVolume, LOCAL_PATH } from '../../../schemas/volume/local-path.ts';
import { nodeEpoch } from '../../access/node-authorizer/node-epoch.ts';
import type { KindVerb, VerbHost } from '../../resources/index.ts';
import { type StorageTable, storageTableOf } from '../table.ts';

/** Timeout for the node's reply. It is short, since a user is waiting. */
const MEASURE_TIMEOUT_MS = 5_000;

/** The reply has no `usedBytes` when the volume is not attached, or its usage is unknown. */
export const measureClaim: KindVerb = async (id, _body, host, { options }): Promise<MeasureAnswer> => {
  const { view } = host;
  await view.freshness.confirm();
  const claim: VolumeClaim | undefined = view.get(keyOf(id))?.record.object;
  if (!claim) throw notFound(id);
  const volume = options?.volume;
  if (typeof volume !== 'string') return measureVolume(claim.spec!.volumeName ?? '', host);
  // Access to a claim covers only the volumes that name it.
  const owned = storageTableOf(view).volumesOfClaim(keyOf(id));
  if (!owned.some(({ metadata }) => metadata.name === volume))
    throw notFound({ plural: 'persistentvolumes', name: volume });
  return measureVolume(volume, host);
};

async function measureVolume(name: string, { view, router }: VerbHost): Promise<MeasureAnswer> {
  const table = storageTableOf(view);
  const [attachment] = Object.values(table.volume(name)?.attachments ?? {});
  const home = homeNode(name, table);
  const node = attachment?.node ?? home;
  if (node === undefined) return {};
  const sender = { from: 'api', withinMs: MEASURE_TIMEOUT_MS, epoch: nodeEpoch(view, node) };
  const body = { name, ...(node === home && { localPath: table.volume(name)?.object.spec?.local?.path }) };
  const answer = router.askNode(node, 'measure', body, sender) as Promise<MeasureAnswer>;
  // A volume that is not attached has no usage, whether or not its node answers.
  return attachment ? answer : answer.catch(() => ({}));
}

function homeNode(name: string, table: StorageTable): string | undefined {
  const volume = table.volume(name)?.object;
  if (!volume || !isLocalPathVolume(volume)) return undefined;
  return table.selectProvisioner(LOCAL_PATH, '', volume.spec?.nodeAffinity?.required);
}
