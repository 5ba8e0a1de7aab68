// The kind BulkOperation, messaging.troupe.dev/v1: one verb, applied once to each selected actor of a user's kind.
import type * as t from 'io-ts';
import { age, name } from './columns/column.ts';
import { CAUSE_ID } from './custom/failures.ts';
import { orElse } from './errors.ts';
import type { Findings } from './findings.ts';
import { isPlainObject, sameJson } from './json.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { type KubeObject, objectOf } from './object.ts';
import { choice, flag, int32, int64, text, time } from './scalars.ts';
import { list, struct } from './shape.ts';

/** The NATS verbs that an operation can apply. */
export const BULK_VERBS = [
  'retry',
  'cancel',
  'edit',
  'send',
  'pause',
  'resume',
  'delete',
  'forcedelete',
  'erase',
] as const;
export type BulkVerb = (typeof BULK_VERBS)[number];

export const DEFAULT_RATE = 200;
export const MAX_RATE = 100_000;
const MAX_BODY_BYTES = 64 * 1024;
const MAX_SELECTOR_BYTES = 16 * 1024;
const CRITERIA = ['labelSelector', 'fieldSelector', 'cause'] as const;
const CHANGEABLE: ReadonlySet<string> = new Set(['rate', 'cancelled']);

const bulkOperationSpec = struct(
  'BulkOperationSpec',
  {
    kind: meta(text, "The name of the CustomResourceDefinition of the actors' kind."),
    verb: meta(choice(...BULK_VERBS), 'The NATS verb that each actor gets.'),
  },
  {
    body: meta(text, 'The event of `send`, or the state and context of `edit`, as JSON.'),
    labelSelector: meta(text, 'Selects the actors by their labels.'),
    fieldSelector: meta(text, 'Selects the actors by their fields, as in a list.'),
    cause: meta(text, 'Selects the actors that have a failure or a dead letter with this cause.'),
    all: meta(flag, 'Selects every actor. Required without a selector or a cause.'),
    allNamespaces: meta(flag, "Selects in all namespaces, instead of the operation's own."),
    dryRun: meta(flag, 'Only counts the actors.'),
    rate: meta(
      int32,
      `The maximum number of actors per second. It can be changed. Default: ${DEFAULT_RATE}.`,
    ),
    cancelled: meta(flag, 'Set it to stop the operation. What has been applied is not undone.'),
    username: meta(text, 'The creator, whose permissions apply. Set by the server.'),
    groups: meta(list(text), 'The groups of the creator. Set by the server.'),
  },
);

const bulkFailure = struct(
  'BulkFailure',
  {
    name: meta(text, 'The name of the actor, or of a dead letter that has no receiver.'),
    code: meta(text, 'The error code.'),
    message: meta(text, 'The text of the error.'),
  },
  { namespace: meta(text, 'Its namespace.') },
);

const bulkOperationStatus = struct(
  'BulkOperationStatus',
  {},
  {
    phase: meta(
      choice('Selecting', 'Running', 'Succeeded', 'Failed', 'Cancelled'),
      'Failed if it failed for any actor, or could not go on.',
    ),
    actors: meta(int64, 'The number of selected actors.'),
    messages: meta(int64, 'For `retry`: the number of selected dead letters.'),
    needsReview: meta(int64, 'For `retry`: the number of listed dead letters that it skips.'),
    callerLeft: meta(
      int64,
      'For `retry`: the number of selected calls whose clients had left, and may have repeated them.',
    ),
    succeeded: meta(int64, 'The number of actors to which the verb was applied.'),
    unconfirmed: meta(int64, 'How many of those accepted a call whose end the operation did not see.'),
    unchanged: meta(int64, 'The number of actors that had nothing to do, or did not handle the event.'),
    skipped: meta(int64, 'The number of actors that were gone, or no longer matched, when their turn came.'),
    failed: meta(int64, 'The number of actors for which the verb failed.'),
    failures: meta(list(bulkFailure), 'The first 20 of them.'),
    message: meta(text, 'Why the operation waits, or why it could not go on.'),
    completionTime: meta(time, 'When it ended.'),
  },
);

export type BulkOperationSpec = t.TypeOf<typeof bulkOperationSpec>;
export type BulkOperation = KubeObject<BulkOperationSpec, t.TypeOf<typeof bulkOperationStatus>>;

/** An actor for which an operation failed. */
export interface BulkFailure {
  readonly name: string;
  readonly namespace?: string;
  readonly code: string;
  readonly message: string;
}

export interface BulkCounts {
  /** The number of selected actors. */
  readonly actors: number;
  /** For `retry`: the number of selected dead letters. */
  readonly messages: number;
  /** For `retry`: the number of listed dead letters that it skips. Absent if there are none. */
  readonly needsReview?: number;
  /** Those of `messages` whose clients had stopped waiting, and may have repeated them. Absent if there are none. */
  readonly callerLeft?: number;
  readonly succeeded: number;
  /** Those of `succeeded` that accepted a call whose end the operation did not see. Absent if there are none. */
  readonly unconfirmed?: number;
  /** Those that had nothing to do, or did not handle the event. */
  readonly unchanged: number;
  /** Those that were gone, or no longer matched, when their turn came. */
  readonly skipped: number;
  readonly failed: number;
  /** The first 20 that failed. */
  readonly failures: readonly BulkFailure[];
}

export const NO_COUNTS: BulkCounts = {
  actors: 0,
  messages: 0,
  succeeded: 0,
  unchanged: 0,
  skipped: 0,
  failed: 0,
  failures: [],
};

/** The number of actors whose turn is over. */
export function doneCount(counts: Partial<BulkCounts> = {}): number {
  const { succeeded = 0, unchanged = 0, skipped = 0, failed = 0 } = counts;
  return succeeded + unchanged + skipped + failed;
}

export const bulkOperationKind: Kind<'bulkoperations', BulkOperation> = {
  kind: 'BulkOperation',
  apiVersion: 'messaging.troupe.dev/v1',
  plural: 'bulkoperations',
  singular: 'bulkoperation',
  shortNames: [],
  namespaced: true,
  categories: [],
  columns: [
    name,
    { header: 'Kind', cell: ({ spec }) => spec?.kind.split('.')[0] ?? '' },
    { header: 'Verb', cell: ({ spec }) => `${spec?.verb}${spec?.dryRun ? ' (dry run)' : ''}` },
    { header: 'Phase', cell: ({ status }) => status?.phase ?? '' },
    { header: 'Done', cell: ({ status }) => `${doneCount(status)}/${status?.actors ?? 0}` },
    { header: 'Failed', cell: ({ status }) => String(status?.failed ?? 0) },
    age,
    { header: 'Message', wide: true, cell: ({ status }) => status?.message ?? '' },
  ],
  selectableFields: ['spec.kind', 'spec.verb', 'status.phase'],
  codec: meta(
    objectOf('BulkOperation', 'messaging.troupe.dev/v1', bulkOperationSpec, bulkOperationStatus),
    'Applies one verb to each selected actor of a kind, once.',
  ),
  defaults(object) {
    if (object.spec) object.spec.rate ??= DEFAULT_RATE;
    return object;
  },
  rules({ spec }, findings) {
    if (!spec) return findings.required('spec');
    checkSelection(spec, findings);
    checkBody(spec, findings);
    if (spec.rate! < 1 || spec.rate! > MAX_RATE)
      findings.invalid('spec.rate', spec.rate, `must be between 1 and ${MAX_RATE}`);
  },
  updateRules({ spec: before }, { spec: after }, findings) {
    for (const field of new Set(Object.keys({ ...before, ...after })) as Set<keyof BulkOperationSpec>)
      if (!CHANGEABLE.has(field) && !sameJson(before?.[field], after?.[field]))
        findings.forbidden(`spec.${field}`, 'field is immutable');
    if (before?.cancelled && !after?.cancelled)
      findings.forbidden('spec.cancelled', 'a cancelled operation cannot continue');
  },
};

function checkSelection(spec: BulkOperationSpec, findings: Findings): void {
  const given = CRITERIA.filter((field) => spec[field] !== undefined);
  for (const field of given) {
    const value = spec[field]!;
    if (/^[\s,]*$/.test(value)) findings.invalid(`spec.${field}`, value, 'may not be empty');
    if (Buffer.byteLength(value) > MAX_SELECTOR_BYTES) findings.tooLong(`spec.${field}`, MAX_SELECTOR_BYTES);
  }
  if (spec.cause && !CAUSE_ID.test(spec.cause))
    findings.invalid('spec.cause', spec.cause, 'must be the ID of a cause: 8 hexadecimal digits');
  if (spec.all && given.length > 0) findings.forbidden('spec.all', `may not be set with ${given[0]}`);
  if (!spec.all && given.length === 0)
    findings.required('spec.all', 'must be true without labelSelector, fieldSelector or cause');
}

function checkBody({ verb, body }: BulkOperationSpec, findings: Findings): void {
  const takesBody = verb === 'send' || verb === 'edit';
  if (body === undefined) {
    if (takesBody) findings.required('spec.body', `${verb} needs one`);
  } else if (!takesBody) findings.forbidden('spec.body', `${verb} takes none`);
  else if (Buffer.byteLength(body) > MAX_BODY_BYTES) findings.tooLong('spec.body', MAX_BODY_BYTES);
  else if (!isPlainObject(orElse(undefined, () => JSON.parse(body))))
    findings.forbidden('spec.body', 'must be a JSON object');
}
