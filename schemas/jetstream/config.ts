// The fields of JetStream's stream, consumer and bucket configurations, under the names that JetStream gives them.
import { meta } from '../meta.ts';
import { nanosOf, parseQuantity } from '../quantity.ts';
import { choice, flag, int32, int64, text, time } from '../scalars.ts';
import {
  type AnyShape,
  type Fields,
  ListShape,
  list,
  map,
  ScalarShape,
  StructShape,
  struct,
} from '../shape.ts';
import { daysAdvice, parseDuration } from '../time.ts';

/** A configuration in the form of the JetStream API. */
export type Config = Readonly<Record<string, unknown>>;

/** By the name of a shape: converts its text form to the integer that JetStream expects. */
const PARSERS: Readonly<Record<string, (given: string) => number | undefined>> = {
  Duration(given) {
    const ms = /^\d+$/.test(given) ? undefined : parseDuration(given);
    return ms === undefined ? undefined : Math.round(ms * 1e6);
  },
  Size(given) {
    const parsed = parseQuantity(given);
    return parsed.ok ? Number(nanosOf(parsed.canonical) / 1_000_000_000n) : undefined;
  },
};

function amount(name: string, min: number, rule: string): ScalarShape<number | string> {
  return new ScalarShape<number | string>({
    name,
    type: 'int-or-string',
    format: 'int-or-string',
    zero: 0,
    read(given, path, findings) {
      const value = typeof given === 'string' ? PARSERS[name]!(given) : given;
      if (typeof value === 'number' && Number.isInteger(value) && value >= min && value < 2 ** 63)
        return given as number | string;
      findings.wrongType(path, given, name === 'Duration' ? rule + daysAdvice(given) : rule);
      return 0;
    },
  });
}

const duration = amount('Duration', 0, 'must be a duration such as 30s or 24h, or a number of nanoseconds');
const size = amount('Size', -1, 'must be a size such as 64Mi, a number of bytes, or -1');

const transform = struct(
  'NatsSubjectTransform',
  {},
  {
    src: meta(text, 'The subjects to change.'),
    dest: meta(text, 'The new subject. It can use the wildcards of src.'),
  },
);
const source = struct(
  'NatsStreamSource',
  { name: meta(text, 'The stream to copy from, or in a NatsBucket the bucket.') },
  {
    opt_start_seq: meta(int64, 'The first sequence number to copy.'),
    opt_start_time: meta(time, 'The time to copy from.'),
    filter_subject: meta(text, 'Copies only the messages that match this subject.'),
    subject_transforms: meta(
      list(transform),
      'Selects subjects and renames them, instead of filter_subject.',
    ),
    external: meta(
      struct(
        'NatsExternalStream',
        { api: meta(text, 'The prefix of its JetStream API, such as $JS.hub.API.') },
        { deliver: meta(text, 'The prefix of the subjects on which its messages arrive.') },
      ),
      'How to reach a stream in another account or domain.',
    ),
  },
);

const STORAGE_FIELDS = {
  description: meta(text, 'A note for people. Troupe appends the cluster and the object that manage it.'),
  max_bytes: meta(size, 'The most data to keep, such as 1Gi. Default: no limit.'),
  storage: meta(choice('file', 'memory'), 'Where the data is kept. It cannot be changed. Default: file.'),
  num_replicas: meta(
    int32,
    "The number of NATS servers with a copy. Default: as many as the cluster's objects have.",
  ),
  placement: meta(
    struct(
      'NatsPlacement',
      {},
      {
        cluster: meta(text, 'Name of a NATS cluster.'),
        tags: meta(list(text), 'Tags that each of the servers must have.'),
      },
    ),
    'Which NATS servers may hold the data.',
  ),
  mirror: meta(
    source,
    'A stream or bucket to copy with its sequence numbers. A mirror takes no other messages.',
  ),
  sources: meta(list(source), 'Streams or buckets whose messages are copied into this one.'),
  republish: meta(
    struct(
      'NatsRepublish',
      { dest: meta(text, 'The subject to publish to. It can use the wildcards of src.') },
      {
        src: meta(text, 'The stored subjects to publish again. Default: all.'),
        headers_only: meta(flag, 'Publishes the headers and size of each message, without its body.'),
      },
    ),
    'Publishes each message to another subject after it is stored.',
  ),
  metadata: meta(map(text), 'Your own keys and values, which JetStream stores with the configuration.'),
};

export const STREAM_FIELDS = {
  name: meta(text, 'The name of the stream. Default: that of the object.'),
  subjects: meta(list(text), 'The subjects whose messages it stores. They can have wildcards.'),
  retention: meta(
    choice('limits', 'interest', 'workqueue'),
    'A message stays until a limit (the default), until all consumers have acknowledged it, or until one has.',
  ),
  discard: meta(
    choice('old', 'new'),
    'At a limit, old (the default) removes the oldest messages, and new refuses the publisher.',
  ),
  discard_new_per_subject: meta(
    flag,
    'With discard: new, also refuses a message whose subject is at max_msgs_per_subject.',
  ),
  max_consumers: meta(int32, 'The most consumers that it can have.'),
  max_msgs: meta(int64, 'The most messages to keep. Default: no limit.'),
  max_msgs_per_subject: meta(int64, 'The most messages to keep for each subject. Default: no limit.'),
  max_msg_size: meta(size, 'The largest message that it accepts, such as 64Ki.'),
  max_age: meta(duration, 'How long a message is kept, such as 168h for a week. Default: no limit.'),
  duplicate_window: meta(
    duration,
    'How long a second message with the same Nats-Msg-Id is dropped. Default: 2m, or max_age if that is shorter.',
  ),
  ...STORAGE_FIELDS,
  no_ack: meta(flag, 'If true, publishers get no acknowledgement.'),
  compression: meta(choice('none', 's2'), 'How its files are compressed. Default: none.'),
  first_seq: meta(int64, 'The sequence number at which a new stream starts.'),
  subject_transform: meta(transform, 'Changes the subject of a message before it is stored.'),
  allow_direct: meta(flag, 'Lets any replica answer a read of a message, even one that is behind.'),
  mirror_direct: meta(flag, 'Lets this mirror answer direct reads of the stream that it copies.'),
  deny_delete: meta(flag, 'Refuses requests to delete a message. It cannot be turned off again.'),
  deny_purge: meta(flag, 'Refuses requests to purge the stream. It cannot be turned off again.'),
  allow_rollup_hdrs: meta(
    flag,
    'Lets a message with Nats-Rollup replace the earlier ones of its subject or of the stream.',
  ),
  consumer_limits: meta(
    struct(
      'NatsConsumerLimits',
      {},
      {
        inactive_threshold: meta(duration, 'How long a consumer is kept without a worker.'),
        max_ack_pending: meta(int32, 'The most unacknowledged messages of a consumer.'),
      },
    ),
    'Defaults and upper bounds for its consumers.',
  ),
  allow_msg_ttl: meta(flag, 'Lets a message set its own lifetime with Nats-TTL.'),
  subject_delete_marker_ttl: meta(
    duration,
    'Leaves a marker for this long when the last message of a subject expires.',
  ),
  allow_msg_counter: meta(flag, 'Makes each subject a counter, which messages change with Nats-Incr.'),
  allow_atomic: meta(flag, 'Accepts batches of messages that are stored together or not at all.'),
  allow_batched: meta(flag, 'Accepts batches of messages with flow control, which are not atomic.'),
  allow_msg_schedules: meta(flag, 'Accepts messages with Nats-Schedule, which the server publishes later.'),
  persist_mode: meta(
    choice('default', 'async'),
    'With async, a message is acknowledged before it is written, so a crash can lose it.',
  ),
};

export const CONSUMER_FIELDS = {
  durable_name: meta(text, 'The name of the consumer. Default: that of the object.'),
  description: meta(text, 'A note for people. Troupe appends the cluster and the object that manage it.'),
  deliver_policy: meta(
    choice('all', 'last', 'new', 'by_start_sequence', 'by_start_time', 'last_per_subject'),
    'Where in the stream a new consumer starts. Default: all.',
  ),
  opt_start_seq: meta(int64, 'The first sequence number, for by_start_sequence.'),
  opt_start_time: meta(time, 'The time to start from, for by_start_time.'),
  ack_policy: meta(
    choice('explicit', 'all', 'none'),
    'Whether workers acknowledge each message, the newest for all before it, or none. Default: explicit.',
  ),
  ack_wait: meta(
    duration,
    'How long a worker has to acknowledge a message before it is delivered again. Default: 30s.',
  ),
  max_deliver: meta(int32, 'The most deliveries of one message. Default: no limit.'),
  backoff: meta(
    list(duration),
    'The time to acknowledge each delivery in turn, instead of ack_wait. The last one repeats.',
  ),
  filter_subject: meta(text, 'Delivers only the messages that match this subject.'),
  filter_subjects: meta(list(text), 'Several subjects that do not overlap, instead of filter_subject.'),
  replay_policy: meta(
    choice('instant', 'original'),
    'With original, messages are delivered at the pace at which they arrived. Default: instant.',
  ),
  rate_limit_bps: meta(int64, 'The most bits a second that a push consumer delivers.'),
  sample_freq: meta(text, 'The share of acknowledgements to report as metrics, such as 10%.'),
  max_waiting: meta(int32, 'The most pull requests that can wait. Default: 512.'),
  max_ack_pending: meta(int32, 'Delivery pauses while this many messages are unacknowledged. Default: 1000.'),
  headers_only: meta(flag, 'Delivers the headers and size of each message, without its body.'),
  max_batch: meta(int32, 'The most messages that one pull request may ask for.'),
  max_expires: meta(duration, 'The longest time that one pull request may wait.'),
  max_bytes: meta(size, 'The most bytes that one pull request may ask for.'),
  deliver_subject: meta(
    text,
    'Makes it a push consumer, which sends to this subject. Without it, workers pull.',
  ),
  deliver_group: meta(text, 'The queue group whose members share the messages of a push consumer.'),
  flow_control: meta(flag, 'Makes a push consumer wait for a slow subscriber. It needs idle_heartbeat.'),
  idle_heartbeat: meta(duration, 'How often a push consumer without messages shows that it is alive.'),
  inactive_threshold: meta(
    duration,
    'JetStream deletes the consumer and its position after this long without a worker.',
  ),
  num_replicas: meta(
    int32,
    'The number of NATS servers with a copy of its position. Default: as many as its stream has.',
  ),
  mem_storage: meta(flag, 'Keeps its position in memory, even if the stream is in files.'),
  priority_groups: meta(list(text), 'The groups that pull requests name, for priority_policy.'),
  priority_policy: meta(
    choice('none', 'overflow', 'pinned_client', 'prioritized'),
    'How it chooses between waiting workers. With pinned_client, one gets all messages.',
  ),
  priority_timeout: meta(
    duration,
    'How long the pinned worker can go without pulling before another takes over.',
  ),
  metadata: meta(map(text), 'Your own keys and values, which JetStream stores with the configuration.'),
};

export const BUCKET_FIELDS = {
  bucket: meta(text, 'The name of the bucket. Default: that of the object.'),
  history: meta(int32, 'The number of values that it keeps for each key, from 1 to 64. Default: 1.'),
  ttl: meta(duration, 'How long a value is kept after it is written, such as 1h. Default: no limit.'),
  max_value_size: meta(size, 'The largest value that it accepts, such as 64Ki.'),
  compression: meta(flag, 'If true, its files are compressed.'),
  allow_direct: meta(
    flag,
    'Makes clients read keys with direct gets, which pods may not use. Default: false.',
  ),
  ...STORAGE_FIELDS,
};

/**
 * Converts valid fields to the form of the JetStream API. Unknown fields are dropped at every depth, because validation
 * has not seen them and the server reads field names in any case.
 */
export function configOf(fields: Fields, given: object): Config {
  const known = Object.entries(given).filter(
    ([name, value]) => Object.hasOwn(fields, name) && value !== undefined,
  );
  return Object.fromEntries(known.map(([name, value]) => [name, converted(fields[name]!, value)]));
}

function converted(shape: AnyShape, value: unknown): unknown {
  if (shape instanceof StructShape)
    return configOf({ ...shape.required, ...shape.optional }, value as object);
  if (shape instanceof ListShape) return (value as unknown[]).map((item) => converted(shape.items, item));
  return typeof value === 'string' && Object.hasOwn(PARSERS, shape.name)
    ? PARSERS[shape.name]!(value)
    : value;
}
