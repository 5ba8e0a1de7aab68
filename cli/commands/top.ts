// `troupe top`: prints the current resource usage of pods and nodes, as tables or as metrics.k8s.io lists.
import type { Client } from '../../client/index.ts';
import type { Node } from '../../schemas/node.ts';
import type { MetricsList, NodeMetrics, PodMetrics } from '../../schemas/usage.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import type { Session } from '../session.ts';
import { nodeRows, podRows, type SortBy, topTable } from '../top/rows.ts';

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
      .argument('<kind>', 'pods or nodes')
      .argument('[name]', 'pod or node name')
      .usage('(pods | nodes) [NAME | -l SELECTOR] [options]')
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
          '  # Show node usage',
          '  troupe top nodes',
        ].join('\n'),
      );
  },
  async run(session, [word = '', name], options) {
    const kind = parseKind(word);
    const sortBy = parseSortBy(options.sortBy);
    const output = parseOutputFormat(options.output, ['json', 'yaml'] as const);
    if (name !== undefined && options.selector !== undefined) {
      throw new UsageError('only one of NAME or --selector can be provided');
    }
    const client = await session.client();
    const namespace = options.allNamespaces ? undefined : session.namespace;
    const list = await client.usage(kind, {
      namespace,
      labelSelector: options.selector,
      name: name === undefined || kind === 'nodes' ? name : `${session.namespace}/${name}`,
    });
    if (output) {
      session.io.stdout.write(documentText(list, output));
      return 0;
    }
    if (list.items.length === 0) return reportNoMetrics(session, client, kind, namespace, options.selector);
    const rows =
      kind === 'pods'
        ? podRows(list as MetricsList<PodMetrics>, options.containers === true, sortBy)
        : nodeRows(list as MetricsList<NodeMetrics>, await listNodes(client, name, options.selector), sortBy);
    const table = {
      withNamespace: options.allNamespaces && kind === 'pods',
      noHeaders: options.headers === false,
    };
    session.io.stdout.write(topTable(kind, rows, { ...table, containers: options.containers === true }));
    return 0;
  },
};

function parseKind(word: string): 'pods' | 'nodes' {
  if (['pod', 'pods', 'po'].includes(word)) return 'pods';
  if (['node', 'nodes', 'no'].includes(word)) return 'nodes';
  throw new UsageError(`unknown command "${word}": only pods and nodes have usage`, 'top', { verb: word });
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
  kind: 'pods' | 'nodes',
  namespace: string | undefined,
  labelSelector: string | undefined,
): Promise<number> {
  const { items } = await client.list(kind, { namespace, labelSelector });
  if (items.length > 0) throw new UsageError('metrics not available yet');
  session.warn(
    namespace && kind === 'pods' ? `No resources found in ${namespace} namespace.` : 'No resources found',
  );
  return 0;
}
