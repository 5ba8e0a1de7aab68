// The host's part of the logs that nodes keep of deleted pods. The store knows nothing about them, so a list asks all
// nodes. Every request names the UID of the namespace as it is now.
import { type ActorId, idOfKey, keyOf } from '../../messaging/identity.ts';
import { checkedOptions, STREAM_OPTIONS } from '../../messaging/verb-options.ts';
import { hasCode } from '../../schemas/errors.ts';
import { decodeOrThrow } from '../../schemas/or-throw.ts';
import { controllerOf } from '../../schemas/owner.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import {
  type KeptPodList,
  KeptPods,
  KeptTarget,
  listOfKeptPods,
  OwnerQuery,
  type PodOrigin,
} from '../../schemas/protocols/kept-logs.ts';
import { notFound } from '../../schemas/qualified-resource.ts';
import type { ActorDefinition, VerbHost } from '../resources/index.ts';
import type { View } from '../runtime/index.ts';
import { DIAGNOSIS_TIMEOUT_MS, isNodeReady, queryNodes } from './node-queries.ts';

/** The controllers of pods that a workload controls in turn. */
const INTERMEDIATE_PLURALS = new Map([
  ['ReplicaSet', 'replicasets'],
  ['Job', 'jobs'],
]);

const objectIn = (view: Pick<View, 'get'>, id: ActorId) => view.get(keyOf(id))?.record.object;

const namespaceUidOf = (view: Pick<View, 'get'>, name: string) =>
  objectIn(view, { plural: 'namespaces', namespace: '', name })?.metadata.uid;

/** Undefined if the view lacks the namespace. */
export function originOf(pod: Pod, view: Pick<View, 'get'>): PodOrigin | undefined {
  const { namespace = 'default' } = pod.metadata;
  const namespaceUid = namespaceUidOf(view, namespace);
  if (namespaceUid === undefined) return undefined;
  const controller = controllerOf(pod);
  const plural = controller && INTERMEDIATE_PLURALS.get(controller.kind);
  const found = plural ? objectIn(view, { plural, namespace, name: controller.name }) : undefined;
  const workload = found && found.metadata.uid === controller?.uid ? controllerOf(found) : undefined;
  const owners = [controller, workload].flatMap((one) =>
    one ? { kind: one.kind, name: one.name, uid: one.uid } : [],
  );
  return { namespaceUid, owners };
}

/** Another host may have authorized the request, and this one may still see the former namespace. */
async function currentNamespaceUid({ view }: VerbHost, name: string): Promise<string> {
  await view.freshness.confirm();
  const uid = namespaceUidOf(view, name);
  if (uid === undefined) throw notFound({ plural: 'namespaces', name });
  return uid;
}

export const keptLogs: NonNullable<ActorDefinition['keptLogs']> = {
  async list(host, { namespace, name }, options): Promise<KeptPodList> {
    const owner =
      options.owner === undefined ? undefined : decodeOrThrow(OwnerQuery, options.owner, 'an owner');
    const body = { namespaceUid: await currentNamespaceUid(host, namespace), name: name || undefined, owner };
    const nodes = [...host.view.all('nodes')].map(({ key }) => idOfKey(key).name);
    const { answers, warnings } = await queryNodes(
      host,
      nodes.filter((node) => isNodeReady(host, node)),
      { verb: 'keptlogs', timeoutMs: DIAGNOSIS_TIMEOUT_MS, body: () => body, is: KeptPods.is, warningOf },
    );
    const list = listOfKeptPods(
      [...answers].flatMap(([node, { pods }]) => pods.map((pod) => ({ ...pod, node }))),
    );
    const omitted = [...answers.values()].reduce((sum, answer) => sum + answer.omitted, list.omitted);
    const notReady = nodes.flatMap((node) => (isNodeReady(host, node) ? [] : `node "${node}" is not ready`));
    return { pods: list.pods, omitted, unread: [...notReady, ...warnings].sort() };
  },

  async target(host, { namespace, name }, request) {
    const { kept, ...options } = checkedOptions('logs', request, STREAM_OPTIONS.logs);
    const { node, uid } = decodeOrThrow(KeptTarget, kept, 'the option "kept"');
    const namespaceUid = await currentNamespaceUid(host, namespace);
    const id = { plural: 'nodes', namespace: '', name: node };
    if (!objectIn(host.view, id)) throw notFound(id);
    // The field `uid` stays empty and the name is in `kept`, so that an agent of 0.11 finds no pod, whoever owns it.
    const target = { uid: '', namespace: '', name: '', kept: { namespaceUid, name, uid } };
    return { node, body: { container: '', ...options, ...target } };
  },
};

function warningOf(node: string, error: Error): string {
  return hasCode(error, 'UNSUPPORTED')
    ? `node "${node}" runs a release that keeps no logs`
    : `node "${node}" did not answer`;
}
