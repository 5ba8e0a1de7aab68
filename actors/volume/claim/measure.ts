// The verb `measure` of claims: how much the volume holds now, asked of a node that has it. For people who look;
// nothing of it is stored.
import { keyOf } from '../../../messaging/identity.ts';
import type { MeasureAnswer } from '../../../schemas/protocols/volume.ts';
import type { VolumeClaim } from '../../../schemas/volume/claim.ts';
import { epochOf } from '../../kernel/api/node-rules.ts';
import { notFound } from '../../kernel/api/verbs.ts';
import type { OwnVerb } from '../../kernel/registry/definition.ts';
import { storageTableOf } from '../table.ts';

/** Whoever looks waits for it. */
const WITHIN_MS = 5_000;

/** Without `usedBytes` when no pod has the volume, or nobody can say. */
export const measureClaim: OwnVerb = async (id, _body, { view, router }): Promise<MeasureAnswer> => {
  await view.freshness.confirm();
  const claim: VolumeClaim | undefined = view.get(keyOf(id))?.record.object;
  if (!claim) throw notFound(id);
  const { volumeName: name = '' } = claim.spec!;
  const [attachment] = Object.values(storageTableOf(view).volume(name)?.attachments ?? {});
  if (!attachment) return {};
  const { node } = attachment;
  const sender = { from: 'api', withinMs: WITHIN_MS, epoch: epochOf(view, node) };
  return (await router.askNode(node, 'measure', { name }, sender)) as MeasureAnswer;
};
