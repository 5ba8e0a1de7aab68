// Registers the node: applies the Node object, waits for its pod CIDR, and reports its status to the Node actor.
// Everything is retried with back-off for as long as NATS is unavailable. The status is sent in the event
// `node.described`.

import { asTroupeError } from '../../../../messaging/envelope.ts';
import type { Clock, Trace } from '../../../../messaging/ports.ts';
import { exponential, retry } from '../../../../messaging/retry.ts';
import { backOff } from '../../../../schemas/back-off.ts';
import { findCondition } from '../../../../schemas/conditions.ts';
import { hasCode } from '../../../../schemas/errors.ts';
import {
  DNS_UNAVAILABLE,
  LOAD_BALANCERS_UNAVAILABLE,
  type Node,
  type NodeCondition,
  type NodeStatus,
  POD_NETWORK_UNAVAILABLE,
  SHARES_UNAVAILABLE,
} from '../../../../schemas/node.ts';
import type { Taint } from '../../../../schemas/pod/affinity.ts';
import { volumeLimitKey } from '../../../../schemas/protocols/volume.ts';
import { timestamp } from '../../../../schemas/time.ts';
import type { Storage } from '../../ports/storage.ts';
import type { AgentClient } from '../api/agent-client.ts';
import { Delivery } from '../api/delivery.ts';
import type { Pressure } from '../eviction/thresholds.ts';
import type { ReportedImages } from '../images/report.ts';
import type { AgentLimits } from '../limits.ts';
import { amountsOf } from '../resources/allocatable.ts';
import type { NodeCapacity } from '../resources/reservations.ts';
import { reconcileCsiNode } from './csi-node.ts';

export interface NodeAddress {
  readonly type: 'InternalIP' | 'ExternalIP' | 'Hostname';
  readonly address: string;
}

export type NodeInfo = NonNullable<NodeStatus['nodeInfo']>;

export interface RegistrationOptions {
  readonly node: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly taints: readonly Taint[];
  readonly capacity: NodeCapacity;
  /** The part of the capacity that pods can reserve. */
  readonly allocatable: NodeCapacity;
  readonly addresses: readonly NodeAddress[];
  readonly avoidCidrs: readonly string[];
  readonly info: Partial<NodeInfo>;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly limits: AgentLimits;
  readonly signal: AbortSignal;
  readonly storage: Storage;
  readonly client: AgentClient;
  /** Called when the Node object has been deleted. */
  readonly onNodeDeleted: () => void;
}

const UNKNOWN_COMPUTER: NodeInfo = {
  architecture: 'amd64',
  bootID: '',
  containerRuntimeVersion: '',
  kernelVersion: '',
  kubeProxyVersion: '',
  kubeletVersion: '',
  machineID: '',
  operatingSystem: 'linux',
  osImage: '',
  systemUUID: '',
};

/**
 * The node's networking conditions: the reason on failure, the reason on success, and the message on success.
 * `RulesKept` and `AddressesKept` mean that the rules or addresses are applied.
 */
const NETWORK_CONDITIONS = {
  ServicesUnavailable: ['RulesRefused', 'RulesKept', 'the Service proxy is ready'],
  NetworkPolicyUnavailable: ['NotEnforced', 'Enforced', 'the node enforces NetworkPolicies'],
  [POD_NETWORK_UNAVAILABLE]: [
    'PodsUnreachable',
    'PodsReachable',
    'the node reaches the pods of all ready nodes',
  ],
  [LOAD_BALANCERS_UNAVAILABLE]: [
    'AddressesRefused',
    'AddressesKept',
    'the node can announce load balancer IPs',
  ],
  [DNS_UNAVAILABLE]: ['NameServerFailed', 'NameServerReady', 'the node serves cluster DNS'],
  [SHARES_UNAVAILABLE]: ['ShareHung', 'SharesRespond', 'all shares respond'],
} as const;
export type NetworkConditionType = keyof typeof NETWORK_CONDITIONS;

const FIRST_POLL_MS = 10;
const MAX_POLL_MS = 5_000;

export class Registration {
  private readonly options: RegistrationOptions;
  private readonly delivery: Delivery;
  private info: NodeInfo;
  /** Messages by reason for not being ready. The first one is reported. */
  private readonly notReadyReasons = new Map<string, string>();
  private pressures: ReadonlySet<Pressure> = new Set();
  private reportedImages: ReportedImages = [];
  private readonly networkConditions = new Map<NetworkConditionType, NodeCondition>();
  private conditions: NodeCondition[] = [];
  private metricsPort: number | undefined;
  /** When the Node object was created, if this agent has read it. */
  private createdAt: string | undefined;
  private uid: string | undefined;
  private isReporting = false;
  private readonly agentStartedAt: number;
  private reportCount = 0;
  private readonly stopWatchingStorage: () => void;

  constructor(options: RegistrationOptions) {
    this.options = options;
    this.info = { ...UNKNOWN_COMPUTER, ...options.info };
    const { clock, limits } = options;
    this.agentStartedAt = clock.now();
    this.delivery = new Delivery({ clock, limits, send: () => this.sendStatus() });
    this.stopWatchingStorage = options.storage.follow(() => {
      if (this.isReporting) this.delivery.changed(0);
    });
  }

  /** Registers a node that has no Node object. Only at this point may a node set its taints. */
  create(): Promise<Node> {
    const { node, taints, client } = this.options;
    if (taints.length === 0) return this.register();
    const id = { plural: 'nodes', namespace: '', name: node };
    return this.withRetry('failed to register the node', async () => {
      // Taints that were applied would count as removed at the next apply, which a node may not do.
      if (!(await client.exists(id)))
        await client.callApi('create', id, { ...this.manifest(), spec: { taints } });
      return this.apply();
    });
  }

  /** Applies the Node object, and resolves when it is stored. */
  async register(): Promise<Node> {
    return this.withRetry('failed to register the node', () => this.apply());
  }

  /** Waits until the cluster has allocated this node's pod CIDR. */
  async podCIDR(registered: Node): Promise<string> {
    const { clock, signal, client, node } = this.options;
    let object = registered;
    // Not retry(): the first check is of the given object, and an abort must reject with the error of a read.
    for (let attempt = 0; !object.spec?.podCIDR; attempt += 1) {
      await clock.sleep(backOff(attempt, FIRST_POLL_MS, MAX_POLL_MS), signal);
      object = await this.withRetry('failed to read the Node object', async () => {
        const answer = await client.callApi('get', { plural: 'nodes', namespace: '', name: node });
        return answer as Node;
      });
    }
    return object.spec.podCIDR;
  }

  /** Starts reporting every status change to the Node actor. */
  startReporting(): void {
    this.isReporting = true;
    this.delivery.changed(0);
  }

  /** Stops reporting until `startReporting` is called again. */
  stopReporting(): void {
    this.isReporting = false;
  }

  /** Updates the reported node info. */
  updateInfo(info: Partial<NodeInfo>): void {
    this.info = { ...this.info, ...info };
    if (this.isReporting) this.delivery.changed(0);
  }

  /** Sets or clears one reason for not being ready. */
  setNotReady(reason: string, message: string | undefined): void {
    if (this.notReadyReasons.get(reason) === message) return;
    if (message === undefined) this.notReadyReasons.delete(reason);
    else this.notReadyReasons.set(reason, message);
    if (this.isReporting) this.delivery.changed(0);
  }

  /** Reports that the container runtime is down, or with undefined that it is back. */
  setRuntimeFailure(failure: string | undefined): void {
    this.setNotReady('ContainerRuntimeNotReady', failure && `container runtime is down: ${failure}`);
  }

  /** Sets the node's pressure conditions. */
  setPressures(pressures: ReadonlySet<Pressure>): void {
    this.pressures = pressures;
    if (this.isReporting) this.delivery.changed(0);
  }

  /** Sets a networking condition to a failure message, or clears it with undefined. The node stays ready either way. */
  setNetworkCondition(type: NetworkConditionType, failure: string | undefined): void {
    const [failedReason, okReason, healthy] = NETWORK_CONDITIONS[type];
    if (failure !== undefined)
      this.networkConditions.set(type, { type, status: 'True', reason: failedReason, message: failure });
    else if (!this.networkConditions.has(type)) return;
    else this.networkConditions.set(type, { type, status: 'False', reason: okReason, message: healthy });
    if (this.isReporting) this.delivery.changed(0);
  }

  /** Sets the reported images. */
  setImages(images: ReportedImages): void {
    this.reportedImages = images;
    if (this.isReporting) this.delivery.changed(0);
  }

  setMetricsPort(port: number): void {
    this.metricsPort = port;
    if (this.isReporting) this.delivery.changed(0);
  }

  /** The fields of the Node object that kubelet's statistics show. */
  described(): Node {
    const { node: name, capacity } = this.options;
    const metadata = { name, uid: this.uid, creationTimestamp: this.createdAt };
    return { apiVersion: 'v1', kind: 'Node', metadata, status: { capacity: amountsOf(capacity) } };
  }

  retryNow(): void {
    this.delivery.retryNow();
  }

  stop(): void {
    this.stopWatchingStorage();
    this.delivery.stop();
  }

  private async apply(): Promise<Node> {
    const { node: name, client, taints, trace } = this.options;
    const id = { plural: 'nodes', namespace: '', name };
    const node = (await client.callApi('apply', id, this.manifest())) as Node;
    this.createdAt = node.metadata.creationTimestamp;
    this.uid = node.metadata.uid;
    // A restart of the agent is no transition.
    if (this.conditions.length === 0) this.conditions = [...(node.status?.conditions ?? [])];
    const missing = taints.filter(({ key }) => !node.spec?.taints?.some((one) => one.key === key));
    if (missing.length > 0)
      trace.log('warn', 'taints are not added to an existing Node', { taints: missing });
    return node;
  }

  private manifest(): object {
    const { node, labels } = this.options;
    const { operatingSystem, architecture } = this.info;
    const known = {
      'kubernetes.io/hostname': node,
      'kubernetes.io/os': operatingSystem,
      'kubernetes.io/arch': architecture,
      'beta.kubernetes.io/os': operatingSystem,
      'beta.kubernetes.io/arch': architecture,
    };
    return {
      apiVersion: 'v1',
      kind: 'Node',
      metadata: { name: node, labels: { ...known, ...labels } },
      spec: {},
    };
  }

  private async sendStatus(): Promise<void> {
    const { node, client, trace, avoidCidrs, storage, onNodeDeleted } = this.options;
    if (!this.isReporting) return;
    try {
      const id = { plural: 'nodes', namespace: '', name: node };
      const { provisioners, topology, topologyKeys } = storage;
      const description = { status: this.status(), avoidCidrs, provisioners, topology, topologyKeys };
      this.reportCount += 1;
      const report = { agentStartedAt: this.agentStartedAt, counter: this.reportCount };
      await client.sendEvent(id, { type: 'node.described', ...description, report });
    } catch (error) {
      if (hasCode(error, 'NOT_FOUND')) onNodeDeleted();
      trace.log('debug', 'node status not acknowledged', { node, error: String(error) });
      throw error;
    }
    if (!storage.csiDrivers) return;
    await reconcileCsiNode(client, node, storage.csiDrivers).catch((error: unknown) => {
      // A retry cannot help if a driver reports an invalid ID, or the hosts refuse the kind.
      if (!hasCode(error, 'INVALID', 'FORBIDDEN', 'NOT_FOUND')) throw error;
      trace.log('warn', 'failed to update the CSINode', { node, error: String(error) });
    });
  }

  private status(): NodeStatus {
    const { capacity, allocatable, addresses, storage } = this.options;
    const volumeLimits = Object.fromEntries(
      Object.entries(storage.volumeLimits ?? {}).map(([driver, limit]) => [
        volumeLimitKey(driver),
        String(limit),
      ]),
    );
    this.conditions = this.conditionsNow();
    return {
      capacity: { ...amountsOf(capacity), ...volumeLimits },
      allocatable: { ...amountsOf(allocatable), ...volumeLimits },
      addresses: addresses.map((address) => ({ ...address })),
      nodeInfo: this.info,
      conditions: this.conditions,
      ...(this.metricsPort && { daemonEndpoints: { kubeletEndpoint: { Port: this.metricsPort } } }),
      ...(this.reportedImages.length > 0 && { images: this.reportedImages }),
    };
  }

  private conditionsNow(): NodeCondition[] {
    const now = timestamp(this.options.clock.now());
    const [failure] = this.notReadyReasons;
    const ready: NodeCondition = failure
      ? { type: 'Ready', status: 'False', reason: failure[0], message: failure[1] }
      : { type: 'Ready', status: 'True', reason: 'KubeletReady', message: 'kubelet is posting ready status' };
    const all = [
      ...PRESSURES.map(([type, healthy, pressured]) =>
        pressureCondition(type, this.pressures.has(type), healthy, pressured),
      ),
      ...this.networkConditions.values(),
      ready,
    ];
    return all.map((condition) => {
      const before = findCondition(this.conditions, condition.type);
      const since = before?.status === condition.status ? before.lastTransitionTime : now;
      return { ...condition, lastHeartbeatTime: now, lastTransitionTime: since };
    });
  }

  private withRetry<T>(failureMessage: string, request: () => Promise<T>): Promise<T> {
    const { clock, limits, signal, trace, node } = this.options;
    const onRetry = (error: unknown, { attempt }: { attempt: number }) => {
      const level = attempt === 0 || asTroupeError(error).retry ? 'debug' : 'warn';
      trace.log(level, failureMessage, { node, error: String(error) });
    };
    return retry(
      { clock, delayMs: exponential(limits.retryInitialMs, limits.retryMaxMs), onRetry },
      signal,
      request,
    );
  }
}

type ReasonText = readonly [reason: string, words: string];

/** kubelet's reasons and messages, without and with pressure. */
const PRESSURES: readonly (readonly [Pressure, ReasonText, ReasonText])[] = [
  [
    'MemoryPressure',
    ['SufficientMemory', 'sufficient memory available'],
    ['InsufficientMemory', 'insufficient memory available'],
  ],
  ['DiskPressure', ['NoDiskPressure', 'no disk pressure'], ['DiskPressure', 'disk pressure']],
  [
    'PIDPressure',
    ['SufficientPID', 'sufficient PID available'],
    ['InsufficientPID', 'insufficient PID available'],
  ],
];

function pressureCondition(
  type: Pressure,
  hasPressure: boolean,
  healthy: ReasonText,
  pressured: ReasonText,
): NodeCondition {
  const [reason, text] = hasPressure ? pressured : healthy;
  return {
    type,
    status: hasPressure ? 'True' : 'False',
    reason: `KubeletHas${reason}`,
    message: `kubelet has ${text}`,
  };
}
