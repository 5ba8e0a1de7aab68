// The options of `serve` and `connectApp`, and their validation, which runs before anything is started.

import { type ActorDefinition, type LimitOverrides, resolveLimits } from '../../actors/resources/index.ts';
import { checkedFactRetention, checkedRetention, type Retention } from '../../actors/runtime/index.ts';
import type { ErrorSource } from '../../messaging/error-hook.ts';
import { CLUSTER_NAME_RULE, isClusterName } from '../../messaging/subjects.ts';
import { isPlainObject } from '../../schemas/json.ts';
import {
  atLeast,
  checkArgument,
  described,
  fields,
  integer,
  mandatory,
  mapOf,
  must,
  ofType,
  oneOf,
  refuse,
  target,
  text,
  withMethods,
} from '../../schemas/options.ts';
import { parseDuration } from '../../schemas/time.ts';
import type { Logger } from '../logger.ts';
import { areUrls, checkDefaultStore, NATS_TARGET, type NatsTarget } from '../nats-target.ts';

type Connection = NonNullable<NatsTarget['connection']>;
/** Options often come from `process.env`, so their types accept undefined. An unset store is refused at the start. */
type ConnectionOptions = { readonly [Name in keyof NatsTarget]?: NatsTarget[Name] | undefined };

/** With the handover, it fits in the 30 seconds that a pod has to stop. */
const DRAIN_MS = 25_000;

const LIMITS = {
  shards: integer(1),
  heartbeatMs: atLeast(1),
  selfFenceMs: atLeast(1),
  leaseMs: atLeast(1),
  rebalanceMs: atLeast(0),
  requestBytes: atLeast(1),
  watchBacklog: integer(0),
  watchBacklogBytes: atLeast(0),
  idleRecordBytes: atLeast(0),
};

export type ServeLimits = Pick<LimitOverrides, keyof typeof LIMITS>;

export interface ServeOptions {
  /** The app has these kinds, which are results of `defineKind` or `defineHandlers`. */
  readonly kinds: readonly ActorDefinition[];
  /**
   * The actors are stored on these NATS servers. Pass one or more URLs, connection options, or your own connection from
   * `@nats-io/transport-node` 3, which Troupe leaves open. With `memory`, the actors end with the process. That is the
   * default without `directory`, except under `NODE_ENV=production`.
   */
  readonly nats?: string | readonly string[] | ConnectionOptions | Connection | undefined;
  /**
   * The actors are stored in this directory, so that you need no server for `nats`. Troupe runs a private nats-server
   * there for as long as any process uses it, so that program must be installed. Default: none.
   */
  readonly directory?: string | undefined;
  /** The buckets and subjects have this name, so programs with the same name share their actors. Default: `dev`. */
  readonly cluster?: string | undefined;
  /**
   * The kinds belong to the service of this name, and a program with another name cannot run them. Default: the `name`
   * in the program's package.json.
   */
  readonly service?: string | undefined;
  /**
   * Identifies the replica, so no two running replicas may share it. One that restarts with the same name gets its
   * actors back at once. Default: a random name.
   */
  readonly name?: string | undefined;
  /**
   * Troupe creates these JetStream streams, or adds the subjects that they lack. Each key is the name of a stream, and
   * its value lists all its subjects. Default: none.
   */
  readonly streams?: Readonly<Record<string, readonly string[]>> | undefined;
  /** Troupe logs to this pino-compatible logger. By default, warnings and errors go to standard error as JSON lines. */
  readonly logger?: Logger | undefined;
  /**
   * Gets each exception of your kinds' code in this replica, as it was thrown, so that you can pass it to an error
   * tracker. Nothing waits for its result. Default: none.
   */
  readonly onError?: ((error: unknown, source: ErrorSource) => unknown) | undefined;
  /**
   * A shutdown waits this long for running handlers, promises and entry effects. The handover then aborts them, and the
   * next owner starts them again. Default: 25 seconds, and 0 in memory, where there is no next owner.
   */
  readonly drain?: number | string | undefined;
  /**
   * With `virtual`, a test need not wait for timers: time starts at 2026-01-01T00:00:00Z, and moves with `advance` and
   * with waits. You cannot combine that with `nats` or `directory`. Default: `real`.
   */
  readonly time?: 'real' | 'virtual' | undefined;
  /**
   * Generated names, UIDs and jitter follow from this seed, so in virtual time the same seed repeats the same run. It
   * works only in memory, because a restart would repeat stored UIDs. By default, those values are random.
   */
  readonly seed?: number | string | undefined;
  /**
   * JetStream keeps this many replicas of new buckets and streams. If you set it, existing buckets must have the same
   * number. Default: 3 on a NATS cluster, and otherwise 1.
   */
  readonly replicas?: number | undefined;
  /**
   * The store keeps past versions of actors up to this age and size. By default, the stored setting stays, which in a
   * new store is one hour and 256 MiB.
   */
  readonly historyRetention?: Retention | undefined;
  /**
   * Troupe stores facts, its announcements of changes, in a stream up to this age and size, so that you can read them
   * later. `{}` keeps 24 hours and 256 MiB. By default, the stored setting stays, which in a new store is off.
   */
  readonly factRetention?: Retention | false | undefined;
  /**
   * These replace the default limits. Give every replica the same timings, because each judges the others' heartbeats
   * by its own.
   */
  readonly limits?: ServeLimits | undefined;
  /**
   * Set this under a development server that evaluates your module again after an edit. The call then replaces an
   * earlier one in this process that had this option, the same `cluster`, and one of these kinds or the same `name`.
   * Default: false.
   */
  readonly hotReload?: boolean | undefined;
}

export interface ConnectAppOptions
  extends Pick<ServeOptions, 'kinds' | 'directory' | 'cluster' | 'logger' | 'hotReload'> {
  /**
   * The app reaches the replicas through these NATS servers. Pass one or more URLs, connection options, or your own
   * connection, which Troupe leaves open. It is required unless you set `directory`.
   */
  readonly nats?: ServeOptions['nats'];
}

export const areKinds = (all: unknown): boolean =>
  Array.isArray(all) && all.length > 0 && all.every((one) => one?.crd);

export const SERVE_OPTIONS = fields<ServeOptions>({
  kinds: mandatory(must('an array of one or more results of defineKind', areKinds)),
  nats: target(
    must(
      'a URL, an array of URLs, options such as { servers }, or a NATS connection',
      (nats) => areUrls(nats) || isPlainObject(nats),
    ),
  ),
  directory: target(must('the path of a directory', (path) => typeof path === 'string')),
  cluster: target(must(CLUSTER_NAME_RULE, isClusterName)),
  service: text,
  name: text,
  streams: mapOf(must('an array of subjects', Array.isArray)),
  logger: withMethods('debug', 'info', 'warn', 'error'),
  onError: ofType('function'),
  drain: must('milliseconds or a duration such as "25s"', (drain) => {
    const ms = drainMsOf(drain as string);
    return Number.isFinite(ms) && ms! >= 0;
  }),
  time: oneOf('real', 'virtual'),
  seed: must('a number or a string', (seed) => typeof seed === 'string' || Number.isFinite(seed)),
  replicas: must('an integer from 1 to 5', (count) => [1, 2, 3, 4, 5].includes(count as number)),
  factRetention: described({ expected: '{ maxAgeMs, maxBytes } or false' }, (retention) =>
    checkedFactRetention(retention as Retention),
  ),
  historyRetention: described({ expected: '{ maxAgeMs, maxBytes }' }, (retention) =>
    checkedRetention(retention as Retention),
  ),
  limits: fields<ServeLimits>(LIMITS),
  hotReload: ofType('boolean'),
});

export const CONNECT_APP_OPTIONS = fields<ConnectAppOptions>({
  kinds: SERVE_OPTIONS.fields.kinds,
  nats: SERVE_OPTIONS.fields.nats,
  directory: SERVE_OPTIONS.fields.directory,
  cluster: SERVE_OPTIONS.fields.cluster,
  logger: SERVE_OPTIONS.fields.logger,
  hotReload: SERVE_OPTIONS.fields.hotReload,
});

export function limitsOf({ limits = {} }: ServeOptions): LimitOverrides {
  return Object.fromEntries(Object.entries(limits).filter(([, value]) => value !== undefined));
}

/** Returns the options, without `nats` if that is `memory`. Errors: `BAD_REQUEST`, which names the option. */
export function checkedServeOptions(options: ServeOptions): ServeOptions {
  checkArgument(SERVE_OPTIONS, options, 'options');
  const { heartbeatMs, selfFenceMs, leaseMs } = resolveLimits(limitsOf(options));
  if (heartbeatMs >= selfFenceMs || selfFenceMs >= leaseMs) {
    const values = `${heartbeatMs}, ${selfFenceMs} and ${leaseMs}`;
    refuse('options.limits', `must have heartbeatMs < selfFenceMs < leaseMs, but they are ${values}`);
  }
  if (options.hotReload && (options.time === 'virtual' || options.seed !== undefined))
    refuse('options.hotReload', 'cannot be used in virtual time or with a seed');
  const { nats, ...others } = options;
  if (nats !== undefined && options.directory !== undefined)
    refuse('options.directory', 'cannot be used with nats: pass only one');
  if (nats === 'memory') return others;
  if (isDurable(options)) checkDurableStore(options);
  else if (options.time !== 'virtual') checkDefaultStore();
  return options;
}

function checkDurableStore(options: ServeOptions): void {
  const { nats, replicas = 1 } = options;
  if (nats !== undefined) checkArgument(NATS_TARGET, natsTargetOf(nats), 'options.nats');
  else if (replicas > 1) refuse('options.replicas', 'must be 1 with directory, which has one server');
  const store = nats === undefined ? 'directory' : 'nats';
  if (options.time === 'virtual') refuse(`options.${store}`, 'cannot be used in virtual time');
  if (options.seed !== undefined)
    refuse('options.seed', `cannot be used with ${store}, because a restart would repeat stored UIDs`);
}

/** False if the actors are in memory. */
export function isDurable({ nats, directory }: ServeOptions): boolean {
  return nats !== undefined || directory !== undefined;
}

export function drainMsOf(drain: ServeOptions['drain'] = DRAIN_MS): number | undefined {
  return typeof drain === 'string' ? parseDuration(drain) : drain;
}

export function natsTargetOf(nats: NonNullable<ServeOptions['nats']>): NatsTarget {
  if (typeof nats === 'string' || Array.isArray(nats)) return { servers: nats };
  const isConnection = typeof (nats as Partial<Connection>).publish === 'function';
  return isConnection ? { connection: nats as Connection } : (nats as NatsTarget);
}
