// The public forms of the functions that start one part of a cluster. Troupe's own callers pass wider objects to those
// functions, so users' options are checked here.
import * as host from '../actors/host.ts';
import * as agent from '../actors/node/agent/agent.ts';
import { AGENT_LIMITS } from '../actors/node/agent/limits.ts';
import * as server from '../daemon/nats-server/index.ts';
import * as memory from '../messaging/memory/index.ts';
import type { MemoryNetworkOptions } from '../messaging/memory/network.ts';
import * as nats from '../messaging/nats/index.ts';
import * as clock from '../messaging/system/clock.ts';
import {
  anyObject,
  atLeast,
  checkArgument,
  fields,
  hidden,
  integer,
  mandatory,
  mapOf,
  must,
  ofType,
  type Rule,
  target,
  text,
  withMethods,
} from '../schemas/options.ts';
import { CLUSTER_OPTIONS } from './cluster-options.ts';
import { NATS_TARGET } from './nats-target.ts';
import * as node from './simulated-node.ts';

const [boolean, callback, array] = [ofType('boolean'), ofType('function'), must('an array', Array.isArray)];
const cluster = CLUSTER_OPTIONS.fields;
const { context: _context, caFile: _caFile, ...connection } = NATS_TARGET.fields;

/** Programs spread one object of ports into the options of several functions. */
const PORTS = { clock: hidden, random: hidden, trace: hidden };
const IN_CLUSTER = { world: mandatory(anyObject), cluster: mandatory(cluster.cluster) };

export const HOST_OPTIONS = fields<host.StartHostOptions>({
  ...IN_CLUSTER,
  name: mandatory(text),
  definitions: cluster.definitions,
  limits: cluster.limits,
  replicas: integer(1),
  freeDiskBytes: callback,
  isStoreExternal: boolean,
  serveApi: boolean,
  nodeRules: callback,
  disabledControllers: cluster.disabledControllers,
  apiOnly: boolean,
  liveness: anyObject,
  services: cluster.services,
  loadBalancerPool: cluster.loadBalancerPool,
  defaultStorageClass: boolean,
  hasDnsService: hidden,
  historyRetention: cluster.historyRetention,
  factRetention: cluster.factRetention,
  nodeEpoch: hidden,
  startingKinds: hidden,
  observeRequest: hidden,
  omitsWaiting: hidden,
  followedKinds: hidden,
  extraPlugin: hidden,
  builtInKinds: hidden,
  computerFamilies: hidden,
  defaultPool: hidden,
});

const NODE = {
  ...IN_CLUSTER,
  node: mandatory(text),
  shards: mandatory(integer(1)),
  labels: mapOf(ofType('string')),
  taints: array,
  recordEvent: callback,
};

const driver = must('a driver', (value) => typeof value === 'object' || typeof value === 'function');

export const AGENT_OPTIONS = fields<agent.AgentOptions>({
  ...NODE,
  runtime: mandatory(driver),
  files: mandatory(driver),
  volumes: mandatory(driver),
  storage: mandatory(driver),
  prober: mandatory(driver),
  capacity: mandatory(anyObject),
  addresses: mandatory(array),
  requests: driver,
  disk: driver,
  imageThresholds: anyObject,
  levels: driver,
  evictionHard: array,
  reserved: anyObject,
  info: anyObject,
  identity: anyObject,
  limits: fields({
    ...Object.fromEntries(Object.keys(AGENT_LIMITS).map((name) => [name, atLeast(0)])),
    stream: anyObject,
  }),
  avoidCidrs: array,
  onPodCIDR: callback,
  podRoutes: withMethods('reconcile'),
  health: driver,
  packetRules: withMethods('reconcile'),
  apiRelay: driver,
  natsRelay: driver,
  scriptedTraffic: hidden,
  mountsTokens: boolean,
  secretsOnDisk: boolean,
  firewall: driver,
  pendingConnections: withMethods('hasPending'),
  announcedAddresses: withMethods('reconcile'),
  cgroupRoot: text,
  cgroups: driver,
  machineUse: callback,
  names: driver,
  resolver: anyObject,
});

export const SIMULATED_NODE_OPTIONS = fields<node.SimulatedNodeOptions>({
  ...NODE,
  address: text,
  capacity: anyObject,
  images: cluster.images,
  latencyMs: mapOf(atLeast(0)),
  fault: callback,
  machine: anyObject,
});

const DRIVER_OPTIONS = fields({ ...SIMULATED_NODE_OPTIONS.fields, cluster: hidden, shards: hidden });

export const NATS_OPTIONS = fields<nats.NatsOptions>({
  name: mandatory(text),
  clock: mandatory(cluster.clock),
  random: mandatory(cluster.random),
  trace: mandatory(cluster.trace),
  ...connection,
  servers: target(
    must(connection.servers.expected!, (urls) => typeof urls === 'string' || Array.isArray(urls)),
  ),
  preferredServer: hidden,
  sharesSubscriptions: hidden,
  subscriptionsNeeded: hidden,
  signedUser: anyObject,
  tls: anyObject,
  currentCa: callback,
  connectTimeoutMs: atLeast(0),
  writeTimeoutMs: atLeast(0),
  system: anyObject,
  syncAlways: boolean,
});

export const NETWORK_OPTIONS = fields<MemoryNetworkOptions>({
  clock: mandatory(cluster.clock),
  random: mandatory(cluster.random),
  trace: cluster.trace,
  faults: anyObject,
  maxPayloadBytes: atLeast(1),
  writeTimeoutMs: atLeast(0),
  deliveriesPerTurn: atLeast(1),
});

export const SERVER_OPTIONS = fields<Parameters<typeof server.startNatsServer>[0]>({
  ...PORTS,
  directory: mandatory(text),
  host: text,
  aliases: array,
  trust: ofType('object', 'string'),
  port: must('a number or "free"', (port) => port === 'free' || Number.isInteger(port)),
  name: text,
  credentials: anyObject,
  system: anyObject,
  cluster: anyObject,
  syncAlways: boolean,
  leafnodePort: integer(1, 65_535),
  websocket: hidden,
  detached: boolean,
  maintenance: boolean,
  environment: anyObject,
  clock: cluster.clock,
});

export const CLOCK_OPTIONS = fields<clock.SystemClockOptions>({ background: boolean });

function checked<Start extends (options: never) => unknown>(name: string, rule: Rule, start: Start): Start {
  const startChecked = (options: never) => {
    checkArgument(rule, options ?? {}, `${name}: options`);
    return start(options);
  };
  return startChecked as Start;
}

export const startHost = checked('startHost', HOST_OPTIONS, host.startHost);
export const startAgent = checked('startAgent', AGENT_OPTIONS, agent.startAgent);
export const startSimulatedNode = checked(
  'startSimulatedNode',
  SIMULATED_NODE_OPTIONS,
  node.startSimulatedNode,
);
export const simulatedDrivers = checked('simulatedDrivers', DRIVER_OPTIONS, node.simulatedDrivers);
export const connectNats = checked('connectNats', NATS_OPTIONS, (options: nats.NatsOptions) => {
  if (!options.connection) checkArgument(connection.servers, options.servers, 'connectNats: options.servers');
  return nats.connectNats(options);
});
export const memoryNetwork = checked('memoryNetwork', NETWORK_OPTIONS, memory.memoryNetwork);
export const startNatsServer = checked('startNatsServer', SERVER_OPTIONS, server.startNatsServer);
export const systemClock = checked('systemClock', CLOCK_OPTIONS, clock.systemClock);
