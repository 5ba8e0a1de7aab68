// `troupe top`: prints the current resource usage of pods, workloads and nodes, and the NATS traffic of pods, as
// tables or as metrics.k8s.io lists.
import type { Client } from '../../client/index.ts';
import type { UsageOptions } from '../../client/types.ts';
import { hasCode } from '../../schemas/errors.ts';
import { findKind } from '../../schemas/kind-table.ts';
import type { Node } from '../../schemas/node.ts';
import type { MetricsList, NodeMetrics, PodMetrics } from '../../schemas/usage.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import type { Session } from '../session.ts';
import { nodeRows, podRows, type SortBy, type TopRow, topTable, workloadRows } from '../top/rows.ts';
import { podsOf, WORKLOADS } from '../top/workloads.ts';

interface TopOptions {
  readonly allNamespaces?: boolean;
  readonly containers?: boolean;
  readonly selector?: string;
  readonly sortBy?: string;
  readonly headers?: boolean;
  readonly output?: string;
}

export const command: CommandDefinition<TopOptions> = {
  declare(command) {
    command
      .argument('<kind>', 'pods, nodes, or a kind of workload such as deployments')
      .argument('[name]', 'name of a pod, node or workload')
      .usage('(pods | nodes | WORKLOAD-KIND) [NAME | -l SELECTOR] [options]')
      .option('-A, --all-namespaces', 'include all namespaces')
      .option('--containers', 'show usage per container')
      .option('-l, --selector <labels>', 'label selector, such as app=web')
      .option('--sort-by <column>', 'sort in descending order by cpu or memory')
      .option('--no-headers', 'omit the header row')
      .option('-o, --output <format>', 'output format: json or yaml')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # List all containers by memory usage',
          '  troupe top pods -A --containers --sort-by memory',
          '  # Show the usage of each Deployment, and its NATS traffic of the last minute',
          '  troupe top deployments',
          '  # Show node usage',
          '  troupe top nodes',
        ].join('\n'),
      );
  },
  async run(session, args, options) {
    const [word = '', name] = args.length === 1 ? args[0]!.split(/\/(.*)/) : args;
    const kind = parseKind(word);
    const sortBy = parseSortBy(options.sortBy);
    const output = parseOutputFormat(options.output, ['json', 'yaml'] as const);
    if (name !== undefined && options.selector !== undefined) {
      throw new UsageError('only one of NAME or --selector can be provided');
    }
    const containers = options.containers === true;
    if (containers && WORKLOADS.includes(kind)) throw new UsageError('--containers applies only to pods');
    const client = await session.client();
    const namespace = options.allNamespaces && name === undefined ? undefined : session.namespace;
    const path = name === undefined || kind === 'nodes' ? name : `${session.namespace}/${name}`;
    const selection = { namespace, labelSelector: options.selector, name: path };
    const { list, rows } = await measure(client, kind, selection, { containers, sortBy });
    if (output) {
      session.io.stdout.write(documentText(list, output));
      return 0;
    }
    if (!rows) return reportNoMetrics(session, client, kind, namespace, options.selector);
    const withNamespace = options.allNamespaces && kind !== 'nodes';
    const noHeaders = options.headers === false;
    session.io.stdout.write(topTable(kind, rows, { withNamespace, noHeaders, containers }));
    return 0;
  },
};

/** `rows` is undefined if there is nothing to show. For workloads, `list` has their pods. */
async function measure(
  client: Client,
  kind: string,
  selection: UsageOptions,
  { containers, sortBy }: { readonly containers: boolean; readonly sortBy: SortBy | undefined },
): Promise<{ list: MetricsList; rows?: TopRow[] }> {
  const { namespace, name, labelSelector } = selection;
  if (kind === 'nodes') {
    const list = (await client.usage(kind, selection)) as MetricsList<NodeMetrics>;
    if (list.items.length === 0) return { list };
    return { list, rows: nodeRows(list, await listNodes(client, name, labelSelector), sortBy) };
  }
  if (kind === 'pods') {
    const list = await measurePods(client, selection);
    return { list, rows: list.items.length > 0 ? podRows(list, containers, sortBy) : undefined };
  }
  const [workloads, all] = await Promise.all([
    name === undefined
      ? client.list(kind, { namespace, labelSelector }).then(({ items }) => items)
      : client.get(kind, name).then((one) => [one]),
    measurePods(client, { namespace }),
  ]);
  const groups = workloads.map((workload) => ({ workload, pods: podsOf(workload, all.items) }));
  const list = { ...all, items: [...new Set(groups.flatMap(({ pods }) => pods))] };
  return { list, rows: groups.length > 0 ? workloadRows(groups, sortBy) : undefined };
}

/** The usage of the running pods, each with its NATS traffic if its node counts that. */
async function measurePods(client: Client, selection: UsageOptions): Promise<MetricsList<PodMetrics>> {
  const [list, traffic] = await Promise.all([
    client.usage('pods', selection) as Promise<MetricsList<PodMetrics>>,
    client.usage('pods', { ...selection, traffic: true }).then(
      ({ items }) => items as PodMetrics[],
      // A host of the previous release refuses the option.
      (error) => (hasCode(error, 'BAD_REQUEST') ? [] : Promise.reject(error)),
    ),
  ]);
  const pathOf = ({ metadata }: PodMetrics) => `${metadata.namespace}/${metadata.name}`;
  const counted = new Map(traffic.map((pod) => [pathOf(pod), { nats: pod.nats }]));
  return { ...list, items: list.items.map((pod) => ({ ...pod, ...counted.get(pathOf(pod)) })) };
}

/** Returns the plural. */
function parseKind(word: string): string {
  const plural = findKind(word)?.plural ?? '';
  if (['pods', 'nodes', ...WORKLOADS].includes(plural)) return plural;
  throw new UsageError(`unknown command "${word}": only pods, workloads and nodes have usage`, 'top', {
    verb: word,
  });
}

function parseSortBy(text: string | undefined): SortBy | undefined {
  if (text === undefined || text === 'cpu' || text === 'memory') return text;
  throw new UsageError('--sort-by accepts only cpu or memory');
}

/** Lists the selected nodes, so that nodes without metrics also get a row. */
async function listNodes(
  client: Client,
  name: string | undefined,
  labelSelector: string | undefined,
): Promise<ReadonlyMap<string, Node>> {
  const fieldSelector = name === undefined ? undefined : `metadata.name=${name}`;
  const { items } = await client.list('nodes', { labelSelector, fieldSelector });
  return new Map(items.map((node) => [node.metadata.name, node]));
}

/** Handles an empty metrics list: either no objects match, or their metrics are not available yet. */
async function reportNoMetrics(
  session: Session,
  client: Client,
  kind: string,
  namespace: string | undefined,
  labelSelector: string | undefined,
): Promise<number> {
  const { items } = await client.list(kind, { namespace, labelSelector });
  if (items.length > 0) throw new UsageError('metrics not available yet');
  session.warn(
    namespace && kind !== 'nodes' ? `No resources found in ${namespace} namespace.` : 'No resources found',
  );
  return 0;
}
