// The deleted pods of a workload whose logs the nodes keep, with the last lines of one.
import { buffer } from 'node:stream/consumers';
import type { Client } from '../../client/index.ts';
import {
  latestFirst,
  listKeptPods,
  newestReplicaSet,
  tellingRunOf,
  unreadText,
} from '../../client/kept-logs.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { DeletedPods } from '../model/protocol.ts';

const LIMITS = { tailLines: 200, limitBytes: 256 * 1024 };

/** Without a `chosen` UID it shows the latest pod, and for a rejected release the latest pod of that. */
export async function deletedPodsOf(
  client: Client,
  { kind, metadata: { namespace = '', name, uid } }: KubeObject,
  chosen: string | undefined,
): Promise<DeletedPods> {
  const list = await listKeptPods(client, namespace, { owner: { kind, name, uid } });
  const isAmbiguous = kind === 'Deployment' && list.pods.length > 1;
  const set = isAmbiguous ? await newestReplicaSet(client, namespace, name).catch(() => {}) : undefined;
  const rejected = set?.spec?.replicas === 0 ? set.metadata : undefined;
  const pod =
    list.pods.find((one) => one.uid === chosen) ??
    list.pods.find(({ owners }) => owners.some((owner) => owner.uid === rejected?.uid)) ??
    latestFirst(list.pods)[0];
  const pods = list.pods.map((one) => {
    const { container, exitCode } = tellingRunOf(one);
    return { name: one.name, uid: one.uid, deletedAtMs: one.deletedAt, container, exitCode };
  });
  if (!pod) return { pods, unread: unreadText(list) };
  const { container, run } = tellingRunOf(pod);
  const options = { ...LIMITS, container, run, kept: { node: pod.node, uid: pod.uid } };
  const text = (await buffer(client.logs(`${namespace}/${pod.name}`, options))).toString();
  return { pods, shown: { uid: pod.uid, text }, unread: unreadText(list) };
}
