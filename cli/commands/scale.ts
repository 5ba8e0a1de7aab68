// `troupe scale`: sets the replica count of a Deployment, ReplicaSet or StatefulSet.

import { retryOnConflict } from '../../client/retry-on-conflict.ts';
import type { Kind } from '../../schemas/kinds.ts';
import { exactPlural } from '../../schemas/kinds.ts';
import type { CommandDefinition } from '../command.ts';
import { UsageError } from '../errors.ts';
import { changeText, parseOutputFormat } from '../print/output.ts';
import { discoverSelections, resolveClientPaths, runForEach } from '../resources.ts';
import { parseNonNegativeFlag } from '../workloads/generate-deployment.ts';

interface ScaleCommandOptions {
  readonly replicas?: string;
  readonly currentReplicas?: string;
  readonly resourceVersion?: string;
  readonly selector?: string;
  readonly all?: boolean;
  readonly output?: string;
}

export const command: CommandDefinition<ScaleCommandOptions> = {
  declare(command) {
    command
      .argument('[resources...]', 'KIND NAME... or KIND/NAME...')
      .usage('--replicas=COUNT (KIND NAME... | KIND/NAME... | KIND -l LABELS | KIND --all) [options]')
      .option('--replicas <count>', 'desired replica count (required)')
      .option('--current-replicas <count>', 'scale only if spec.replicas equals this count')
      .option('--resource-version <version>', 'scale only if the resource version matches')
      .option('-l, --selector <labels>', 'label selector, such as app=web')
      .option('--all', 'all objects of the kind in the namespace')
      .option('-o, --output <format>', 'output format: json, yaml or name')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Scale deployment "web" to five replicas',
          '  troupe scale deploy/web --replicas=5',
          '',
          '  # Scale to three replicas only if it has two',
          '  troupe scale deploy/web --current-replicas=2 --replicas=3',
        ].join('\n'),
      );
  },
  async run(session, args, options) {
    if (options.replicas === undefined) throw new UsageError('required flag(s) "replicas" not set', 'scale');
    const replicas = parseNonNegativeFlag('replicas', options.replicas);
    const { currentReplicas, resourceVersion } = options;
    const output = parseOutputFormat(options.output, ['json', 'yaml', 'name']);
    const expected =
      currentReplicas === undefined ? undefined : parseNonNegativeFlag('current-replicas', currentReplicas);
    const client = await session.client();
    const named: { kind: Kind; path: string }[] = [];
    for (const selection of await discoverSelections(session, args, 'scale')) {
      const paths = await resolveClientPaths(session, client, selection, options);
      if (!paths) throw new UsageError('resource(s) were provided, but no name was specified');
      named.push(...paths.map((path) => ({ kind: selection.kind, path })));
    }
    if (named.length === 0) throw new UsageError('no objects passed to scale');
    if (resourceVersion !== undefined && named.length > 1) {
      throw new UsageError('cannot use --resource-version with multiple resources');
    }
    return runForEach(session, named, async ({ kind, path }) => {
      const scale = async () => {
        const current = expected === undefined ? undefined : await client.scale(exactPlural(kind), path);
        if (current && current.spec?.replicas !== expected) {
          throw new UsageError(`Expected replicas to be ${expected}, was ${current.spec?.replicas}`);
        }
        const version = resourceVersion ?? current?.metadata.resourceVersion;
        await client.scale(exactPlural(kind), path, replicas, version ? { resourceVersion: version } : {});
      };
      await (resourceVersion === undefined ? retryOnConflict(scale) : scale());
      session.io.stdout.write(changeText(await client.get(exactPlural(kind), path), 'scaled', output));
    });
  },
};
