// The FlowSchema and PriorityLevelConfiguration kinds. The first request about a kind creates its default objects,
// which apply even before that.
import { idOfKey, keyOf } from '../../messaging/identity.ts';
import type { Attributes } from '../../schemas/access/attributes.ts';
import type { UserInfo } from '../../schemas/access/user.ts';
import { findCondition } from '../../schemas/conditions.ts';
import { type Flow, FlowClassifier } from '../../schemas/flow-control/classifier.ts';
import { DEFAULT_FLOW_SCHEMAS, DEFAULT_PRIORITY_LEVELS } from '../../schemas/flow-control/defaults.ts';
import { flowSchemaKind } from '../../schemas/flow-control/flow-schema.ts';
import { priorityLevelKind } from '../../schemas/flow-control/priority-level.ts';
import type { FlowSchema } from '../../schemas/flow-control/spec.ts';
import { timestamp } from '../../schemas/time.ts';
import {
  type ActorDefinition,
  defaultObjects,
  defineKind,
  type ObserveScope,
  passiveActor,
  passiveMachine,
} from '../resources/index.ts';
import type { View } from '../runtime/index.ts';

const ensureLevels = defaultObjects(priorityLevelKind.plural, DEFAULT_PRIORITY_LEVELS);
const ensureSchemas = defaultObjects(flowSchemaKind.plural, DEFAULT_FLOW_SCHEMAS);

export const FLOW_CONTROL_DEFINITIONS: readonly ActorDefinition[] = [
  defineKind({
    schema: flowSchemaKind,
    machine: passiveMachine,
    beforeRequest: (host) => ensureLevels(host).then(() => ensureSchemas(host)),
    watches: [
      {
        kind: priorityLevelKind,
        actors: (_level, { view }) => [...view.all(flowSchemaKind.plural)].map(({ key }) => idOfKey(key)),
      },
    ],
    observe: observeDangling,
  }),
  { ...passiveActor(priorityLevelKind), beforeRequest: ensureLevels },
];

/** Undefined after a change of either kind. */
const classifiers = new WeakMap<View, FlowClassifier | undefined>();

/** The flow and priority level of a request. */
export function classify(view: View, user: UserInfo, attributes: Attributes): Flow {
  if (!classifiers.has(view))
    view.onChange(() => classifiers.set(view, undefined), [flowSchemaKind.plural, priorityLevelKind.plural]);
  const classifier =
    classifiers.get(view) ??
    new FlowClassifier(
      [...view.all(flowSchemaKind.plural)].map(({ record }) => record.object),
      [...view.all(priorityLevelKind.plural)].map(({ record }) => record.object),
    );
  classifiers.set(view, classifier);
  return classifier.classify(user, attributes);
}

/** Keeps the Dangling condition, which says whether the schema's priority level is missing. */
function observeDangling({ context, view, nowMs }: ObserveScope) {
  const { spec, status: { conditions = [] } = {} }: FlowSchema = context.object;
  const { name } = spec!.priorityLevelConfiguration;
  const exists = view.get(keyOf({ plural: priorityLevelKind.plural, namespace: '', name })) !== undefined;
  const message = `the PriorityLevelConfiguration "${name}" ${exists ? 'exists' : 'does not exist'}`;
  if (findCondition(conditions, 'Dangling', exists ? 'False' : 'True')?.message === message) return undefined;
  const dangling = {
    type: 'Dangling',
    ...(exists ? { status: 'False', reason: 'Found' } : { status: 'True', reason: 'NotFound' }),
    message,
    lastTransitionTime: timestamp(nowMs),
  };
  return {
    type: 'object.patch',
    body: { status: { conditions: [...conditions.filter(({ type }) => type !== 'Dangling'), dangling] } },
    options: { subresource: 'status', fieldManager: 'api-priority-and-fairness-config-consumer-v1' },
  };
}
