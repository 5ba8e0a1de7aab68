// Keeps the node's CSINode equal to its registered CSI drivers. Sidecars read the node's IDs and topology keys there.
import { hasCode } from '../../../../schemas/errors.ts';
import { sameJson } from '../../../../schemas/json.ts';
import type { Node } from '../../../../schemas/node.ts';
import { type CsiNode, type CsiNodeDriver, isSameRegistration } from '../../../../schemas/volume/csi-node.ts';
import { STORAGE_API } from '../../../../schemas/volume/storage-class.ts';
import type { AgentClient } from '../api/agent-client.ts';

export async function reconcileCsiNode(
  client: Pick<AgentClient, 'callApi'>,
  name: string,
  drivers: readonly CsiNodeDriver[],
): Promise<void> {
  const id = { plural: 'csinodes', namespace: '', name };
  const { metadata } = (await client.callApi('get', { ...id, plural: 'nodes' })) as Node;
  const ownerReferences = [{ apiVersion: 'v1', kind: 'Node', name, uid: metadata.uid }];
  const stored = (await client.callApi('get', id).catch((error: unknown) => {
    if (!hasCode(error, 'NOT_FOUND')) throw error;
  })) as CsiNode | undefined;
  const object = { metadata: { name, ownerReferences }, spec: { drivers } };
  if (!stored)
    return void (await client.callApi('create', id, { apiVersion: STORAGE_API, kind: 'CSINode', ...object }));
  const before = stored.spec?.drivers ?? [];
  if (sameJson(before, drivers) && sameJson(stored.metadata.ownerReferences, ownerReferences)) return;
  // An entry is immutable, so a driver with a new ID or new topology keys is removed first.
  const kept = before.filter((old) =>
    drivers.every((one) => one.name !== old.name || isSameRegistration(one, old)),
  );
  if (kept.length < before.length) await client.callApi('patch', id, { spec: { drivers: kept } });
  await client.callApi('patch', id, object);
}
