// The kind DeadLetter, messaging.troupe.dev/v1: a message of a user's actor that could not be applied or delivered.

import type * as t from 'io-ts';
import { mayBeAnswered } from '../migrations/objects/dead-letters.ts';
import { age, name } from './columns/column.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { type KubeObject, objectOf } from './object.ts';
import { choice, flag, int32, int64, text } from './scalars.ts';
import { list, struct } from './shape.ts';

const receiver = struct(
  'DeadLetterReceiver',
  {
    kind: meta(text, 'The name of its CustomResourceDefinition.'),
    name: meta(text, 'The name of its object.'),
  },
  {
    namespace: meta(text, 'Its namespace.'),
    uid: meta(
      text,
      'The UID of the actor that gave up on the message. If it is also the sender, no other actor gets it.',
    ),
  },
);

const streamMessage = struct(
  'DeadLetterStreamMessage',
  { stream: meta(text, 'The name of the stream.'), sequence: meta(int64, 'Its number in the stream.') },
  {
    subject: meta(text, 'Its subject.'),
    data: meta(text, 'Its data, in base64.'),
    headers: meta(text, 'If it has led to no event: its headers, as JSON.'),
    timeMicros: meta(
      int64,
      'If it has led to no event: when it was stored, in microseconds since the epoch.',
    ),
  },
);

const onRefused = struct(
  'DeadLetterOnRefused',
  {
    sender: meta(text, 'The key of the actor that sent the message.'),
    method: meta(text, 'The name of its mutation or handler.'),
  },
  {},
);

const namedCall = struct(
  'DeadLetterCall',
  {
    kind: meta(text, "The name of the receiver's CustomResourceDefinition."),
    id: meta(text, "The receiver's ID."),
    method: meta(text, 'The method, or the type of the event.'),
    outcome: meta(
      choice('applied', 'unknown', 'failed'),
      'It is `unknown` if no result was stored, so the call may be applied.',
    ),
  },
  { namespace: meta(text, "The receiver's namespace."), message: meta(text, 'Why it failed.') },
);

const deadLetterSpec = struct(
  'DeadLetterSpec',
  {
    kind: meta(text, 'The CustomResourceDefinition of the kind whose service gave up on the message.'),
    origin: meta(choice('client', 'actor', 'stream', 'invocation'), 'What sent the message.'),
    code: meta(text, 'The error code of the last failure.'),
  },
  {
    message: meta(text, 'The text of the last failure.'),
    stack: meta(text, 'Up to 10 frames of the exception, if one is the cause.'),
    release: meta(text, 'The ID of the release in which it failed.'),
    sender: meta(text, 'The key of the actor that sent it.'),
    caller: meta(text, 'The end user who sent it. It is removed if a limited user writes the spec.'),
    receiver: meta(receiver, 'The actor that it was sent to.'),
    type: meta(text, 'The type of the event, or the subject of the publication.'),
    event: meta(text, 'The event, as JSON.'),
    packedEvent: meta(text, 'In place of an `event` that would not fit: its JSON, deflated and in base64.'),
    parts: meta(
      int32,
      'The number of further dead letters, `NAME-1` and so on, that hold its `packedEvent`.',
    ),
    partOf: meta(text, 'It only holds a piece of the `packedEvent` of the dead letter with this name.'),
    run: meta(text, "For a handler's call: its idempotency key and the calls that it has made, as JSON."),
    dueAt: meta(
      int64,
      'For the call of a timer or a schedule: when it was due, in milliseconds since the epoch.',
    ),
    onRefused: meta(
      onRefused,
      'The method that is called if a mutation or a handler refuses its redelivery.',
    ),
    handled: meta(
      flag,
      'Its sender has handled the refusal in `outbox.failed`, so it is not listed as a failure.',
    ),
    publication: meta(text, 'The options of `publish`, as JSON.'),
    streamMessage: meta(streamMessage, 'The message that the event came from.'),
    truncated: meta(flag, 'The event, the publication or the data was too large to keep.'),
    redeliveries: meta(int32, 'The number of redeliveries that were refused.'),
    order: meta(int64, 'The revision that it had before the first of those.'),
    calls: meta(
      list(namedCall),
      'Up to 20 calls that the work has made to other actors, or that `review` is about.',
    ),
    moreCalls: meta(int32, 'The number of such calls that `calls` does not name.'),
    review: meta(
      choice('SkippedCall', 'UnawaitedCall', 'PartlyApplied', 'Omitted'),
      'Why work that has ended is listed. Such an entry cannot be redelivered.',
    ),
    omitted: meta(int64, 'The number of entries for review that the limits have deleted.'),
    callerLeft: meta(flag, 'A client had stopped waiting for this call, and may have repeated it.'),
    final: meta(
      choice('Answered', 'Reported', 'Refused'),
      'Why `retry` skips it: a caller got the error, its sender was told of the failure, or its receiver refused it.',
    ),
  },
);

export type DeadLetterSpec = t.TypeOf<typeof deadLetterSpec>;
export type DeadLetter = KubeObject<DeadLetterSpec>;

/** A call that a handler or an effect has made to another actor. */
export interface NamedCall {
  /** Such as `wallets.actors.troupe.dev`. */
  readonly kind: string;
  readonly namespace?: string;
  readonly id: string;
  readonly method: string;
  /** It is `unknown` if no result was stored, so the call may be applied. */
  readonly outcome: 'applied' | 'unknown' | 'failed';
  /** Why it failed. */
  readonly message?: string;
}

export interface NamedCalls {
  /** Up to 20 calls that the work has made to other actors. Queries do not count. */
  readonly calls?: NamedCall[];
  /** The number of such calls that `calls` does not name. */
  readonly moreCalls?: number;
}

export const MAX_NAMED_CALLS = 20;

export type ReviewReason = Exclude<DeadLetterSpec['review'], 'Omitted' | undefined>;

/** Turns the dead letter of a call into an entry for review, when its caller gets the error after all. */
export const LIST_FOR_REVIEW = {
  type: 'object.patch',
  body: { spec: { final: 'Reported', review: 'PartlyApplied', run: null, callerLeft: null } },
} as const;

/** The annotation on a kind's definition with the milliseconds for which the limits spare its dead letters. */
export const DEAD_LETTER_RETENTION = 'troupe.dev/dead-letter-retention-ms';

/** The annotation on a client's refused message that has the limits of copies. Those that 0.6.0 stores lack it. */
export const COPY = 'troupe.dev/copy';

/** An event has at most 1 MiB, and a part 256 KiB. A smaller NATS message limit lowers both. */
const MAX_PARTS = 16;

/**
 * True if it only repeats an answer: an error that a caller has got, or the refusal of a client's message. Any other
 * can be the only copy of accepted work. A refusal that an operator has tried to redeliver is still wanted.
 * An entry for review counts too, since its work has ended.
 */
export function isCopy({ metadata, spec }: DeadLetter): boolean {
  if (spec?.review) return true;
  return spec?.final === 'Answered' || (metadata.annotations?.[COPY] === 'true' && !spec?.redeliveries);
}

/** False if `retry` skips it, so that only a user who names it sends it again. */
export function isRetried({ spec }: DeadLetter): boolean {
  return spec?.code !== 'FORBIDDEN' && spec?.final === undefined && !mayBeAnswered(spec) && !spec?.partOf;
}

/** The names of the dead letters that hold the event of this one, in order. */
export function partNames(name: string, parts = 0): string[] {
  return Array.from({ length: Math.min(parts, MAX_PARTS) }, (_, index) => `${name}-${index + 1}`);
}

/** The order of redelivery: that in which they were stored. */
export function orderOf({ spec, metadata }: DeadLetter): number {
  return spec?.order ?? Number(metadata.resourceVersion);
}

function receiverText({ spec }: DeadLetter): string {
  return spec?.receiver ? `${spec.receiver.kind.split('.')[0]}/${spec.receiver.name}` : '<none>';
}

export const deadLetterKind: Kind<'deadletters', DeadLetter> = {
  kind: 'DeadLetter',
  apiVersion: 'messaging.troupe.dev/v1',
  plural: 'deadletters',
  singular: 'deadletter',
  shortNames: [],
  namespaced: true,
  categories: [],
  status: 'none',
  columns: [
    name,
    { header: 'Receiver', cell: receiverText },
    { header: 'Type', cell: ({ spec }: DeadLetter) => spec?.type ?? '<none>' },
    { header: 'Code', cell: ({ spec }: DeadLetter) => spec?.code ?? '' },
    age,
    { header: 'Message', wide: true, cell: ({ spec }: DeadLetter) => spec?.message ?? '' },
  ],
  selectableFields: [
    'spec.kind',
    'spec.origin',
    'spec.code',
    'spec.type',
    'spec.review',
    'spec.receiver.kind',
    'spec.receiver.name',
  ],
  codec: meta(
    objectOf('DeadLetter', 'messaging.troupe.dev/v1', deadLetterSpec),
    'A message of an actor that could not be applied or delivered.',
  ),
  rules({ metadata, spec }: DeadLetter, findings) {
    if (!spec) findings.required('spec');
    if (spec?.partOf !== undefined && !metadata.name?.startsWith(`${spec.partOf}-`))
      findings.invalid('spec.partOf', spec.partOf, 'must be the start of metadata.name');
  },
};

/** The ID of each redelivered message starts with this. */
export const REDELIVERY_ID = 'redeliver-';
