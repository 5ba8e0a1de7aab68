// Validates each option of a user's kind by itself. What depends on the machine or on another option is checked where
// the option is translated.
import { isStandardSchema } from '../../../schemas/custom/standard-schema.ts';
import { isPlainObject } from '../../../schemas/json.ts';
import {
  anyObject,
  arrayOf,
  atLeast,
  both,
  checkedLater,
  described,
  eachValue,
  fields,
  limit,
  mandatory,
  must,
  nullable,
  ofType,
  oneOf,
  type Rule,
  when,
} from '../../../schemas/options.ts';
import type { PresenceEvents, StreamSubscription } from '../../machines/index.ts';
import { UPGRADE_NAME } from '../../machines/index.ts';
import type { ActorLimits, RecordUpgrade } from '../../runtime/index.ts';
import type { RequestIdOptions } from './request-ids.ts';
import { OPERATIONS, type UserAdmission, type UserScale } from './user-admission.ts';
import type { Options } from './user-options.ts';
import { isCodec, retentionMsOf } from './user-schema.ts';

const isFunction = (value: unknown) => typeof value === 'function';
const [callback, string] = [ofType('function'), ofType('string')];
/** Validated with the kind's CustomResourceDefinition. */
const [name, names, jsonPath] = [
  checkedLater('a string'),
  checkedLater('an array of strings'),
  checkedLater('a JSONPath'),
];
const related = must(
  "a built-in kind's name or a result of defineKind",
  (kind) => typeof kind === 'string' || isPlainObject(kind),
);
const perActor = checkedLater('a constant, or a function of the state');
const byName = (rule: Rule) => nullable(both(anyObject, eachValue(rule)));

/** For a rule whose error has a text of its own. */
const worded = (expected: string, isValid: (value: unknown) => boolean, detail: string) =>
  described({ expected }, (value, path, findings) => isValid(value) || findings.invalid(path, value, detail));

const codec = worded(
  'an io-ts codec or a Standard Schema',
  isCodec,
  'is invalid: spec and events must be io-ts codecs or Standard Schemas',
);
const hook = worded('a function', isFunction, 'is invalid: hooks must be functions');

const LIMITS = fields<ActorLimits>({
  mailbox: atLeast(1),
  idleMs: atLeast(0),
  intensity: atLeast(0),
  periodMs: atLeast(0),
});
const UPGRADE = fields<RecordUpgrade>({
  name: UPGRADE_NAME,
  up: mandatory(callback),
  down: mandatory(callback),
});
const CONCURRENCY = fields({ total: limit, actors: byName(limit), releaseWhileWaiting: ofType('boolean') });

export const KIND_OPTIONS = fields<Options>({
  kind: mandatory(string),
  machine: mandatory(checkedLater('an xstate 5 machine')),
  group: name,
  version: name,
  plural: name,
  shortNames: names,
  categories: names,
  namespaced: ofType('boolean'),
  spec: codec,
  events: codec,
  contextSchema: must('a Standard Schema', isStandardSchema),
  createOnMessage: ofType('boolean', 'function'),
  effects: byName(callback),
  status: nullable(callback),
  publicContext: callback,
  publicLog: ofType('function'),
  publicProgress: ofType('boolean'),
  presence: fields<PresenceEvents>({ joined: mandatory(string), left: mandatory(string) }),
  selectableFields: nullable(arrayOf(string, 'an array of strings')),
  expireAfter: nullable(fields({ idle: perActor, final: perActor })),
  schedules: byName(fields({ cron: perActor, timeZone: perActor, event: checkedLater('an event') })),
  replies: worded(
    'an object',
    (all) => isPlainObject(all) && Object.values(all).every(isFunction),
    'must have a function for each event type',
  ),
  log: must('the result of defineLog', (log) => isPlainObject(log) && isFunction(log.append)),
  deadLetterRetention: must(
    'a duration of at least "1h"',
    (value) => Number(retentionMsOf(value)) >= 3_600_000,
  ),
  requestIds: fields<RequestIdOptions>({
    retention: checkedLater('a duration'),
    maxBytes: checkedLater('a whole number'),
    rerunFailed: ofType('boolean'),
  }),
  subscribes: arrayOf(
    fields<StreamSubscription>({
      stream: mandatory(string),
      subject: string,
      actor: mandatory(callback),
      event: callback,
    }),
  ),
  owns: nullable(arrayOf(related, "an array of built-in kinds' names and results of defineKind")),
  watches: nullable(arrayOf(fields({ kind: mandatory(related), references: callback, selector: callback }))),
  admission: fields<UserAdmission<unknown>>({
    mutate: hook,
    validate: hook,
    operations: when(Boolean, arrayOf(oneOf(...OPERATIONS), `an array of ${OPERATIONS.join(', ')}`)),
  }),
  subresources: both(anyObject, eachValue(fields({ update: mandatory(callback) }))),
  scale: fields<UserScale>({ specPath: jsonPath, statusPath: jsonPath, selectorPath: jsonPath }),
  columns: arrayOf(fields({ name, path: mandatory(both(jsonPath, string)), wide: ofType('boolean') })),
  upgrades: arrayOf(UPGRADE),
  limits: nullable(LIMITS),
  concurrency: described({ ...CONCURRENCY, expected: `${limit.expected}, or an object` }, (value, ...at) =>
    (isPlainObject(value) ? CONCURRENCY : limit)(value, ...at),
  ),
  crashLimit: limit,
});
