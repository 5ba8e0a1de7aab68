// The ControllerRevision kind, apps/v1: a past template of a DaemonSet or StatefulSet, kept for rollbacks.

import type * as t from 'io-ts';
import { describeChanges } from '../changes.ts';
import { age, name } from '../columns/column.ts';
import { WORKLOAD_COLUMNS } from '../columns/workloads.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectMeta } from '../object.ts';
import { anything, int64, text } from '../scalars.ts';
import { struct } from '../shape.ts';

const controllerRevision = struct(
  'ControllerRevision',
  {
    apiVersion: meta(text, 'Always apps/v1.'),
    kind: meta(text, 'Always ControllerRevision.'),
    metadata: objectMeta,
    revision: meta(int64, 'Revision number; a restored template gets the newest number.'),
  },
  { data: meta(anything, 'Immutable patch that restores the owner to this template.') },
);

export type ControllerRevision = KubeObject & t.TypeOf<typeof controllerRevision>;

export const controllerRevisionKind: Kind<'controllerrevisions', ControllerRevision> = {
  kind: 'ControllerRevision',
  apiVersion: 'apps/v1',
  plural: 'controllerrevisions',
  singular: 'controllerrevision',
  shortNames: [],
  namespaced: true,
  categories: [],
  columns: [name, ...WORKLOAD_COLUMNS.revision, age],
  status: 'none',
  codec: meta(controllerRevision, 'A revision of the template of a DaemonSet or StatefulSet.'),
  updateRules: (before: ControllerRevision, after: ControllerRevision, findings) => {
    if (describeChanges(before.data, after.data, '').length > 0) {
      findings.invalid('data', after.data, 'field is immutable');
    }
  },
};
