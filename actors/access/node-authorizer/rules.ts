// Authorizes a node's requests on the bus, like Kubernetes' Node authorizer and NodeRestriction. A node may update its
// own Node and CSINode, report its pods and record its own Events. It may read Nodes, Services, EndpointSlices and
// CSIDrivers, its pods, and the ConfigMaps, Secrets and volumes that they reference. A compromised node can therefore
// only harm its own pods.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { decodeOrThrow } from '../../../schemas/or-throw.ts';
import { VolumeAttach } from '../../../schemas/protocols/volume.ts';
import { driverSecrets } from '../../../schemas/volume/secret-references.ts';
import type { NodeApiRequest, NodeRules } from '../../resources/index.ts';
import type { View } from '../../runtime/index.ts';
import { BoundPods } from './bound-pods.ts';
import { forbidden, noRelationship, verbForbidden } from './errors.ts';
import { nodeEpoch } from './node-epoch.ts';
import { checkOwnNode } from './own-node.ts';
import { checkToken } from './tokens.ts';

/** The events that an agent may send to actors, by plural. All others are reserved for hosts. */
export const NODE_EVENT_TYPES: Readonly<Record<string, readonly string[]>> = {
  pods: ['node.reported'],
  nodes: ['node.described', 'node.claim'],
  persistentvolumes: ['volume.attach', 'volume.detach'],
};

/** The pod facts that a node may publish. */
export const NODE_FACT_TYPES: readonly string[] = ['pulling'];

const READS: ReadonlySet<string> = new Set(['get', 'list', 'watch']);
const NODE_WRITES: ReadonlySet<string> = new Set(['create', 'apply', 'patch']);

/** Creates the rules, evaluated against a host's view. */
export function nodeRules({ view, bucket }: { view: View; bucket: Bucket }): NodeRules {
  const bound = new BoundPods(view);
  /** If the check fails, repeats it after the view has caught up, so that lag does not cause a refusal. */
  const checkFresh = async (isTrue: () => boolean) => {
    if (isTrue()) return true;
    await view.reach(await bucket.lastRevision());
    return isTrue();
  };
  /**
   * The pod must be bound to the node and use the volume. Otherwise a node could attach any volume and never release
   * it.
   */
  const checkAttach = async (node: string, id: ActorId, event: object) => {
    const { pod } = decodeOrThrow(VolumeAttach, event, 'an event for a PersistentVolume');
    const named = { key: keyOf({ plural: 'pods', ...pod }), uid: pod.uid };
    if (await checkFresh(() => bound.podReferences(node, named, claimKeyOf(view, id)))) return;
    throw forbidden(id, noRelationship(node));
  };
  return {
    authorizeRequest: (node, request) => authorizeRequest({ view, bucket, bound, checkFresh }, node, request),
    authorizeEvent(node, id, event, epoch) {
      const isAllowed = NODE_EVENT_TYPES[id.plural]?.includes(event.type) ?? false;
      if (!isAllowed) throw forbidden(id, `node "${node}" is not allowed to send "${event.type}"`);
      if (id.plural === 'nodes' && id.name !== node) throw otherNodeError(node, id);
      const named = (event as { node?: unknown }).node;
      if (id.plural !== 'nodes' && named !== node) {
        throw forbidden(id, `node "${node}" is not allowed to act as node ${JSON.stringify(named)}`);
      }
      if (event.type !== 'node.claim') checkEpoch(view, node, epoch);
      return event.type === 'volume.attach' ? checkAttach(node, id, event) : undefined;
    },
    async authorizeFact(node, id, fact) {
      const isAllowed = id.plural === 'pods' && NODE_FACT_TYPES.includes(fact);
      if (!isAllowed) throw forbidden(id, `node "${node}" is not allowed to publish "${fact}"`);
      if (!(await checkFresh(() => bound.isBound(node, keyOf(id)))))
        throw forbidden(id, noRelationship(node));
    },
  };
}

interface RuleScope {
  readonly view: View;
  readonly bucket: Bucket;
  readonly bound: BoundPods;
  readonly checkFresh: (isTrue: () => boolean) => Promise<boolean>;
}

async function authorizeRequest(
  { view, bucket, bound, checkFresh }: RuleScope,
  node: string,
  request: Parameters<NodeRules['authorizeRequest']>[1],
): Promise<void> {
  // A computer that has no epoch yet may use the API, but may not send events to actors.
  if (request.epoch !== undefined) checkEpoch(view, node, request.epoch);
  switch (request.plural) {
    case 'nodes':
      return checkNode(node, request, async () => {
        await view.reach(await bucket.lastRevision());
        return view.get(keyOf(request))?.record.object;
      });
    case 'pods':
      return checkPod(node, request, () => checkFresh(() => bound.isBound(node, keyOf(request))));
    case 'secrets':
      return checkReferenced(node, request, () =>
        checkFresh(
          () =>
            bound.isReferenced(node, keyOf(request)) || isDriverSecret(view, bound.claimsOn(node), request),
        ),
      );
    case 'configmaps':
    case 'persistentvolumeclaims':
      return checkReferenced(node, request, () => checkFresh(() => bound.isReferenced(node, keyOf(request))));
    case 'persistentvolumes':
      return checkReferenced(node, request, () =>
        checkFresh(() => bound.isReferenced(node, claimKeyOf(view, request))),
      );
    case 'serviceaccounts':
      return checkToken(node, request, view, checkFresh);
    case 'csinodes':
      return checkCsiNode(node, request);
    case 'csidrivers':
    case 'services':
    case 'endpointslices':
      // These contain no secrets, and any node may need any of them.
      return checkRead(node, request);
    case 'events':
      return checkEvent(node, request);
    default:
      throw verbForbidden(node, request.verb, request);
  }
}

function checkRead(node: string, request: NodeApiRequest): void {
  if (!READS.has(request.verb)) throw verbForbidden(node, request.verb, request);
}

/** The key of the claim that a volume is bound to. */
function claimKeyOf(view: View, volume: ActorId): string {
  const spec = view.get(keyOf({ ...volume, plural: 'persistentvolumes' }))?.record.object.spec;
  const { namespace = '', name = '' } = spec?.claimRef ?? {};
  return keyOf({ plural: 'persistentvolumeclaims', namespace, name });
}

/** True if the volume of one of these claims references the Secret for its CSI driver. */
function isDriverSecret(view: View, claims: readonly string[], { namespace, name }: ActorId): boolean {
  return claims.some((key) => {
    const { volumeName = '' } = view.get<'persistentvolumeclaims'>(key)?.record.object.spec ?? {};
    const volume = { plural: 'persistentvolumes', namespace: '', name: volumeName };
    const object = view.get(keyOf(volume))?.record.object;
    if (!object || claimKeyOf(view, volume) !== key) return false;
    return driverSecrets(object).some((secret) => secret.namespace === namespace && secret.name === name);
  });
}

/** Of two computers with the same node name, only the one with the latest epoch is accepted. */
function checkEpoch(view: View, node: string, epoch = 0): void {
  const newest = nodeEpoch(view, node);
  if (newest === undefined || epoch >= newest) return;
  const message = `node "${node}" is now registered by another machine: its epoch is ${newest}, not ${epoch}`;
  throw new TroupeError('NAME_TAKEN', message);
}

/** A node may read all Nodes, since it needs routes to them, but may only write its own. */
async function checkNode(
  node: string,
  request: NodeApiRequest,
  newest: () => Promise<KubeObject | undefined>,
): Promise<void> {
  const { verb, name } = request;
  if (READS.has(verb)) return;
  if (!NODE_WRITES.has(verb)) throw verbForbidden(node, verb, request);
  if (name !== node) throw otherNodeError(node, request);
  checkOwnNode(node, request, request, await newest());
}

function checkCsiNode(node: string, request: NodeApiRequest): void {
  const { verb, name } = request;
  if (verb !== 'get' && !NODE_WRITES.has(verb)) throw verbForbidden(node, verb, request);
  if (name !== node)
    throw verbForbidden(
      node,
      verb,
      request,
      'can only access CSINode with the same name as the requesting node',
    );
}

function otherNodeError(node: string, id: ActorId) {
  return forbidden(id, `node "${node}" is not allowed to modify node "${id.name}"`);
}

async function checkPod(
  node: string,
  request: NodeApiRequest,
  isBound: () => Promise<boolean>,
): Promise<void> {
  const { verb, options } = request;
  if (verb === 'list' || verb === 'watch') {
    if (options.fieldSelector === `spec.nodeName=${node}`) return;
    throw verbForbidden(node, verb, request, 'can only list/watch pods with spec.nodeName field selector');
  }
  if (verb !== 'get') throw verbForbidden(node, verb, request);
  if (!(await isBound())) throw verbForbidden(node, verb, request, noRelationship(node));
}

async function checkReferenced(
  node: string,
  request: NodeApiRequest,
  isReferenced: () => Promise<boolean>,
): Promise<void> {
  const { verb, name } = request;
  if (!READS.has(verb)) throw verbForbidden(node, verb, request);
  if (verb !== 'get')
    throw verbForbidden(node, verb, request, 'can only read individual resources of this type');
  if (name === '') throw verbForbidden(node, verb, request, 'No Object name found');
  // An old revision may belong to another object of this name, or hold a value that was rotated out.
  if (Number(request.options.resourceVersion ?? 0) !== 0)
    throw verbForbidden(node, verb, request, 'can only read the current version');
  if (!(await isReferenced())) throw verbForbidden(node, verb, request, noRelationship(node));
}

/**
 * A node may only record Events with itself as the source. The source of a stored Event is checked when it is used.
 */
function checkEvent(node: string, request: NodeApiRequest): void {
  const { verb, body } = request;
  if (verb === 'get') return;
  if (verb !== 'create' && verb !== 'apply') throw verbForbidden(node, verb, request);
  const { source, reportingInstance } = (body ?? {}) as {
    source?: { host?: unknown };
    reportingInstance?: unknown;
  };
  if (source?.host === node && reportingInstance === node) return;
  throw forbidden(request, `node "${node}" is not allowed to record Events for another source`);
}
