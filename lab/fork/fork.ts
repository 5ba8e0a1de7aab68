// Copies the objects and nodes of a live cluster as the input of a simulation. It sends only list requests.
import type { Client } from '../../client/index.ts';
import { RBAC_GROUP } from '../../schemas/access/rbac.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { groupOf, resourceOf } from '../../schemas/kind.ts';
import { BUILT_IN, type Kind } from '../../schemas/kinds.ts';
import type { Node } from '../../schemas/node.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { withoutSecretValues } from '../engine/secrets.ts';
import type { NodeLayout } from '../scenarios/scenario.ts';
import { manifestsOf, nodeLayout } from './manifests.ts';

/** Kinds that are not copied, because the simulated cluster creates its own. */
const NOT_COPIED = [
  ...['Event', 'Lease', 'Node', 'ControllerRevision'],
  ...['ServiceCIDR', 'IPAddress', 'CSINode', 'VolumeAttachment'],
];
/** Simulated containers do not call the API, and listing these would make a host store the default objects. */
const API_ACCESS_GROUPS = [RBAC_GROUP, 'flowcontrol.apiserver.k8s.io', 'certificates.k8s.io'];
/** These refer to servers or data that the simulation does not have. */
const EXTERNAL = /WebhookConfiguration$|^APIService$|^VolumeSnapshot(Content)?$/;

export interface ForkOptions {
  readonly asOf?: string;
  /** Default: all namespaces. Cluster-scoped objects are always copied. */
  readonly namespace?: string;
  /** The user's kinds whose actors run in the simulation. */
  readonly kinds: readonly Kind[];
}

export interface Fork {
  readonly objects: readonly KubeObject[];
  readonly nodes: readonly NodeLayout[];
  readonly warnings: readonly string[];
}

const fullName = (kind: Kind): string => [resourceOf(kind), groupOf(kind)].filter(Boolean).join('.');

/** Errors: `GONE` if `asOf` is no longer retained, `BAD_REQUEST` if the cluster has no nodes. */
export async function forkCluster(
  client: Pick<Client, 'list' | 'kinds'>,
  options: ForkOptions,
): Promise<Fork> {
  const { asOf } = options;
  const warnings: string[] = [];
  const nodes = ((await client.list('nodes', { asOf })).items as Node[]).map(nodeLayout);
  if (nodes.length === 0) throw new TroupeError('BAD_REQUEST', 'the cluster has no nodes to copy');
  const hosted = options.kinds.map(fullName);
  const stored: KubeObject[] = [];
  for (const kind of (await client.kinds.refresh()).preferred) {
    if (BUILT_IN.of(kind) && NOT_COPIED.includes(kind.kind)) continue;
    if (API_ACCESS_GROUPS.includes(groupOf(kind))) continue;
    const name = fullName(kind);
    const namespace = kind.namespaced ? options.namespace : undefined;
    const { items } = await client.list(name, { asOf, namespace }).catch((error: unknown) => {
      if (!hasCode(error, 'GONE') || kind.kind !== 'Secret') throw error;
      warnings.push(
        'past versions of Secrets are not retained, so the fork has their current names and keys',
      );
      return client.list(name, { namespace });
    });
    if (items.length === 0) continue;
    if (EXTERNAL.test(kind.kind)) {
      warnings.push(`${name} are not copied, because the simulation lacks what they refer to`);
      continue;
    }
    if (!BUILT_IN.of(kind) && !hosted.includes(name)) {
      warnings.push(`${name} are copied, but nothing reconciles them in the simulation`);
    }
    for (const item of items) {
      // A hosted kind creates its own definition.
      if (kind.kind !== 'CustomResourceDefinition' || !hosted.includes(item.metadata.name)) stored.push(item);
    }
  }
  const objects = manifestsOf(
    stored,
    (owner) =>
      !!BUILT_IN.of(owner) ||
      options.kinds.some(({ kind, apiVersion }) => kind === owner.kind && apiVersion === owner.apiVersion),
  );
  return { objects: withoutSecretValues(objects), nodes, warnings };
}
