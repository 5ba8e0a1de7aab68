// `troupe taint`: adds and removes node taints, which prevent scheduling or evict pods.

import { again } from '../../messaging/client/again.ts';
import type { Node } from '../../schemas/node.ts';
import { dryRunOf, marked } from '../change/dry-run.ts';
import { changed, taintsOf, wordOf } from '../change/taints.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { nodesOf } from '../nodes.ts';
import { kindOfWord } from '../resources.ts';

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
      .option('--dry-run [mode]', 'none, or server to validate without storing')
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
    if (word === '' || kindOfWord(word).plural !== 'nodes') {
      throw new UsageError(`invalid resource type ${word}, only [nodes] are supported`);
    }
    const first = args.findIndex((arg) => /[=:]|-$/.test(arg));
    const at = first < 0 ? args.length : first;
    const change = taintsOf(args.slice(at));
    if (change.add.length + change.remove.length === 0) {
      throw new UsageError('at least one taint update is required');
    }
    const dryRun = dryRunOf(options.dryRun);
    const client = await session.client();
    for (const { metadata } of await nodesOf(client, 'taint', args.slice(0, at), options)) {
      const { name } = metadata;
      await again(async () => {
        const node = (await client.get('nodes', name)) as Node;
        const taints = changed(name, node.spec?.taints ?? [], change, options.overwrite === true);
        const { resourceVersion } = node.metadata;
        await client.patch('nodes', name, { spec: { taints } }, { dryRun, resourceVersion });
      });
      session.print(marked(`node/${name} ${wordOf(change)}`, dryRun));
    }
  },
};
