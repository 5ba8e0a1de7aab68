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
  text,
  withMethods,
} from '../../schemas/options.ts';
import { parseDuration } from '../../schemas/time.ts';
import type { Logger } from '../logger.ts';
import { NATS_TARGET, type NatsTarget } from '../nats-target.ts';

type Connection = NonNullable<NatsTarget['connection']>;
/** Options often come from `process.env`, so they accept undefined under `exactOptionalPropertyTypes` too. */
type ConnectionOptions = { readonly [Name in keyof NatsTarget]?: NatsTarget[Name] | undefined };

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
  /** Results of `defineKind` or `defineHandlers`. */
  readonly kinds: readonly ActorDefinition[];
  /**
   * One or more URLs, connection options, or your own connection from `@nats-io/transport-node` 3, which stays open.
   * Without it or `directory`, the actors are in memory and end with the process.
   */
  readonly nats?: string | readonly string[] | ConnectionOptions | Connection | undefined;
  /**
   * Stores the actors in this directory, in place of `nats`. A private nats-server, which must be installed, runs
   * there for as long as any process uses the directory.
   */
  readonly directory?: string | undefined;
  /** Names the buckets and subjects. Programs with the same name share their actors. Default `dev`. */
  readonly cluster?: string | undefined;
  /**
   * Unique among the replicas. A replica that restarts with the same name immediately reacquires its actors.
   * Default: random.
   */
  readonly name?: string | undefined;
  /** JetStream streams to create unless they exist, as subjects by stream name. */
  readonly streams?: Readonly<Record<string, readonly string[]>> | undefined;
  /** A pino-compatible logger. Default: warnings and errors go to standard error as JSON lines. */
  readonly logger?: Logger | undefined;
  /** Gets each exception of your kinds' code in this replica, as it was thrown. Nothing waits for its result. */
  readonly onError?: ((error: unknown, source: ErrorSource) => unknown) | undefined;
  /**
   * How long a shutdown waits for running handlers, promises and entry effects before the handover, which aborts them.
   * Default: 0.
   */
  readonly drain?: number | string | undefined;
  /**
   * Default `real`. `virtual` time starts at 2026-01-01T00:00:00Z and moves with `advance` and with waits. It cannot be
   * used with `nats` or `directory`.
   */
  readonly time?: 'real' | 'virtual' | undefined;
  /** Seeds generated names, UIDs and jitter. In virtual time, the same seed repeats the same run. Only in memory. */
  readonly seed?: number | string | undefined;
  /**
   * The JetStream replicas of new buckets and streams. Existing buckets must have this number. Default: 3 on a NATS
   * cluster.
   */
  readonly replicas?: number | undefined;
  /** How much history the store keeps. It stays until a replica changes it. Initially one hour and 256 MiB. */
  readonly historyRetention?: Retention | undefined;
  /** Stores facts in a stream; `{}` keeps 24 hours and 256 MiB. It stays until a replica changes it. Initially off. */
  readonly factRetention?: Retention | false | undefined;
  /** Overrides the default limits. Give every replica the same timings. */
  readonly limits?: ServeLimits | undefined;
  /**
   * For development servers. The call replaces an earlier one in this process that had this option, the same `cluster`,
   * and one of these kinds or the same `name`. Default: false.
   */
  readonly hotReload?: boolean | undefined;
}

export interface ConnectAppOptions
  extends Pick<ServeOptions, 'kinds' | 'directory' | 'cluster' | 'logger' | 'hotReload'> {
  /** One or more URLs, connection options, or your own connection, which stays open. Required without `directory`. */
  readonly nats?: ServeOptions['nats'];
}

export const areKinds = (all: unknown): boolean =>
  Array.isArray(all) && all.length > 0 && all.every((one) => one?.crd);
const isUrl = (url: unknown) => typeof url === 'string' && url !== '';

export const SERVE_OPTIONS = fields<ServeOptions>({
  kinds: mandatory(must('an array of one or more results of defineKind', areKinds)),
  nats: must('a URL, an array of URLs, options such as { servers }, or a NATS connection', (nats) =>
    Array.isArray(nats) ? nats.length > 0 && nats.every(isUrl) : isUrl(nats) || isPlainObject(nats),
  ),
  directory: must('the path of a directory', (path) => typeof path === 'string' && path !== ''),
  cluster: must(CLUSTER_NAME_RULE, isClusterName),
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

/** Errors: `BAD_REQUEST`, which names the option. */
export function checkServeOptions(options: ServeOptions): void {
  checkArgument(SERVE_OPTIONS, options, 'options');
  const { heartbeatMs, selfFenceMs, leaseMs } = resolveLimits(limitsOf(options));
  if (heartbeatMs >= selfFenceMs || selfFenceMs >= leaseMs) {
    const values = `${heartbeatMs}, ${selfFenceMs} and ${leaseMs}`;
    refuse('options.limits', `must have heartbeatMs < selfFenceMs < leaseMs, but they are ${values}`);
  }
  if (options.hotReload && (options.time === 'virtual' || options.seed !== undefined))
    refuse('options.hotReload', 'cannot be used in virtual time or with a seed');
  if (!isDurable(options)) return;
  const { nats, directory, replicas = 1 } = options;
  if (nats !== undefined && directory !== undefined)
    refuse(
      'options.directory',
      'cannot be used with nats: pass only one, as in nats ? { nats } : { directory }',
    );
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

export function drainMsOf(drain: ServeOptions['drain']): number | undefined {
  return typeof drain === 'string' ? parseDuration(drain) : drain;
}

export function natsTargetOf(nats: NonNullable<ServeOptions['nats']>): NatsTarget {
  if (typeof nats === 'string' || Array.isArray(nats)) return { servers: nats };
  const isConnection = typeof (nats as Partial<Connection>).publish === 'function';
  return isConnection ? { connection: nats as Connection } : (nats as NatsTarget);
}
