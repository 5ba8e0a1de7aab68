// `troupe why`: explains a pod's placement, with each node's filter result and score.
import type { NodeVerdict, PlacementReport } from '../../schemas/placement-report.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { documentText, parseOutputFormat } from '../print/output.ts';
import { oneLine } from '../print/table.ts';
import { alignTabs, TABLE_TABS } from '../print/tabs.ts';
import { parseSelections } from '../resources.ts';

interface WhyOptions {
  readonly output?: string;
}

export const command: CommandDefinition<WhyOptions> = {
  declare(command) {
    command
      .argument('<pod...>', 'pod/NAME')
      .usage('pod/NAME [options]')
      .option('-o, --output <format>', 'output format: json or yaml')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Why is this pod pending, or why is it on its node?',
          '  troupe why pod/web',
        ].join('\n'),
      );
  },
  async run(session, args, options) {
    const output = parseOutputFormat(options.output, ['json', 'yaml'] as const);
    const words = args.length === 1 && !args[0]!.includes('/') ? ['pod', args[0]!] : args;
    const [selection, ...more] = parseSelections(words, 'why');
    if (selection?.kind.plural !== 'pods' || selection.names.length !== 1 || more.length > 0) {
      throw new UsageError('exactly one pod is required', 'why');
    }
    const client = await session.client();
    const report = await client.why(`${session.namespace}/${selection.names[0]}`);
    session.io.stdout.write(output ? documentText(report, output) : formatPlacementReport(report));
    return 0;
  },
};

/**
 * Formats the pod's state, the scheduling decision, and one row per node. In the report, `decided` is the recorded
 * decision, `refused` is why it filtered out other nodes, and `answered` is a node's response to the last reservation
 * request.
 */
export function formatPlacementReport(report: PlacementReport): string {
  const { metadata, phase, nodeName, nominatedNodeName, message, decided, nodes } = report;
  const name = `${metadata.namespace}/${metadata.name}`;
  const lines = [`Pod ${name} is ${phase}${nodeName ? ` on ${nodeName}` : ''}.`];
  if (nominatedNodeName) lines.push(`Nominated node: ${nominatedNodeName}`);
  if (decided) lines.push(...decisionLines(decided));
  lines.push(`${decided ? 'Now' : 'Placement'}: ${message}`, '');
  const rows = nodes.map((node) => [node.name, node.fits ? 'yes' : 'no', scoreOf(node), reasonText(node)]);
  const table = [['NODE', 'FITS', 'SCORE', 'WHY'], ...rows].map((cells) => cells.map(oneLine).join('\t'));
  return `${lines.map(oneLine).join('\n')}\n${alignTabs(table.join('\n'), TABLE_TABS)}\n`;
}

function decisionLines({
  at,
  nodes,
  fit,
  scores,
  refused,
}: NonNullable<PlacementReport['decided']>): string[] {
  const best = Object.entries(scores).map(([node, score]) => `${node} ${score}`);
  const lines = [
    `Scheduled at ${at}: ${fit} of ${nodes} nodes were feasible, top scores ${best.join(', ') || '-'}`,
  ];
  if (refused) lines.push(`Other nodes: ${refused}`);
  return lines;
}

function scoreOf({ score }: NodeVerdict): string {
  return score === undefined ? '-' : String(score);
}

function reasonText({ fits, reasons, scores = {}, answered, victims }: NodeVerdict): string {
  if (!fits)
    return reasons.join(', ') + (victims ? `; would fit after preempting ${victims.join(', ')}` : '');
  const parts = Object.entries(scores).map(([name, score]) => `${name}=${score}`);
  return [...parts, ...(answered ? [`answered: ${answered.join(', ')}`] : [])].join(' ');
}
