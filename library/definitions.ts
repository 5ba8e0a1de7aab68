// The public forms of `defineActor` and `defineKind`, which check the options of a low-level definition. The compiler
// checks those of the built-in kinds, and the kernel those of a user's kind.
import type { AnyStateMachine } from 'xstate';
import * as kernel from '../actors/resources/index.ts';
import { isPlainObject } from '../schemas/json.ts';
import {
  anyObject,
  arrayOf,
  both,
  checkDefinition,
  described,
  eachValue,
  fields,
  hidden,
  mandatory,
  mapOf,
  must,
  ofType,
  type Rule,
  withMethods,
} from '../schemas/options.ts';

type SchemaOptions = kernel.KindOptions<AnyStateMachine>;

const callback = ofType('function');
const unlisted = <Name extends string>(...names: Name[]) =>
  Object.fromEntries(names.map((name) => [name, hidden])) as Record<Name, Rule>;

const ADMISSION = fields({
  mutate: callback,
  validate: callback,
  reserve: callback,
  operations: arrayOf(ofType('string')),
  ...unlisted('name', 'isActive', 'order', 'kinds'),
});
const SUBRESOURCE = fields({ update: callback, validate: callback, ...unlisted('perform', 'writesStatus') });

const SHARED = {
  machine: mandatory(withMethods('transition', 'getInitialSnapshot')),
  status: callback,
  reply: callback,
  replyIfMissing: callback,
  owns: arrayOf(anyObject),
  watches: arrayOf(anyObject),
  observe: callback,
  needsReconcile: callback,
  statusOwnership: fields({
    clientFields: arrayOf(ofType('string')),
    ownConditions: arrayOf(ofType('string')),
  }),
  admission: described({ ...ADMISSION, expected: 'an array of objects, or one object' }, (value, ...at) =>
    (Array.isArray(value) ? arrayOf(ADMISSION) : ADMISSION)(value, ...at),
  ),
  subresources: both(
    must('an object', (given) => isPlainObject(given) && !(Symbol.iterator in given)),
    eachValue(SUBRESOURCE),
  ),
  beforeRequest: callback,
  checkStep: callback,
  upgrades: kernel.KIND_OPTIONS.fields.upgrades,
  limits: kernel.KIND_OPTIONS.fields.limits,
  // Troupe sets these, and a program can spread one definition into another.
  ...unlisted('layout', 'stepper', 'invocations', 'release', 'announced', 'replies', 'publicContext'),
  ...unlisted(
    'fields',
    'source',
    'dataSchema',
    'dataUse',
    'publicLog',
    'publicProgress',
    'presence',
    'eventCodec',
    'handlers',
    'log',
    'initialSpec',
    'subscribes',
    'lifecycle',
    'keyRetention',
    'crd',
    'packing',
    'firstVersion',
  ),
  ...unlisted(
    'isPlain',
    'isHosted',
    'isTerminating',
    'usage',
    'keptLogs',
    'streamTargets',
    'reconcilePauseMs',
  ),
};

export const ACTOR_OPTIONS = fields<kernel.ActorDefinition>({
  kind: mandatory(anyObject),
  decodeEvent: mandatory(callback),
  effects: mandatory(mapOf(callback)),
  ...SHARED,
});

export const SCHEMA_KIND_OPTIONS = fields<SchemaOptions>({
  schema: mandatory(anyObject),
  events: withMethods('decode', 'validate'),
  effects: mapOf(callback),
  ...SHARED,
});

/** The low-level form of a definition, which every host of the cluster must be given. Prefer `defineKind`. */
export function defineActor(definition: kernel.ActorDefinition): kernel.ActorDefinition {
  checkDefinition(ACTOR_OPTIONS, definition, definition?.kind?.kind ?? 'defineActor');
  return kernel.defineActor(definition);
}

/**
 * Defines a kind whose objects are actors that run an xstate machine.
 *
 * @example
 * const machine = createMachine({ initial: 'held', states: { held: { on: { pay: 'paid' } }, paid: {} } });
 * const Booking = defineKind({ kind: 'Booking', machine, expireAfter: { idle: '24h' } });
 */
export const defineKind = ((options: SchemaOptions) => {
  if (options?.schema?.plural !== undefined)
    checkDefinition(SCHEMA_KIND_OPTIONS, options, options.schema.kind);
  return kernel.defineKind(options);
}) as typeof kernel.defineKind;
