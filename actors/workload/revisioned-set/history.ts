// Keeps the templates of DaemonSets and StatefulSets as ControllerRevisions, for `rollout undo`.

import { sameJson, stableText } from '../../../schemas/json.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { controlledBy } from '../../../schemas/owner.ts';
import {
  type ControllerRevision,
  controllerRevisionKind,
} from '../../../schemas/workload/controller-revision.ts';
import { userAnnotationsOf } from '../../../schemas/workload/well-known-keys.ts';
import {
  createObject,
  type DependentsOutdated,
  deleteObject,
  type ObserveScope,
  outdated,
  passiveActor,
  summarize,
} from '../../resources/index.ts';
import type { ViewEntry } from '../../runtime/index.ts';
import { hashLabel, revisionName } from './hash.ts';
import type { ControllerContext } from './plan.ts';

export const ControllerRevisions = passiveActor(controllerRevisionKind);

const numberOf = summarize(({ record }: ViewEntry<ControllerRevision>) => record.object.revision);

/** The current template gets the highest number, and revisions beyond the history limit are deleted. */
export function observeHistory({
  context,
  owned,
  view,
}: ObserveScope<ControllerContext>): DependentsOutdated | undefined {
  const set = context.object;
  const body = revisionFor(set);
  const { key } = createObject(controllerRevisionKind, body);
  const all = owned(controllerRevisionKind);
  const newest =
    all.find((entry) => entry.key === key) ??
    all.find(({ record }) => sameJson(record.object.data, body.data));
  const others = all
    .filter((entry) => entry !== newest)
    .sort((left, right) => numberOf(right) - numberOf(left));
  const revision = (others[0] ? numberOf(others[0]) : 0) + 1;
  const writes = others.slice(set.spec!.revisionHistoryLimit ?? 10).map(deleteObject);
  if (!newest && !view.get(key)) writes.push(createObject(controllerRevisionKind, { ...body, revision }));
  else if (newest && numberOf(newest) < revision) {
    const { uid } = newest.record.object.metadata;
    writes.push({ key: newest.key, type: 'object.patch', body: { metadata: { uid }, revision } });
  }
  return outdated(writes);
}

/** `data` is the patch that kubectl applies to roll back. Go clients compare it as bytes, with sorted keys. */
function revisionFor(set: ControllerContext['object']): KubeObject {
  const { metadata, spec } = set;
  return {
    apiVersion: 'apps/v1',
    kind: 'ControllerRevision',
    metadata: {
      name: revisionName(set),
      namespace: metadata.namespace,
      labels: { ...spec!.template.metadata?.labels, ...hashLabel(set) },
      annotations: userAnnotationsOf(set),
      ownerReferences: [controlledBy(set)],
    },
    data: JSON.parse(stableText({ spec: { template: { ...spec!.template, $patch: 'replace' } } })),
  };
}
