// `troupe taint`: adds and removes node taints, which prevent scheduling or evict pods.

import { retryOnConflict } from '../../client/retry-on-conflict.ts';
import type { Node } from '../../schemas/node.ts';
import { markDryRun, parseDryRun } from '../change/dry-run.ts';
import { applyTaintChange, parseTaintChange, taintResultText } from '../change/taints.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { selectNodes } from '../nodes.ts';
import { resolveKindName } from '../resources.ts';

interface TaintOptions {
  readonly selector?: string;
  readonly all?: boolean;
  readonly overwrite?: boolean;
  readonly dryRun?: string | true;
}

export const command: CommandDefinition<TaintOptions> = {
  declare(command) {
    command
      .argument('[args...]')
      .usage('nodes (NAME... | -l LABELS | --all) KEY=VALUE:EFFECT... KEY:EFFECT-... KEY-... [options]')
      .option('-l, --selector <labels>', 'label selector for nodes')
      .option('--all', 'all nodes')
      .option('--overwrite', 'replace an existing taint')
      .option('--dry-run [mode]', 'validate without storing: =server (if no mode is given) or =none')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Taint node "n1", evicting pods without a matching toleration',
          '  troupe taint nodes n1 upkeep=now:NoExecute',
          '',
          '  # Remove the taint',
          '  troupe taint nodes n1 upkeep-',
        ].join('\n'),
      );
  },
  async run(session, [word = '', ...args], options) {
    if (word === '' || resolveKindName(word).plural !== 'nodes') {
      throw new UsageError(`invalid resource type ${word}, only [nodes] are supported`);
    }
    const first = args.findIndex((arg) => /[=:]|-$/.test(arg));
    const at = first < 0 ? args.length : first;
    const change = parseTaintChange(args.slice(at));
    if (change.add.length + change.remove.length === 0) {
      throw new UsageError('at least one taint update is required');
    }
    const dryRun = parseDryRun(options.dryRun);
    const client = await session.client();
    for (const { metadata } of await selectNodes(client, 'taint', args.slice(0, at), options)) {
      const { name } = metadata;
      await retryOnConflict(async () => {
        const node: Node = await client.get('nodes', name);
        const taints = applyTaintChange(name, node.spec?.taints ?? [], change, options.overwrite === true);
        const { resourceVersion } = node.metadata;
        await client.patch('nodes', name, { spec: { taints } }, { dryRun, resourceVersion });
      });
      session.print(markDryRun(`node/${name} ${taintResultText(change)}`, dryRun));
    }
  },
};
