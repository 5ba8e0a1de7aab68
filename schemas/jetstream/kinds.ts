// The kinds NatsStream, NatsConsumer and NatsBucket.
import type * as t from 'io-ts';
import { conditionList } from '../condition-list.ts';
import type { Findings } from '../findings.ts';
import type { Kind } from '../kind.ts';
import { meta } from '../meta.ts';
import { type KubeObject, objectOf } from '../object.ts';
import { choice, flag, int64, text } from '../scalars.ts';
import { type Fields, type Shape, struct } from '../shape.ts';
import { BUCKET_FIELDS, CONSUMER_FIELDS, STREAM_FIELDS } from './config.ts';
import { JETSTREAM_GROUP } from './group.ts';
import { checkName, checkReach } from './reach.ts';

/** JetStream allows 4,096 bytes, and the name of the owner is appended. */
const MAX_DESCRIPTION_BYTES = 3_000;
const MAX_SOURCES = 64;

const account = choice('Application', 'Cluster');
const MANAGEMENT = {
  account: meta(
    account,
    'The NATS account. Default: Application if the cluster has one, and otherwise Cluster.',
  ),
  adopt: meta(flag, 'Takes over an existing one that was not created for this object.'),
  deletionPolicy: meta(
    choice('Retain', 'Delete'),
    'What deleting the object does with the data. Default: Retain.',
  ),
};

const streamSpec = struct('NatsStreamSpec', {}, { ...STREAM_FIELDS, ...MANAGEMENT });
const bucketSpec = struct('NatsBucketSpec', {}, { ...BUCKET_FIELDS, ...MANAGEMENT });
const consumerSpec = struct(
  'NatsConsumerSpec',
  { stream_name: meta(text, 'The name of the stream in JetStream.') },
  { ...CONSUMER_FIELDS, ...MANAGEMENT },
);

export type NatsStream = KubeObject<t.TypeOf<typeof streamSpec>>;
export type NatsBucket = KubeObject<t.TypeOf<typeof bucketSpec>>;
export type NatsConsumer = KubeObject<t.TypeOf<typeof consumerSpec>>;
/** An object of any of the three kinds. */
export type JetStreamObject = KubeObject<
  Pick<t.TypeOf<typeof streamSpec>, keyof typeof MANAGEMENT | 'description'>
>;

const STREAM_STATE = {
  messages: meta(int64, 'The number of stored messages.'),
  bytes: meta(int64, 'The size of the stored messages.'),
  first_seq: meta(int64, 'The sequence number of the oldest message.'),
  last_seq: meta(int64, 'The sequence number of the newest message.'),
  consumer_count: meta(int64, 'The number of its consumers.'),
  lag: meta(int64, 'The messages that it has yet to copy from its mirror or sources.'),
};
const CONSUMER_STATE = {
  lag: meta(int64, 'The messages that are undelivered or unacknowledged.'),
  num_pending: meta(int64, 'The messages that are not delivered yet.'),
  num_ack_pending: meta(int64, 'The messages that are delivered and not acknowledged.'),
  num_redelivered: meta(int64, 'The unacknowledged messages that were delivered more than once.'),
};

interface Description<Spec> {
  readonly kind: string;
  readonly summary: string;
  readonly spec: Shape<Spec>;
  readonly state: Fields;
  /** The field that names it in JetStream, and any others that identify it. */
  readonly identity: readonly [keyof Spec & string, ...(keyof Spec & string)[]];
  readonly columns: Readonly<Record<string, string>>;
  readonly rules: (spec: Spec, name: string, findings: Findings) => void;
}

function jetStreamKind<Spec extends NonNullable<JetStreamObject['spec']>>(given: Description<Spec>): Kind {
  const { kind, identity, columns } = given;
  const [apiVersion, singular] = [`${JETSTREAM_GROUP}/v1`, kind.toLowerCase()];
  const conditions = conditionList('NatsCondition', {});
  const status = struct(
    `${kind}Status`,
    {},
    { observedGeneration: int64, conditions, account, ...given.state },
  );
  const ready = (field: string) => `.status.conditions[?(@.type=="Ready")].${field}`;
  const identityOf = ({ metadata, spec }: KubeObject<Spec>, field: keyof Spec) =>
    spec![field] ?? (field === identity[0] ? metadata.name : undefined);
  return {
    kind,
    apiVersion,
    plural: `${singular}s`,
    singular,
    shortNames: [],
    namespaced: true,
    categories: ['jetstream'],
    codec: meta(objectOf(kind, apiVersion, given.spec, status), given.summary),
    printerColumns: [
      { name: 'State', type: 'string', jsonPath: ready('reason') },
      ...Object.entries(columns).map(([name, jsonPath]) => ({ name, type: 'string', jsonPath })),
      { name: 'Age', type: 'date', jsonPath: '.metadata.creationTimestamp' },
      { name: 'Account', type: 'string', jsonPath: '.status.account', priority: 1 },
      { name: 'Message', type: 'string', jsonPath: ready('message'), priority: 1 },
    ],
    rules(object: KubeObject<Spec>, findings) {
      const spec = object.spec!;
      const name = String(identityOf(object, identity[0]));
      checkName(name, spec[identity[0]] === undefined ? 'metadata.name' : `spec.${identity[0]}`, findings);
      if (Buffer.byteLength(spec.description ?? '') > MAX_DESCRIPTION_BYTES)
        findings.tooLong('spec.description', MAX_DESCRIPTION_BYTES);
      given.rules(spec, name, findings);
    },
    updateRules(before: KubeObject<Spec>, after: KubeObject<Spec>, findings) {
      for (const field of [...identity, 'account' as const]) {
        const value = identityOf(after, field);
        if (value !== identityOf(before, field))
          findings.invalid(`spec.${field}`, value, 'field is immutable');
      }
    },
  };
}

function checkStorage(spec: NonNullable<NatsStream['spec'] | NatsBucket['spec']>, findings: Findings): void {
  const count = spec.sources?.length ?? 0;
  if (count > MAX_SOURCES) findings.tooMany('spec.sources', count, MAX_SOURCES);
  else checkReach(spec, 'spec.', findings);
}

export const natsStreamKind = jetStreamKind({
  kind: 'NatsStream',
  summary: 'A JetStream stream.',
  spec: streamSpec,
  state: STREAM_STATE,
  identity: ['name'],
  columns: { Messages: '.status.messages', Bytes: '.status.bytes', Lag: '.status.lag' },
  rules: (spec, _name, findings) => checkStorage(spec, findings),
});

export const natsBucketKind = jetStreamKind({
  kind: 'NatsBucket',
  summary: 'A JetStream key-value bucket.',
  spec: bucketSpec,
  state: STREAM_STATE,
  identity: ['bucket'],
  columns: { Values: '.status.messages', Bytes: '.status.bytes', Lag: '.status.lag' },
  rules(spec, name, findings) {
    const { history = 1 } = spec;
    if (!/^[\w-]{1,252}$/.test(name))
      findings.invalid('spec.bucket', name, "must be at most 252 letters, digits, '-' or '_'");
    if (history < 1 || history > 64) findings.invalid('spec.history', history, 'must be between 1 and 64');
    checkStorage(spec, findings);
  },
});

export const natsConsumerKind = jetStreamKind({
  kind: 'NatsConsumer',
  summary: 'A durable consumer of a JetStream stream.',
  spec: consumerSpec,
  state: CONSUMER_STATE,
  identity: ['durable_name', 'stream_name'],
  columns: { Stream: '.spec.stream_name', Lag: '.status.lag', Unacknowledged: '.status.num_ack_pending' },
  rules(spec, _name, findings) {
    if (spec.stream_name) checkName(spec.stream_name, 'spec.stream_name', findings);
    checkReach(spec, 'spec.', findings);
  },
});
