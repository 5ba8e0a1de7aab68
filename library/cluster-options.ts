// The options of `startCluster` and their validation, which runs before anything is started.

import {
  GARBAGE_COLLECTOR,
  OPTIONAL_CONTROLLERS,
  type OptionalController,
} from '../actors/disabled-controllers.ts';
import { type ActorDefinition, KERNEL_LIMITS, type LimitOverrides } from '../actors/resources/index.ts';
import type { Retention } from '../actors/runtime/index.ts';
import { initialRanges, type ServiceRanges } from '../actors/service/cluster-ranges.ts';
import { poolConfig } from '../actors/service/load-balancer/config.ts';
import { AUDIT_OPTIONS, type AuditOptions } from '../daemon/audit/options.ts';
import type { NodeSettings } from '../daemon/node/settings/node-settings.ts';
import { NODE_SETTINGS_OPTION, parseNodeSettings } from '../daemon/node/settings/parse.ts';
import type { NodeConfig } from '../drivers/computer/node-config.ts';
import {
  imageReference,
  type SimulatedImage,
  type SimulatedRun,
} from '../drivers/simulated/runtime-images.ts';
import { ManualClock } from '../messaging/memory/index.ts';
import type { Clock, Random, Trace } from '../messaging/ports.ts';
import { Findings } from '../schemas/findings.ts';
import { isPlainObject } from '../schemas/json.ts';
import {
  atLeast,
  checkArgument,
  described,
  fields,
  hidden,
  integer,
  mapOf,
  must,
  ofType,
  oneOf,
  refuse,
  target,
  text,
  withMethods,
} from '../schemas/options.ts';
import { SERVE_OPTIONS } from './actors/options.ts';
import type { Logger } from './logger.ts';
import { checkDefaultStore, NATS_TARGET, type NatsTarget } from './nats-target.ts';
import { type NodeGroup, readNodeGroups } from './node-groups.ts';

export interface ClusterOptions {
  /** The cluster's buckets and subjects have this name. Default: `dev`. */
  readonly cluster?: string;
  /** The cluster has this many simulated nodes, named `n1`, `n2`, …, or these groups of them. Default: 1. */
  readonly nodes?: number | readonly NodeGroup[];
  /** This many hosts run in the process, and share the actors. Default: 1. */
  readonly hosts?: number;
  /**
   * With `containerd`, one node runs real containers, which needs Linux, root and `directory`. Default: `simulated`.
   */
  readonly runtime?: 'simulated' | 'containerd';
  /**
   * containerd pulls images through these mirror URLs. Each key is a registry, such as `docker.io`, or `_default` for
   * all registries. Default: none.
   */
  readonly registryMirrors?: Readonly<Record<string, string>>;
  /**
   * The node of `runtime: 'containerd'` has these settings, which are the node flags of `troupe up` in camel case. They
   * are not remembered, so pass them at each start. Default: none.
   */
  readonly nodeSettings?: NodeSettings;
  /**
   * If true, the cluster serves the Kubernetes API on a free loopback port, and sets `cluster.kubeconfigPath`.
   * Default: false.
   */
  readonly api?: boolean;
  /**
   * Works like `api`, but without nodes, controllers and garbage collection, as envtest does. It needs
   * `nats: 'memory'`. Default: false.
   */
  readonly apiOnly?: boolean;
  /**
   * With `virtual`, a test need not wait for timers: time starts at 2026-01-01T00:00:00Z, and moves with `advance` and
   * with waits. Default: `real`.
   */
  readonly time?: 'real' | 'virtual';
  /**
   * Generated names, UIDs and jitter follow from this seed, so in virtual time the same seed repeats the same run. By
   * default, those values are random.
   */
  readonly seed?: number | string;
  /**
   * Chooses the message bus and the store. `memory` needs no server and persists nothing, `embedded` starts a
   * private nats-server in `directory`, and an object names your own servers. Default: `embedded` with `directory`,
   * and otherwise `memory`, except under `NODE_ENV=production`.
   */
  readonly nats?: 'memory' | 'embedded' | NatsTarget;
  /** The cluster stores its objects here, and containerd its state. It is required with `embedded` or `containerd`. */
  readonly directory?: string;
  /** Describes how images behave on simulated nodes. By default, a container runs until it is stopped. */
  readonly images?: Readonly<Record<string, SimulatedImage>>;
  /** The cluster runs these kinds besides the built-in ones. Default: none. */
  readonly definitions?: readonly ActorDefinition[];
  /**
   * Troupe creates these JetStream streams, or adds the subjects that they lack. Each key is the name of a stream, and
   * its value lists all its subjects. Default: none.
   */
  readonly streams?: Readonly<Record<string, readonly string[]>>;
  /**
   * The controllers of these built-in kinds do not run, so that a test can write their status itself. You can also name
   * `GarbageCollector`. It needs `nats: 'memory'`. Default: none.
   */
  readonly disabledControllers?: readonly OptionalController[];
  /**
   * Services and pods get their addresses and ports from these ranges, which are fixed when the cluster is created.
   * Default: `10.96.0.0/16` for Services, `10.244.0.0/16` for pods, and the node ports 30000 to 32767.
   */
  readonly services?: Partial<ServiceRanges>;
  /** Load balancers get their IPs from these comma-separated CIDRs or ranges. Default: no pool. */
  readonly loadBalancerPool?: string;
  /**
   * If true, the cluster has the StorageClass `troupe-local-path`, as with `troupe up`, so a claim that names no class
   * gets a volume on its pod's node. Default: false.
   */
  readonly defaultStorageClass?: boolean;
  /**
   * The store keeps past versions of objects up to this age and size. By default, the stored setting stays, which in a
   * new cluster is one hour and 256 MiB.
   */
  readonly historyRetention?: Retention;
  /**
   * The cluster stores facts in a JetStream stream, up to this age and size. `{}` keeps 24 hours and 256 MiB. By
   * default, the stored setting stays, which in a new cluster is off.
   */
  readonly factRetention?: Retention | false;
  /** The cluster records the requests of both APIs as `audit.k8s.io/v1` Events. Default: no audit log. */
  readonly audit?: AuditOptions;
  /** These replace the default limits of the hosts, such as `maxReplicas` and `maxPods`. */
  readonly limits?: LimitOverrides;
  /** The cluster takes its time from this clock. A `ManualClock` selects virtual time. By default, `time` decides. */
  readonly clock?: Clock;
  /** The cluster takes its random values from this source. By default, `seed` decides. */
  readonly random?: Random;
  /** Troupe logs to this pino-compatible logger. By default, warnings and errors go to standard error as JSON lines. */
  readonly logger?: Logger;
  /** Receives the log in place of `logger`. Default: none. */
  readonly trace?: Trace;
  /** Gets each warning of the API, such as one about an unsupported field. By default, warnings are only logged. */
  readonly onWarning?: (warning: string) => void;
}

const RUN = fields<SimulatedRun>({
  exitAfterMs: atLeast(0),
  exitCode: ofType('number'),
  isOutOfMemory: ofType('boolean'),
  startError: ofType('string'),
  ignoresTerm: ofType('boolean'),
  termMs: atLeast(0),
  onTerm: ofType('function'),
  traffic: hidden,
  termExitCode: ofType('number'),
  writableBytes: atLeast(0),
  usage: (value, path, findings) =>
    typeof value === 'function' ||
    fields({ cpuMillis: atLeast(0), memoryBytes: atLeast(0) })(value, path, findings),
  log: must('an array of lines', Array.isArray),
  writes: mapOf(ofType('string')),
  exec: ofType('function'),
  attached: ofType('function'),
  ports: mapOf(ofType('function')),
  serve: ofType('function'),
});

const IMAGE = fields<SimulatedImage>({
  exists: ofType('boolean'),
  sizeBytes: atLeast(0),
  uid: atLeast(0),
  pullMs: atLeast(0),
  pullError: ofType('string', 'function'),
  password: ofType('string'),
  run: (value, path, findings) => typeof value === 'function' || RUN(value, path, findings),
});

function checkNodeGroups(groups: unknown, path: string): void {
  const findings = new Findings();
  readNodeGroups(groups, path, findings);
  for (const { field, message } of findings.causes) refuse(field, message);
}

function checkNodeNames({ nodes, hosts = 1 }: ClusterOptions): void {
  if (!Array.isArray(nodes)) return;
  for (const { name } of readNodeGroups(nodes, '', new Findings())) {
    if (/^h[1-9]\d*$/.test(name) && Number(name.slice(1)) <= hosts)
      refuse('options.nodes', `"${name}" is the name of a host`);
  }
}

export const CLUSTER_OPTIONS = fields<ClusterOptions>({
  cluster: SERVE_OPTIONS.fields.cluster,
  nodes: described({ expected: 'a number or an array of groups' }, (value, path, findings) =>
    Array.isArray(value) ? checkNodeGroups(value, path) : integer(0)(value, path, findings),
  ),
  hosts: integer(1),
  runtime: target(oneOf('simulated', 'containerd')),
  registryMirrors: mapOf(
    must('an http or https URL', (url) => /^https?:\/\//.test(String(url)) && URL.canParse(String(url))),
    must('a registry name', (name) => /^\w[\w.:-]*$/.test(String(name))),
  ),
  nodeSettings: NODE_SETTINGS_OPTION,
  api: ofType('boolean'),
  apiOnly: ofType('boolean'),
  time: oneOf('real', 'virtual'),
  seed: must('a number or a string', (seed) => typeof seed === 'string' || Number.isFinite(seed)),
  nats: target(
    must(
      '"memory", "embedded" or an object such as { servers }',
      (nats) => nats === 'memory' || nats === 'embedded' || isPlainObject(nats),
    ),
  ),
  directory: target(text),
  images: mapOf(
    IMAGE,
    must('a valid image name', (name) => imageReference(String(name)) !== undefined),
  ),
  definitions: must(
    'an array of results of defineKind',
    (all) => Array.isArray(all) && all.every((one) => isPlainObject(one?.kind)),
  ),
  streams: mapOf(must('an array of subjects', Array.isArray)),
  disabledControllers: must(
    `an array of ${OPTIONAL_CONTROLLERS.join(', ')}, ${GARBAGE_COLLECTOR}`,
    (all) =>
      Array.isArray(all) &&
      all.every((one) => one === GARBAGE_COLLECTOR || OPTIONAL_CONTROLLERS.includes(one)),
  ),
  services: fields<ServiceRanges>({ network: text, nodePorts: text, podNetwork: text }),
  loadBalancerPool: ofType('string'),
  defaultStorageClass: ofType('boolean'),
  audit: AUDIT_OPTIONS,
  factRetention: SERVE_OPTIONS.fields.factRetention,
  historyRetention: SERVE_OPTIONS.fields.historyRetention,
  limits: fields({
    ...Object.fromEntries(Object.keys(KERNEL_LIMITS).map((name) => [name, atLeast(0)])),
    shards: integer(1),
    terminatedPodThreshold: integer(0),
    heartbeatMs: atLeast(1),
  }),
  clock: withMethods('now', 'monotonic', 'after', 'sleep'),
  random: withMethods('next', 'below', 'uuid', 'token', 'fork'),
  logger: withMethods('debug', 'info', 'warn', 'error'),
  onWarning: ofType('function'),
  trace: withMethods('log', 'with'),
});

/** Returns the options, with the default of `nats`. Errors: `BAD_REQUEST`, which names the option. */
export function checkedClusterOptions(options: ClusterOptions): ClusterOptions {
  checkArgument(CLUSTER_OPTIONS, options, 'options');
  if (isPlainObject(options.nats)) checkArgument(NATS_TARGET, options.nats, 'options.nats');
  checkNodeNames(options);
  initialRanges(options.services);
  if (options.loadBalancerPool !== undefined) poolConfig(options.loadBalancerPool);
  const { time, clock, seed, directory, nats = directory ? 'embedded' : 'memory', nodes = 1 } = options;
  const isReal = options.runtime === 'containerd';
  const isVirtual = time === 'virtual' || clock instanceof ManualClock;
  const conflicts: [found: unknown, option: string, reason: string][] = [
    [options.factRetention && nats === 'memory', 'factRetention', 'requires a NATS server with JetStream'],
    [
      options.disabledControllers?.length && nats !== 'memory',
      'disabledControllers',
      'requires nats: "memory"',
    ],
    [options.apiOnly && nats !== 'memory', 'apiOnly', 'requires nats: "memory"'],
    [options.apiOnly && (options.nodes || isReal), 'apiOnly', 'runs no nodes: create Node objects instead'],
    [options.apiOnly && options.api === false, 'apiOnly', 'cannot be combined with api: false'],
    [
      options.apiOnly && options.defaultStorageClass,
      'defaultStorageClass',
      'cannot be combined with apiOnly',
    ],
    [time && clock, 'time', 'cannot be combined with clock'],
    [seed !== undefined && options.random, 'seed', 'cannot be combined with random'],
    [
      seed !== undefined && nats !== 'memory',
      'seed',
      'requires nats: "memory"; a restart would repeat stored UIDs',
    ],
    [isVirtual && isReal, 'runtime', 'must be "simulated" in virtual time'],
    [isVirtual && directory, 'directory', 'cannot be used in virtual time'],
    [isVirtual && nats !== 'memory', 'nats', 'must be "memory" in virtual time'],
    [isReal && !directory, 'directory', 'is required with runtime: "containerd"'],
    [nats === 'embedded' && !directory, 'directory', 'is required with nats: "embedded"'],
    [
      directory && nats !== 'embedded' && !isReal,
      'directory',
      'requires nats: "embedded" or runtime: "containerd"',
    ],
    [isReal && nodes !== 1, 'nodes', 'must be 1 with runtime: "containerd"'],
    [isReal && options.images, 'images', 'requires runtime: "simulated"'],
    [!isReal && options.registryMirrors, 'registryMirrors', 'requires runtime: "containerd"'],
    [!isReal && options.nodeSettings, 'nodeSettings', 'requires runtime: "containerd"'],
  ];
  for (const [found, option, reason] of conflicts) if (found) refuse(`options.${option}`, reason);
  if (!options.nats && !directory && !isVirtual) checkDefaultStore();
  return { ...options, nats };
}

/** Errors: `BAD_REQUEST`, which names the setting, and `SETUP` for a file that a setting names. */
export function nodeConfigOf({ nodeSettings = {}, registryMirrors, directory }: ClusterOptions): NodeConfig {
  return parseNodeSettings(nodeSettings, { registryMirrors, directory }, (name, _value, reason) =>
    refuse(`options.nodeSettings.${name}`, reason),
  );
}
