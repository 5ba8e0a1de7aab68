// The one place where a whole object is prepared for the page. It removes the values of Secrets.
import { conditionOf } from '../../schemas/diagnosis/cause.ts';
import { LAST_APPLIED } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { toYaml } from '../../schemas/yaml/print.ts';
import { stateOfHandlers } from '../model/calls.ts';
import { containerRows } from '../model/containers.ts';
import { withOwnDiagnosis } from '../model/diagnosis.ts';
import type { ObjectDetails } from '../model/protocol.ts';
import { mapItemOf, referencesOf } from '../model/summary.ts';
import type { FoundObject } from './source.ts';

const HIDDEN = '(hidden)';

const hideValues = (values: unknown): unknown =>
  values ? Object.fromEntries(Object.keys(values).map((key) => [key, HIDDEN])) : undefined;

export function objectDetailsOf({ object, kind, kinds, nowMs }: FoundObject): ObjectDetails {
  const { managedFields: _owners, annotations: all, ...metadata } = object.metadata;
  const { [LAST_APPLIED]: _manifest, ...others } = all ?? {};
  const annotations = Object.keys(others).length > 0 ? others : undefined;
  // Other tools copy a Secret's values into annotations too.
  const shown = kind.confidential
    ? {
        apiVersion: object.apiVersion,
        kind: object.kind,
        metadata: { ...metadata, annotations: hideValues(annotations) },
        type: object.type,
        immutable: object.immutable,
        data: hideValues(object.data),
      }
    : { ...object, metadata: { ...metadata, annotations } };
  const item = withOwnDiagnosis(mapItemOf(object, kind, kinds), object, nowMs);
  const containers = kind.plural === 'pods' ? containerRows(object as Pod, nowMs) : [];
  const isPaused = conditionOf(object, 'Paused') && true;
  return {
    item,
    isPaused,
    state: stateOfHandlers(object, kind),
    yaml: toYaml(shown),
    containers,
    references: referencesOf(object, item, kinds),
  };
}
