// The `usage` verb: the current resource usage of pods or nodes, in the format of the Kubernetes metrics API. It
// queries the nodes with limited concurrency and one overall timeout. A node that does not reply is omitted, with a
// warning.

import { decodeReply, encode, HEADER } from '../../messaging/envelope.ts';
import { inParallel } from '../../messaging/parallel.ts';
import type { Headers } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { nodeKind } from '../../schemas/node.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { podKind } from '../../schemas/pod/kind.ts';
import { notFound } from '../../schemas/qualified-resource.ts';
import { timestamp } from '../../schemas/time.ts';
import {
  METRICS_VERSION,
  type MetricsList,
  type NodeMetrics,
  NodeUse,
  type PodMetrics,
  usedAmounts,
} from '../../schemas/usage.ts';
import { type ActorDefinition, parseListCriteria, selectEntries, type VerbHost } from '../resources/index.ts';
import type { ObjectIn } from '../runtime/index.ts';

interface Usage {
  readonly list: MetricsList;
  readonly warnings: readonly string[];
}

export const podUsage = usageVerb(podKind, usageOfPods);
export const nodeUsage = usageVerb(nodeKind, usageOfNodes);

function usageVerb<Plural extends 'pods' | 'nodes'>(
  kind: Kind<Plural>,
  measure: (host: VerbHost, objects: ObjectIn<Plural>[]) => Promise<Usage>,
): ActorDefinition['usage'] {
  return async (host, id, options) => {
    await host.view.freshness.confirm();
    const objects = selectEntries(host.view, kind, parseListCriteria(kind, id.namespace, options))
      .map(({ record }) => record.object)
      .filter(({ metadata }) => id.name === '' || metadata.name === id.name);
    if (id.name !== '' && objects.length === 0) throw notFound(id);
    const { list, warnings } = await measure(host, objects);
    const headers: Headers = warnings.length > 0 ? { [HEADER.warning]: JSON.stringify(warnings) } : {};
    return { value: list, headers };
  };
}

/** The usage of the running pods. A pod that its node has not measured yet is omitted. */
async function usageOfPods(host: VerbHost, pods: readonly Pod[]): Promise<Usage> {
  const running = pods.filter((pod) => pod.status?.phase === 'Running' && nodeOf(pod) !== undefined);
  const { answers, warnings } = await queryNodes(host, new Set(running.map((pod) => nodeOf(pod)!)));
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

async function usageOfNodes(host: VerbHost, nodes: readonly KubeObject[]): Promise<Usage> {
  const { answers, warnings } = await queryNodes(host, new Set(nodes.map(({ metadata }) => metadata.name)));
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

function commonMetricsFields({ metadata }: KubeObject, { at, windowMs }: NodeUse) {
  const { name, namespace, labels, creationTimestamp } = metadata;
  return {
    metadata: { name, namespace, labels, creationTimestamp },
    timestamp: timestamp(at),
    window: `${Math.round(windowMs) / 1_000}s`,
  };
}

interface NodeUsageResults {
  readonly answers: ReadonlyMap<string, NodeUse>;
  readonly warnings: readonly string[];
}

async function queryNodes(host: VerbHost, names: ReadonlySet<string>): Promise<NodeUsageResults> {
  const { limits, world } = host;
  const answers = new Map<string, NodeUse>();
  const warnings: string[] = [];
  const deadline = world.clock.monotonic() + limits.usageTimeoutMs;
  await inParallel([...names].sort(), limits.usageConcurrency, async (node) => {
    try {
      answers.set(node, await queryNode(host, node, deadline));
    } catch (error) {
      warnings.push(`node "${node}" did not report its usage: ${(error as Error).message}`);
    }
  });
  return { answers, warnings: warnings.sort() };
}

/** All nodes share one deadline. A node that is not queried by then counts as not responding. */
async function queryNode({ world, subjects }: VerbHost, node: string, deadline: number): Promise<NodeUse> {
  const { bus, clock } = world;
  const timeoutMs = deadline - clock.monotonic();
  if (timeoutMs <= 0) throw new TroupeError('TIMEOUT', 'the request timed out before the node was queried');
  const value = decodeReply(await bus.request(subjects.node(node, 'usage'), encode({}), { timeoutMs }));
  if (NodeUse.is(value)) return value;
  throw new TroupeError('INTERNAL', 'its response is invalid');
}
