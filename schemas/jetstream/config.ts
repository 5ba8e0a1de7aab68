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
import { parseDuration } from '../time.ts';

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
      findings.wrongType(path, given, rule);
      return 0;
    },
  });
}

const duration = amount('Duration', 0, 'must be a duration such as 30s or 24h, or a number of nanoseconds');
const size = amount('Size', -1, 'must be a size such as 64Mi, a number of bytes, or -1');

const transform = struct('NatsSubjectTransform', {}, { src: text, dest: text });
const source = struct(
  'NatsStreamSource',
  { name: text },
  {
    opt_start_seq: int64,
    opt_start_time: time,
    filter_subject: text,
    subject_transforms: list(transform),
    external: struct('NatsExternalStream', { api: text }, { deliver: text }),
  },
);

const STORAGE_FIELDS = {
  description: text,
  max_bytes: size,
  storage: choice('file', 'memory'),
  num_replicas: meta(int32, "Default: as many as the cluster's objects have."),
  placement: struct('NatsPlacement', {}, { cluster: text, tags: list(text) }),
  mirror: source,
  sources: list(source),
  republish: struct('NatsRepublish', { dest: text }, { src: text, headers_only: flag }),
  metadata: map(text),
};

export const STREAM_FIELDS = {
  name: meta(text, 'The name of the stream. Default: that of the object.'),
  subjects: list(text),
  retention: choice('limits', 'interest', 'workqueue'),
  discard: choice('old', 'new'),
  discard_new_per_subject: flag,
  max_consumers: int32,
  max_msgs: int64,
  max_msgs_per_subject: int64,
  max_msg_size: size,
  max_age: duration,
  duplicate_window: duration,
  ...STORAGE_FIELDS,
  no_ack: flag,
  compression: choice('none', 's2'),
  first_seq: int64,
  subject_transform: transform,
  allow_direct: flag,
  mirror_direct: flag,
  deny_delete: flag,
  deny_purge: flag,
  allow_rollup_hdrs: flag,
  consumer_limits: struct('NatsConsumerLimits', {}, { inactive_threshold: duration, max_ack_pending: int32 }),
  allow_msg_ttl: flag,
  subject_delete_marker_ttl: duration,
  allow_msg_counter: flag,
  allow_atomic: flag,
  allow_batched: flag,
  allow_msg_schedules: flag,
  persist_mode: choice('default', 'async'),
};

export const CONSUMER_FIELDS = {
  durable_name: meta(text, 'The name of the consumer. Default: that of the object.'),
  description: text,
  deliver_policy: choice('all', 'last', 'new', 'by_start_sequence', 'by_start_time', 'last_per_subject'),
  opt_start_seq: int64,
  opt_start_time: time,
  ack_policy: meta(choice('explicit', 'all', 'none'), 'Default: explicit.'),
  ack_wait: duration,
  max_deliver: int32,
  backoff: list(duration),
  filter_subject: text,
  filter_subjects: list(text),
  replay_policy: choice('instant', 'original'),
  rate_limit_bps: int64,
  sample_freq: text,
  max_waiting: int32,
  max_ack_pending: int32,
  headers_only: flag,
  max_batch: int32,
  max_expires: duration,
  max_bytes: size,
  deliver_subject: text,
  deliver_group: text,
  flow_control: flag,
  idle_heartbeat: duration,
  inactive_threshold: duration,
  num_replicas: meta(int32, 'Default: as many as its stream has.'),
  mem_storage: flag,
  priority_groups: list(text),
  priority_policy: choice('none', 'overflow', 'pinned_client', 'prioritized'),
  priority_timeout: duration,
  metadata: map(text),
};

export const BUCKET_FIELDS = {
  bucket: meta(text, 'The name of the bucket. Default: that of the object.'),
  history: meta(int32, 'The number of values that it keeps for each key, from 1 to 64. Default: 1.'),
  ttl: duration,
  max_value_size: size,
  compression: flag,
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
