// Reads the revision history of a workload: the ReplicaSets of a Deployment, or the ControllerRevisions of other kinds.

import type { KubeObject } from '../../schemas/object.ts';
import { controllerOf } from '../../schemas/owner.ts';
import type { ControllerRevision } from '../../schemas/workload/controller-revision.ts';
import type { Deployment } from '../../schemas/workload/deployment.ts';
import type { PodTemplate } from '../../schemas/workload/pod-template.ts';
import type { ReplicaSet } from '../../schemas/workload/replica-set.ts';
import { REVISION } from '../../schemas/workload/well-known-keys.ts';
import type { Client } from '../client.ts';
import { RolloutError } from './error.ts';

/** A current or previous pod template of a workload. */
export interface WorkloadRevision {
  readonly number: number;
  readonly template: PodTemplate;
  /** The ReplicaSet or ControllerRevision that stores the template. */
  readonly object: KubeObject;
}

/** Returns the revisions, oldest first. */
export async function listRevisions(client: Client, owner: KubeObject): Promise<WorkloadRevision[]> {
  if (owner.kind === 'Deployment') {
    return (await ownedReplicaSets(client, owner as Deployment)).map((set) => {
      return { number: revisionOf(set), template: set.spec!.template, object: set as KubeObject };
    });
  }
  const { items } = await client.list('controllerrevisions', { namespace: owner.metadata.namespace });
  return (items as ControllerRevision[])
    .filter((one) => controllerOf(one)?.uid === owner.metadata.uid)
    .sort((left, right) => left.revision - right.revision)
    .map((object) => {
      const { $patch: _directive, ...template } = (
        object.data as { spec: { template: PodTemplate & { $patch?: string } } }
      ).spec.template;
      return { number: object.revision, template, object };
    });
}

/** Returns the ReplicaSets that the Deployment owns, oldest revision first. */
export async function ownedReplicaSets(client: Client, { metadata }: Deployment): Promise<ReplicaSet[]> {
  const { items } = await client.list('replicasets', { namespace: metadata.namespace });
  return (items as ReplicaSet[])
    .filter((set) => set.metadata.ownerReferences?.some(({ uid }) => uid === metadata.uid))
    .sort((left, right) => revisionOf(left) - revisionOf(right));
}

export function revisionOf({ metadata }: Pick<ReplicaSet, 'metadata'>): number {
  return Number.parseInt(metadata.annotations?.[REVISION] ?? '', 10) || 0;
}

/** Finds the revision to roll back to; 0 means the previous one. Errors: a RolloutError with kubectl's message. */
export function findRollbackTarget(
  { kind, metadata }: KubeObject,
  history: readonly WorkloadRevision[],
  revision: number,
): WorkloadRevision {
  const found = revision === 0 ? history.at(-2) : history.find(({ number }) => number === revision);
  if (found) return found;
  throw new RolloutError(
    revision === 0
      ? `no rollout history found for ${kind.toLowerCase()} "${metadata.name}"`
      : `unable to find specified revision ${revision} in history`,
  );
}
