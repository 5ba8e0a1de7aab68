// The `measure` verb of claims: asks a node where the volume is attached for its current usage. The result is for
// display and is not stored.
import { keyOf } from '../../../messaging/identity.ts';
import type { MeasureAnswer } from '../../../schemas/protocols/volume.ts';
import { notFound } from '../../../schemas/qualified-resource.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { nodeEpoch } from '../../access/node-authorizer/node-epoch.ts';
import type { KindVerb } from '../../resources/index.ts';
import { storageTableOf } from '../table.ts';

/** Timeout for the node's reply. It is short, since a user is waiting. */
const MEASURE_TIMEOUT_MS = 5_000;

/** The reply has no `usedBytes` when the volume is not attached, or its usage is unknown. */
export const measureClaim: KindVerb = async (id, _body, { view, router }): Promise<MeasureAnswer> => {
  await view.freshness.confirm();
  const claim: VolumeClaim | undefined = view.get(keyOf(id))?.record.object;
  if (!claim) throw notFound(id);
  const { volumeName: name = '' } = claim.spec!;
  const [attachment] = Object.values(storageTableOf(view).volume(name)?.attachments ?? {});
  if (!attachment) return {};
  const { node } = attachment;
  const sender = { from: 'api', withinMs: MEASURE_TIMEOUT_MS, epoch: nodeEpoch(view, node) };
  return (await router.askNode(node, 'measure', { name }, sender)) as MeasureAnswer;
};
