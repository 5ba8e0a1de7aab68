// The `usage` verb: the current resource usage of pods or nodes, in the format of the Kubernetes metrics API. It
// queries the nodes with limited concurrency and one overall timeout. A node that does not reply is omitted, with a
// warning. With the option `traffic`, it returns the NATS traffic of pods, which needs no interval to measure.

import { HEADER } from '../../messaging/envelope.ts';
import type { Headers } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { groupBy } from '../../schemas/group-by.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { nodeKind } from '../../schemas/node.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { podKind } from '../../schemas/pod/kind.ts';
import { isTerminalPhase } from '../../schemas/pod/phase.ts';
import { RECENT_MS } from '../../schemas/protocols/nats-traffic.ts';
import { notFound } from '../../schemas/qualified-resource.ts';
import { timestamp } from '../../schemas/time.ts';
import {
  METRICS_VERSION,
  type MetricsList,
  type NodeMetrics,
  type NodeTraffic,
  NodeUse,
  type PodMetrics,
  usedAmounts,
} from '../../schemas/usage.ts';
import { type ActorDefinition, parseListCriteria, selectEntries, type VerbHost } from '../resources/index.ts';
import type { ObjectIn } from '../runtime/index.ts';
import { DIAGNOSIS_TIMEOUT_MS, isNodeReady, type NodeAnswers, queryNodes } from './node-queries.ts';
import { accountOf, declaresIdentity } from './run-request.ts';

interface Usage {
  readonly list: MetricsList;
  readonly warnings: readonly string[];
}

export const podUsage = usageVerb(podKind, usageOfPods, trafficOfPods);
export const nodeUsage = usageVerb(nodeKind, usageOfNodes, () => {
  throw new TroupeError('BAD_REQUEST', 'only pods have the option "traffic"');
});

type Measure<T> = (host: VerbHost, objects: T[]) => Promise<Usage>;

function usageVerb<Plural extends 'pods' | 'nodes'>(
  kind: Kind<Plural>,
  measure: Measure<ObjectIn<Plural>>,
  readTraffic: Measure<ObjectIn<Plural>>,
): ActorDefinition['usage'] {
  return async (host, id, options) => {
    await host.view.freshness.confirm();
    const objects = selectEntries(host.view, kind, parseListCriteria(kind, id.namespace, options))
      .map(({ record }) => record.object)
      .filter(({ metadata }) => id.name === '' || metadata.name === id.name);
    if (id.name !== '' && objects.length === 0) throw notFound(id);
    const { list, warnings } = await (options.traffic ? readTraffic : measure)(host, objects);
    const headers: Headers = warnings.length > 0 ? { [HEADER.warning]: JSON.stringify(warnings) } : {};
    return { value: list, headers };
  };
}

/** The usage of the running pods. A pod that its node has not measured yet is omitted. */
async function usageOfPods(host: VerbHost, pods: readonly Pod[]): Promise<Usage> {
  const running = pods.filter((pod) => pod.status?.phase === 'Running' && nodeOf(pod) !== undefined);
  const { answers, warnings } = await usageByNode(host, new Set(running.map((pod) => nodeOf(pod)!)));
  const items: PodMetrics[] = [];
  for (const pod of running) {
    const use = answers.get(nodeOf(pod)!);
    const containers = use?.pods.find(({ uid }) => uid === pod.metadata.uid)?.containers ?? [];
    if (!use || containers.length === 0) continue;
    items.push({
      kind: 'PodMetrics',
      apiVersion: METRICS_VERSION,
      ...commonMetricsFields(pod, use),
      containers: containers.map(({ name, cpuNanoCores, memoryBytes, storageBytes }) => ({
        name,
        usage: usedAmounts(cpuNanoCores, memoryBytes, storageBytes),
      })),
    });
  }
  return {
    list: { kind: 'PodMetricsList', apiVersion: METRICS_VERSION, metadata: {}, items },
    warnings,
  };
}

/**
 * Asks only the ready nodes of pods with a NATS identity. A pod that no proxy counts is omitted, and one whose
 * node has not replied has no `nats`.
 */
async function trafficOfPods(host: VerbHost, pods: readonly Pod[]): Promise<Usage> {
  const counted = pods.filter((pod) => {
    const node = nodeOf(pod);
    return node && !isTerminalPhase(pod.status?.phase) && declaresIdentity(accountOf(pod, host.view));
  });
  const byNode = groupBy(counted, (pod) => nodeOf(pod)!);
  const ready = [...byNode.keys()].filter((node) => isNodeReady(host, node));
  const { answers, warnings } = await queryNodes(host, ready, {
    verb: 'usage',
    warningOf,
    timeoutMs: DIAGNOSIS_TIMEOUT_MS,
    body: (node) => ({ traffic: byNode.get(node)!.map(({ metadata }) => metadata.uid) }),
    is: (value): value is NodeTraffic => Array.isArray((value as NodeTraffic | undefined)?.pods),
  });
  const items = counted.flatMap((pod): PodMetrics[] => {
    const answer = answers.get(nodeOf(pod)!);
    const nats = answer?.pods.find(({ uid }) => uid === pod.metadata.uid)?.nats;
    if (answer && !nats) return [];
    const common = commonMetricsFields(pod, {
      at: answer?.at ?? host.world.clock.now(),
      windowMs: RECENT_MS,
    });
    return [{ kind: 'PodMetrics', apiVersion: METRICS_VERSION, ...common, containers: [], nats }];
  });
  return { list: { kind: 'PodMetricsList', apiVersion: METRICS_VERSION, metadata: {}, items }, warnings };
}

async function usageOfNodes(host: VerbHost, nodes: readonly KubeObject[]): Promise<Usage> {
  const { answers, warnings } = await usageByNode(host, new Set(nodes.map(({ metadata }) => metadata.name)));
  const items: NodeMetrics[] = [];
  for (const node of nodes) {
    const use = answers.get(node.metadata.name);
    if (!use) continue;
    const usage = usedAmounts(use.cpuNanoCores, use.memoryBytes);
    items.push({
      kind: 'NodeMetrics',
      apiVersion: METRICS_VERSION,
      ...commonMetricsFields(node, use),
      usage,
    });
  }
  return {
    list: { kind: 'NodeMetricsList', apiVersion: METRICS_VERSION, metadata: {}, items },
    warnings,
  };
}

function nodeOf({ spec }: Pod): string | undefined {
  return spec?.nodeName;
}

function commonMetricsFields({ metadata }: KubeObject, { at, windowMs }: Pick<NodeUse, 'at' | 'windowMs'>) {
  const { name, namespace, labels, creationTimestamp } = metadata;
  return {
    metadata: { name, namespace, labels, creationTimestamp },
    timestamp: timestamp(at),
    window: `${Math.round(windowMs) / 1_000}s`,
  };
}

function warningOf(node: string, { message }: Error): string {
  return `node "${node}" did not report its usage: ${message}`;
}

function usageByNode(host: VerbHost, names: ReadonlySet<string>): Promise<NodeAnswers<NodeUse>> {
  const timeoutMs = host.limits.usageTimeoutMs;
  return queryNodes(host, names, { verb: 'usage', timeoutMs, body: () => ({}), is: NodeUse.is, warningOf });
}
