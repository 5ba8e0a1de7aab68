// Selects nodes by name or label from a command line, and cordons and uncordons them.
import { type Client, kindNamed } from '../client/index.ts';
import type { Node } from '../schemas/node.ts';
import { markDryRun, parseDryRun } from './change/dry-run.ts';
import type { CommandDefinition } from './command.ts';
import { UsageError } from './errors.ts';
import type { Session } from './session.ts';

export interface NodeSelection {
  readonly selector?: string;
}

/** `node/n1` and `n1` name the same node. */
export async function selectNodes(
  client: Client,
  verb: string,
  names: readonly string[],
  options: NodeSelection & { readonly all?: boolean },
): Promise<Node[]> {
  // An unset shell variable must not select every node.
  const selector = options.all ? '' : options.selector || undefined;
  if (names.length === 0 && selector === undefined) throw new UsageError(`USAGE: ${verb} NODE [flags]`);
  if (names.length > 0 && selector !== undefined) {
    throw new UsageError('cannot specify both a node name and a --selector option');
  }
  if (selector !== undefined) return (await client.list('nodes', { labelSelector: selector })).items;
  return Promise.all(names.map(async (name) => await client.get('nodes', parseNodeName(name))));
}

export function parseNodeName(word: string): string {
  const [kind, name, ...more] = word.split('/');
  if (name === undefined) return word;
  if (more.length > 0 || kindNamed(kind!).plural !== 'nodes') {
    throw new UsageError(`"${word}" does not name a node`);
  }
  return name;
}

/** Cordons or uncordons the node, and prints the result. */
export async function setSchedulable(
  session: Session,
  client: Client,
  { metadata, spec }: Node,
  isSchedulable: boolean,
  dryRun: boolean,
): Promise<void> {
  const { name } = metadata;
  const word = isSchedulable ? 'uncordoned' : 'cordoned';
  if ((spec?.unschedulable === true) !== isSchedulable) {
    session.print(markDryRun(`node/${name} already ${word}`, dryRun));
    return;
  }
  const patch = { spec: { unschedulable: isSchedulable ? null : true } };
  await client.patch('nodes', name, patch, { dryRun });
  session.print(markDryRun(`node/${name} ${word}`, dryRun));
}

export interface SchedulingOptions extends NodeSelection {
  readonly dryRun?: string | true;
}

/** Builds `troupe cordon` and `troupe uncordon`. */
export function schedulingCommand(definition: {
  readonly verb: string;
  readonly nodes: string;
  readonly example: string;
  readonly isSchedulable: boolean;
}): CommandDefinition<SchedulingOptions> {
  const { verb, nodes, example, isSchedulable } = definition;
  return {
    declare(command) {
      command
        .argument('[nodes...]', nodes)
        .usage('(NODE... | -l LABELS) [options]')
        .option('-l, --selector <labels>', 'label selector for nodes')
        .option('--dry-run [mode]', 'validate without storing: =server (if no mode is given) or =none')
        .addHelpText('after', ['', 'Examples:', `  # ${example}`, `  troupe ${verb} n1`].join('\n'));
    },
    async run(session, names, options) {
      const dryRun = parseDryRun(options.dryRun);
      const client = await session.client();
      for (const node of await selectNodes(client, verb, names, options)) {
        await setSchedulable(session, client, node, isSchedulable, dryRun);
      }
    },
  };
}
