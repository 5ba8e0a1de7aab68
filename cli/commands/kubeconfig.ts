// `troupe kubeconfig`: the way to the cluster for kubectl and whatever else speaks Kubernetes' API.
import { readFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { DEFAULT_CLUSTER, stateDirectory } from '../../daemon/context.ts';
import { placeOf } from '../../daemon/place.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';

interface KubeconfigFlags {
  readonly path?: boolean;
  readonly directory?: string;
}

export const command: CommandDefinition<KubeconfigFlags> = {
  declare: (on: Command) =>
    on
      .option('--path', "print the file's path instead of its contents")
      .option('--directory <path>', 'state directory (default for root: /var/lib/troupe/<cluster>)')
      .addHelpText(
        'after',
        ['', 'Examples:', '  export KUBECONFIG=$(troupe kubeconfig --path)', '  kubectl get pods'].join('\n'),
      ),
  run: async ({ io, globals }, _args, flags) => {
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const beside = globals.contextFile && dirname(globals.contextFile);
    const { kubeconfig } = placeOf(flags.directory ?? beside ?? stateDirectory(cluster, io.env));
    const text = textOf(kubeconfig);
    io.stdout.write(flags.path ? `${kubeconfig}\n` : text);
  },
};

/** Errors: `SETUP`. */
function textOf(path: string): string {
  try {
    return readFileSync(path, 'utf8');
  } catch (cause) {
    const who = 'it is written by hosts that have the cluster keys, such as the one started by troupe up';
    throw new TroupeError('SETUP', `${path} cannot be read: ${who}`, { cause });
  }
}
