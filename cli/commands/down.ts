// `troupe down`: stops a cluster on this computer and erases its data. Persistent volumes are kept unless `--volumes`
// is given.

import { existsSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import type { Command } from 'commander';
import { DEFAULT_CLUSTER, DIRECTORY_HELP, defaultStateDirectory } from '../../daemon/context.ts';
import { membershipPath } from '../../daemon/members/list.ts';
import { staleNatsContexts } from '../../daemon/nats-context.ts';
import { directoryFlag } from '../../daemon/printed-command.ts';
import {
  type ClusterPlan,
  readPlanToErase,
  type StateDirectory,
  statePaths,
} from '../../daemon/state/state-directory.ts';
import { DEFAULT_BACKUPS, namesIn, REPLACED_STORES, stateFiles } from '../../daemon/state/state-files.ts';
import { storedCluster } from '../../daemon/store/checkpoint.ts';
import { streamsOnDisk } from '../../daemon/store/copy.ts';
import { roleProcesses } from '../../daemon/supervision/roles.ts';
import { hasRemains, takeDown } from '../../daemon/take-down.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import { persistentVolumes } from '../../drivers/computer/real-removal.ts';
import { describeVolumes } from '../../drivers/storage/real-locations.ts';
import { bucketsOf, factStreamOf, imageStreamOf } from '../../messaging/subjects.ts';
import { orElse } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { requireConsent } from '../confirm.ts';
import { describeErasure } from '../erasure.ts';
import { parseGracePeriod } from '../up/grace-period-flag.ts';
import { Progress } from '../up/progress.ts';
import { withInterrupt } from '../up/signals.ts';

interface DownFlags {
  readonly keepData?: boolean;
  readonly volumes?: boolean;
  readonly gracePeriod?: string;
  readonly yes?: boolean;
  readonly directory?: string;
}

const MAX_LISTED_FILES = 5;

export const command: CommandDefinition<DownFlags> = {
  declare: (on: Command) =>
    on
      .option('--keep-data', 'erase nothing, like troupe stop')
      .option('--volumes', 'also erase the contents of persistent volumes')
      .option(
        '--grace-period <seconds>',
        'maximum seconds for each pod to terminate (default: 5, or its own setting with --keep-data)',
      )
      .option('-y, --yes', 'do not ask for confirmation; required without a terminal')
      .option('--directory <path>', DIRECTORY_HELP),
  run: async ({ io, clock, globals }, _args, flags) => {
    const maxGraceSeconds = parseGracePeriod(flags.gracePeriod, 'down');
    const cluster = globals.cluster ?? io.env.TROUPE_CLUSTER ?? DEFAULT_CLUSTER;
    const paths = statePaths(flags.directory ?? defaultStateDirectory(cluster, io.env));
    const { directory } = paths;
    const progress = new Progress(io.stderr, clock);
    const plan = readPlanToErase(paths);
    const name = plan?.cluster ?? (await storedCluster(paths.nats)) ?? cluster;
    const keepData = flags.keepData ?? false;
    const keepVolumes = keepData || flags.volumes !== true;
    const location = directoryFlag(directory, io.env);
    const erased = keepData ? '' : dataToErase(paths, plan, keepVolumes).join(', ');
    if (erased) {
      // A damaged disk must not keep a cluster from being erased.
      const streams = orElse([], () => streamsOnDisk(paths.nats).map((stream) => stream.name));
      const volumes = keepVolumes ? [] : describeVolumes(realNodePaths(paths.node).persistent);
      const advice = `This erases from ${directory}: ${erased}. "troupe stop${location}" keeps the data.`;
      await requireConsent(io, {
        command: 'down',
        yes: flags.yes,
        details: [...(flags.yes ? [] : [advice]), ...describeErasure(streams, volumes)],
        effect: `this erases cluster "${name}"`,
      });
    }
    const existed = await withInterrupt(clock, io.signal, (interrupt) =>
      takeDown({ directory, clock, progress, keepData, keepVolumes, maxGraceSeconds, interrupt }),
    );
    if (erased)
      for (const line of [`erased from ${directory}: ${erased}`, ...describeKeptData(paths, plan, location)])
        progress.log(line);
    // The contexts are kept, because they work again when a backup restores the keys and the port.
    for (const path of erased ? await staleNatsContexts(directory, io.env).catch(() => []) : [])
      progress.log(
        `kept the NATS context ${path}, whose credentials are erased; delete it unless you restore the keys`,
      );
    io.stdout.write(`cluster "${name}" is ${existed ? 'down' : 'not up'}\n`);
    return 0;
  },
};

function dataToErase(paths: StateDirectory, plan: ClusterPlan | undefined, keepVolumes: boolean): string[] {
  const volumes = keepVolumes ? undefined : volumeCount(paths);
  const hasCluster = plan !== undefined || roleProcesses(paths.directory).length > 0;
  if (!hasCluster && !hasRemains(paths, keepVolumes)) return [];
  const data: string[] = [];
  // A restore into an erased directory leaves a store without a plan.
  const managed = orElse([], () => stateFiles(paths.directory, plan).managed);
  const hasFiles = (name: string) =>
    managed.includes(name) && namesIn(join(paths.directory, name)).length > 0;
  if (plan?.privateServer || hasFiles('nats/jetstream'))
    data.push(
      existsSync(membershipPath(paths.nats))
        ? "this member's copy of the store"
        : 'the store with all objects',
    );
  if (hasFiles(DEFAULT_BACKUPS)) data.push('its default backups');
  if (hasFiles(REPLACED_STORES)) data.push('the stores that restores have replaced');
  if (plan?.runtime === 'containerd') data.push(plan.criSocket ? 'containers' : 'containers, images');
  if (hasCluster) data.push('credentials, settings, logs');
  return volumes ? [...data, volumes] : data;
}

function describeKeptData(paths: StateDirectory, plan: ClusterPlan | undefined, location: string): string[] {
  const lines: string[] = [];
  const volumes = volumeCount(paths);
  const folders = new Set(persistentVolumes(paths.node).map((path) => dirname(dirname(path))));
  if (volumes)
    lines.push(
      `kept ${volumes} in ${[...folders].sort().join(' and ')}; erase with "troupe down --volumes${location}"`,
    );
  const found = stateFiles(paths.directory).unmanaged;
  const unmanaged = found.filter((name) => name !== basename(paths.backups));
  if (unmanaged.length < found.length) lines.push(`kept the backups in ${paths.backups}`);
  const more = unmanaged.length > MAX_LISTED_FILES ? ` and ${unmanaged.length - MAX_LISTED_FILES} more` : '';
  if (unmanaged.length > 0)
    lines.push(
      `kept files that Troupe did not create: ${unmanaged.slice(0, MAX_LISTED_FILES).join(', ')}${more}`,
    );
  if (plan && !plan.privateServer && !plan.joined) {
    const { objects, leases, events } = bucketsOf(plan.cluster);
    lines.push(`the cluster's data remains on your NATS server: buckets ${objects}, ${leases}, ${events}`);
    if (plan.factRetention) lines.push(`its facts remain in the stream ${factStreamOf(plan.cluster)}`);
    lines.push(`any imported images remain in the stream ${imageStreamOf(plan.cluster)}`);
  }
  return lines;
}

function volumeCount({ node }: StateDirectory): string | undefined {
  const { length } = persistentVolumes(node);
  return length === 0 ? undefined : `${length} persistent volume${length === 1 ? '' : 's'}`;
}
