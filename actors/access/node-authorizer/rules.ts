// Authorizes a node's requests on the bus, like Kubernetes' Node authorizer and NodeRestriction. A node may update its
// own Node, report its pods and record its own Events. It may read Nodes, Services and EndpointSlices, its pods, and
// the ConfigMaps, Secrets and volumes that they reference. A compromised node can therefore only harm its own pods.

import { type ActorId, keyOf } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { decodeOrThrow } from '../../../schemas/or-throw.ts';
import { VolumeAttach } from '../../../schemas/protocols/volume.ts';
import type { ClaimSpec } from '../../../schemas/volume/claim-spec.ts';
import { driverSecrets } from '../../../schemas/volume/secret-references.ts';
import { type Asked, epochOf, type NodeRules } from '../../kernel/api/node-rules.ts';
import type { View } from '../../kernel/store/view.ts';
import { BoundPods } from './bound-pods.ts';
import { checkOwnNode } from './own-node.ts';
import { checkToken } from './tokens.ts';
import { cannot, forbidden, unrelated } from './words.ts';

/** The events that an agent may send to actors, by plural. All others are reserved for hosts. */
export const TOLD_BY_NODES: Readonly<Record<string, readonly string[]>> = {
  pods: ['node.reported'],
  nodes: ['node.described', 'node.claim'],
  persistentvolumes: ['volume.attach', 'volume.detach'],
};

/** The pod facts that a node may publish. */
export const ANNOUNCED_BY_NODES: readonly string[] = ['pulling'];

const READS: ReadonlySet<string> = new Set(['get', 'list', 'watch']);
const NODE_WRITES: ReadonlySet<string> = new Set(['create', 'apply', 'patch']);

/** Creates the rules, evaluated against a host's view. */
export function nodeRules({ view, bucket }: { view: View; bucket: Bucket }): NodeRules {
  const bound = new BoundPods(view);
  /** If the check fails, repeats it after the view has caught up, so that lag does not cause a refusal. */
  const holds = async (isTrue: () => boolean) => {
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
    if (await holds(() => bound.refers(node, named, claimKeyOf(view, id)))) return;
    throw forbidden(id, unrelated(node));
  };
  return {
    async mayAsk(node, asked) {
      // A machine that has no epoch yet may use the API, but may not send events to actors.
      if (asked.epoch !== undefined) checkHolds(view, node, asked.epoch);
      switch (asked.plural) {
        case 'nodes':
          return checkNode(node, asked, async () => {
            await view.reach(await bucket.lastRevision());
            return view.get(keyOf(asked))?.record.object;
          });
        case 'pods':
          return checkPod(node, asked, () => holds(() => bound.isBound(node, keyOf(asked))));
        case 'secrets':
          return checkReferred(node, asked, () =>
            holds(
              () => bound.isReferred(node, keyOf(asked)) || isForDriver(view, bound.claimsOn(node), asked),
            ),
          );
        case 'configmaps':
        case 'persistentvolumeclaims':
          return checkReferred(node, asked, () => holds(() => bound.isReferred(node, keyOf(asked))));
        case 'persistentvolumes':
          return checkReferred(node, asked, () =>
            holds(() => bound.isReferred(node, claimKeyOf(view, asked))),
          );
        case 'serviceaccounts':
          return checkToken(node, asked, view, holds);
        case 'services':
        case 'endpointslices':
          // These contain no secrets, and every node's Service proxy needs all of them.
          return checkRead(node, asked);
        case 'events':
          return checkEvent(node, asked);
        default:
          throw cannot(node, asked.verb, asked);
      }
    },
    mayTell(node, id, event, epoch) {
      const isSaid = TOLD_BY_NODES[id.plural]?.includes(event.type) ?? false;
      if (!isSaid) throw forbidden(id, `node "${node}" is not allowed to send "${event.type}"`);
      if (id.plural === 'nodes' && id.name !== node) throw notItsOwn(node, id);
      const named = (event as { node?: unknown }).node;
      if (id.plural !== 'nodes' && named !== node) {
        throw forbidden(id, `node "${node}" is not allowed to act as node ${JSON.stringify(named)}`);
      }
      if (event.type !== 'node.claim') checkHolds(view, node, epoch);
      return event.type === 'volume.attach' ? checkAttach(node, id, event) : undefined;
    },
    async mayAnnounce(node, id, fact) {
      const isSaid = id.plural === 'pods' && ANNOUNCED_BY_NODES.includes(fact);
      if (!isSaid) throw forbidden(id, `node "${node}" is not allowed to publish "${fact}"`);
      if (!(await holds(() => bound.isBound(node, keyOf(id))))) throw forbidden(id, unrelated(node));
    },
  };
}

function checkRead(node: string, asked: Asked): void {
  if (!READS.has(asked.verb)) throw cannot(node, asked.verb, asked);
}

/** The key of the claim that a volume is bound to. */
function claimKeyOf(view: View, volume: ActorId): string {
  const spec = view.get(keyOf(volume))?.record.object.spec as { claimRef?: Partial<ActorId> } | undefined;
  const { namespace = '', name = '' } = spec?.claimRef ?? {};
  return keyOf({ plural: 'persistentvolumeclaims', namespace, name });
}

/** True if the volume of one of these claims references the Secret for its CSI driver. */
function isForDriver(view: View, claims: readonly string[], { namespace, name }: ActorId): boolean {
  return claims.some((key) => {
    const { volumeName = '' } = (view.get(key)?.record.object.spec ?? {}) as ClaimSpec;
    const volume = { plural: 'persistentvolumes', namespace: '', name: volumeName };
    const object = view.get(keyOf(volume))?.record.object;
    if (!object || claimKeyOf(view, volume) !== key) return false;
    return driverSecrets(object).some((secret) => secret.namespace === namespace && secret.name === name);
  });
}

/** Of two machines with the same node name, only the one with the latest epoch is accepted. */
function checkHolds(view: View, node: string, epoch = 0): void {
  const newest = epochOf(view, node);
  if (newest === undefined || epoch >= newest) return;
  const message = `node "${node}" is now registered by another machine: its epoch is ${newest}, not ${epoch}`;
  throw new TroupeError('NAME_TAKEN', message);
}

/** A node may read all Nodes, since it needs routes to them, but may only write its own. */
async function checkNode(
  node: string,
  asked: Asked,
  newest: () => Promise<KubeObject | undefined>,
): Promise<void> {
  const { verb, name } = asked;
  if (READS.has(verb)) return;
  if (!NODE_WRITES.has(verb)) throw cannot(node, verb, asked);
  if (name !== node) throw notItsOwn(node, asked);
  checkOwnNode(node, asked, asked, await newest());
}

function notItsOwn(node: string, id: ActorId) {
  return forbidden(id, `node "${node}" is not allowed to modify node "${id.name}"`);
}

async function checkPod(node: string, asked: Asked, isBound: () => Promise<boolean>): Promise<void> {
  const { verb, options } = asked;
  if (verb === 'list' || verb === 'watch') {
    if (options.fieldSelector === `spec.nodeName=${node}`) return;
    throw cannot(node, verb, asked, 'can only list/watch pods with spec.nodeName field selector');
  }
  if (verb !== 'get') throw cannot(node, verb, asked);
  if (!(await isBound())) throw cannot(node, verb, asked, unrelated(node));
}

async function checkReferred(node: string, asked: Asked, isReferred: () => Promise<boolean>): Promise<void> {
  const { verb, name } = asked;
  if (!READS.has(verb)) throw cannot(node, verb, asked);
  if (verb !== 'get') throw cannot(node, verb, asked, 'can only read individual resources of this type');
  if (name === '') throw cannot(node, verb, asked, 'No Object name found');
  // An old revision may belong to another object of this name, or hold a value that was rotated out.
  if (Number(asked.options.resourceVersion ?? 0) !== 0)
    throw cannot(node, verb, asked, 'can only read the current version');
  if (!(await isReferred())) throw cannot(node, verb, asked, unrelated(node));
}

/**
 * A node may only record Events with itself as the source. The source of a stored Event is checked when it is written.
 */
function checkEvent(node: string, asked: Asked): void {
  const { verb, body } = asked;
  if (verb === 'get') return;
  if (verb !== 'create' && verb !== 'apply') throw cannot(node, verb, asked);
  const { source, reportingInstance } = (body ?? {}) as {
    source?: { host?: unknown };
    reportingInstance?: unknown;
  };
  if (source?.host === node && reportingInstance === node) return;
  throw forbidden(asked, `node "${node}" is not allowed to record Events for another source`);
}
