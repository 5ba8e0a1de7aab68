// The options of `testNats`, which include the fields of the command's configuration file, and their validation.
import { isPlainObject } from '../../schemas/json.ts';
import {
  arrayOf,
  both,
  checkArgument,
  checkedLater,
  fields,
  integer,
  mandatory,
  mapOf,
  must,
  ofType,
  oneOf,
  type Rule,
  refuse,
  text,
} from '../../schemas/options.ts';
import { withDefaults } from '../programs/runs.ts';
import { VERDICT_RULES } from '../reports/verdict.ts';
import { FAULT_TYPES, type NatsFaultSubtype, type NatsFaultType, outageOf } from './faults.ts';
import { payloadOf } from './protocol.ts';

export interface NatsTestMessage {
  /** The message is published on this subject. One of `publish`, `request`, `put` and `delete` is required. */
  readonly publish?: string;
  /** The message is a request on this subject, and the test compares its reply. Default: none. */
  readonly request?: string;
  /** The test writes the data to this `BUCKET.KEY`. Default: none. */
  readonly put?: string;
  /** The test deletes this `BUCKET.KEY`. Default: none. */
  readonly delete?: string;
  /**
   * A string or bytes are sent as they are, and any other value as JSON. In text, `{http}` becomes the URL of the HTTP
   * stand-in. Default: no data.
   */
  readonly data?: unknown;
  /** The message has these headers. Default: none. */
  readonly headers?: Readonly<Record<string, string>>;
  /** If true, the client repeats a request that has failed because of a fault. Default: true. */
  readonly retry?: boolean;
}

export interface NatsTestBucket {
  /** The bucket has this name. */
  readonly name: string;
  /** The bucket keeps this many revisions of each key. Default: 1. */
  readonly history?: number;
  /** A value expires after this time, such as `30s`. By default, values never expire. */
  readonly ttl?: string;
  /** The bucket starts with these keys and values. Default: none. */
  readonly values?: Readonly<Record<string, unknown>>;
}

export interface NatsTestResponder {
  /** The stand-in answers requests on this subject, which may have wildcards. */
  readonly subject: string;
  /** The stand-in replies with this value. Default: no data. */
  readonly data?: unknown;
  /** Set this if a request changes something, so that the test compares the requests. Default: false. */
  readonly writes?: boolean;
}

export interface NatsTestRoute {
  /** The route matches only this method. Default: any method. */
  readonly method?: string;
  /** The route matches this path, in which `*` stands for any text. */
  readonly path: string;
  /** The response has this status. Default: 200. */
  readonly status?: number;
  /** The response has this body. Default: an object with an `id`. */
  readonly body?: unknown;
  /** The route answers only this many requests in a run. Default: no limit. */
  readonly times?: number;
}

export interface NatsTestConfig<Subtype extends NatsFaultSubtype = never> {
  /**
   * The test creates streams from these configurations of the JetStream API. Each may have `consumers`, a list of
   * consumer configurations. Default: none.
   */
  readonly streams?: readonly Readonly<Record<string, unknown>>[];
  /** The test creates these key-value buckets. Default: none. */
  readonly buckets?: readonly NatsTestBucket[];
  /** The test sends these messages, each when the program has finished the one before. Default: none. */
  readonly messages?: readonly NatsTestMessage[];
  /** These stand in for the NATS services that the program calls. Default: none. */
  readonly responders?: readonly NatsTestResponder[];
  /** The HTTP stand-in answers a request with the first of these routes that matches. Default: none. */
  readonly http?: readonly NatsTestRoute[];
  /** This command runs before the program in each run, for example to create a schema. Default: none. */
  readonly prepare?: string | readonly string[];
  /** This command prints what the program has stored outside NATS, and the test compares its rows. Default: none. */
  readonly dump?: string | readonly string[];
  /** This command sends further input after `messages`, and must exit with 0. `sh` runs a string. Default: none. */
  readonly driver?: string | readonly string[];
  /** This command runs at the end of each run, which fails unless the command exits with 0. Default: none. */
  readonly check?: string | readonly string[];
  /**
   * The program gets these variables besides those of this process. Values may have the placeholders of `command`.
   * Default: none.
   */
  readonly env?: Readonly<Record<string, string | undefined>>;
  /** The test starts this many processes of the program. Default: 1. */
  readonly instances?: number;
  /** These streams, subjects and HTTP paths may get unacknowledged work again. With true, all may. Default: none. */
  readonly allowDuplicates?: boolean | readonly string[];
  /** The test leaves these results, sockets and files out. Each is `NAME` or `NAME:field.path`. Default: none. */
  readonly ignore?: readonly string[];
  /** The names of findings and gaps that are intended. The report gives each name. Default: none. */
  readonly accept?: readonly string[];
  /** If false, a gap and an exit that no fault caused are only warnings. Default: true. */
  readonly strict?: boolean;
  /** The test does not inject faults of these types. Default: none. */
  readonly skip?: readonly (NatsFaultType | Subtype)[];
}

/** `Subtype` has the subtypes of faults that `skip` may name, such as `'deploy'`. */
export interface NatsTestOptions<Subtype extends NatsFaultSubtype = never> extends NatsTestConfig<Subtype> {
  /**
   * The program with its arguments. It is required. The test replaces `{nats}`, `{http}`, `{dir}`, `{port}`
   * and `{run-name}` in it.
   */
  readonly command: readonly string[];
  /** The program, the driver and the other commands run in this directory. Default: the working directory. */
  readonly cwd?: string;
  /** If there are more faults than `runs`, this seed selects the sample. Default: 1. */
  readonly seed?: number;
  /** The test makes at most this many runs with a fault. If there are more faults, it runs a sample. Default: 100. */
  readonly runs?: number;
  /** The test injects only the faults with these types or IDs. Default: all faults. */
  readonly only?: readonly string[];
  /** In a run without faults, a message counts as finished when the program has been idle this long. Default: 1,000. */
  readonly idleMs?: number;
  /** A wrong result counts as final after this time without progress. Default: 12,000. */
  readonly settleMs?: number;
  /** After this much real time, a step ends without a verdict. Default: 300,000. */
  readonly timeoutMs?: number;
  /** The test makes this many runs at a time. Default: 8. */
  readonly parallel?: number;
  /** Aborting it ends the test. Default: none. */
  readonly signal?: AbortSignal;
  /** This gets each line of progress. Default: none. */
  readonly onProgress?: (text: string) => void;
}

const DEFAULTS = {
  seed: 1,
  runs: 100,
  instances: 1,
  idleMs: 1_000,
  settleMs: 12_000,
  timeoutMs: 300_000,
  parallel: 8,
};
/** Leaves room for headers within the server's default `max_payload`. */
const MAX_DATA_BYTES = 1_000_000;

export type Settings = NatsTestOptions<NatsFaultSubtype> & typeof DEFAULTS;

const matching = (expected: string, pattern: RegExp): Rule =>
  must(expected, (value) => typeof value === 'string' && value.length <= 2_000 && pattern.test(value));
const isStrings = (all: unknown): all is string[] =>
  Array.isArray(all) && all.every((one) => typeof one === 'string');
const subject = matching('a subject without wildcards', /^[^\s.*>]+(\.[^\s.*>]+)*$/);
const bucketKey = matching('of the form BUCKET.KEY', /^[\w-]+(\.[\w/=-]+)+$/);
const data = must(
  `a value of at most ${MAX_DATA_BYTES} bytes`,
  (value) => payloadOf(value).length <= MAX_DATA_BYTES,
);
const commandLine = must(
  'a command, as a string or an array of strings',
  (value) => (typeof value === 'string' || isStrings(value)) && Boolean(value[0]),
);
const isName = (name: unknown): boolean => typeof name === 'string' && /^[^\s.*>/\\]{1,255}$/.test(name);
const isConsumer = (one: unknown): boolean => isPlainObject(one) && isName(one.durable_name ?? one.name);

const stream = both(
  must(
    'an object with a name, which has no spaces, dots or wildcards',
    (one) => isPlainObject(one) && isName(one.name),
  ),
  must('a stream whose consumers are a list of objects with a durable_name', (one) => {
    const { consumers = [] } = isPlainObject(one) ? one : {};
    return Array.isArray(consumers) && consumers.every(isConsumer);
  }),
);

const message = both(
  fields<NatsTestMessage>({
    publish: subject,
    request: subject,
    put: bucketKey,
    delete: bucketKey,
    data,
    headers: mapOf(matching('a string of one line', /^[^\r\n]*$/), matching('a header name', /^[!-9;-~]+$/)),
    retry: ofType('boolean'),
  }),
  both(
    must(
      'an object with exactly one of publish, request, put and delete',
      (one) =>
        isPlainObject(one) && [one.publish, one.request, one.put, one.delete].filter(Boolean).length === 1,
    ),
    must(
      'a request if it has retry',
      (one) => !isPlainObject(one) || one.retry === undefined || 'request' in one,
    ),
  ),
);

export const NATS_TEST_CONFIG = fields<NatsTestConfig>({
  streams: arrayOf(stream),
  buckets: arrayOf(
    fields<NatsTestBucket>({
      name: mandatory(matching('a bucket name', /^[\w-]+$/)),
      history: integer(1, 64),
      ttl: text,
      values: mapOf(data, matching('a key', /^[\w/=-]+(\.[\w/=-]+)*$/)),
    }),
  ),
  messages: arrayOf(message),
  responders: arrayOf(
    fields<NatsTestResponder>({
      subject: mandatory(
        matching('a subject that does not start with a wildcard', /^[^\s.*>]+(\.[^\s.]+)*$/),
      ),
      data,
      writes: ofType('boolean'),
    }),
  ),
  http: arrayOf(
    fields<NatsTestRoute>({
      method: matching('a method in upper case', /^[A-Z]+$/),
      path: mandatory(matching('a path without a query', /^\/[^\s?]*$/)),
      status: integer(200, 599),
      body: checkedLater('any value'),
      times: integer(1),
    }),
  ),
  prepare: commandLine,
  dump: commandLine,
  driver: commandLine,
  check: commandLine,
  env: mapOf(must('a string', (value) => value === undefined || typeof value === 'string')),
  instances: integer(1, 8),
  allowDuplicates: must(
    'a boolean or an array of strings',
    (value) => typeof value === 'boolean' || isStrings(value),
  ),
  ignore: arrayOf(matching('of the form NAME or NAME:field.path', /^[^\s:]+(:.+)?$/)),
  ...VERDICT_RULES,
  skip: arrayOf(oneOf(...FAULT_TYPES)),
});

export const NATS_TEST_OPTIONS = fields<NatsTestOptions>({
  command: must('an array of strings', isStrings),
  cwd: text,
  ...(NATS_TEST_CONFIG.fields as Record<keyof NatsTestConfig, Rule>),
  seed: integer(0),
  runs: integer(1),
  only: must('an array of strings', isStrings),
  idleMs: integer(100),
  settleMs: integer(100),
  timeoutMs: integer(100),
  parallel: integer(1, 64),
  signal: must('an AbortSignal', (signal) => signal instanceof AbortSignal),
  onProgress: ofType('function'),
});

/** Errors: `BAD_REQUEST`, which names the option. */
export function settingsOf(options: NatsTestOptions<NatsFaultSubtype>): Settings {
  checkArgument(NATS_TEST_OPTIONS, options, 'options');
  if (options.only?.some((one) => !FAULT_TYPES.some((type) => type === one.split(':')[0])))
    refuse('options.only', `must be fault IDs or the types ${FAULT_TYPES.join(', ')}`);
  if (options.only?.some((one) => one.startsWith('outage') && !outageOf(one)))
    refuse('options.only', 'an outage must have a positive duration of at most 1h, such as outage:2m');
  return withDefaults(options, DEFAULTS);
}

/** A program without input is a publisher, whose own start is tested. */
export const hasInput = ({ messages, driver }: Settings): boolean => Boolean(messages?.length || driver);
