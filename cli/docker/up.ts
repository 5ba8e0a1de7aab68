// `troupe up --docker`, and every later `troupe up` of that directory.

import { createHash } from 'node:crypto';
import { contextFlag } from '../../daemon/printed-command.ts';
import { logWarnings } from '../../daemon/reporting.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { poll } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { givenConnectionFlag } from '../connection-flags.ts';
import { AlreadyReportedError, UsageError } from '../errors.ts';
import { parseDuration } from '../print/time.ts';
import type { Session } from '../session.ts';
import { namesServer } from '../shared-flags/uses.ts';
import { DROPPED, droppedLine, inheritedLine } from '../up/remembered-flags.ts';
import { guardCleanup, withInterrupt } from '../up/signals.ts';
import { commandName, FOREGROUND_HINT, HAS_NEW_FLAGS, nextStepHints } from '../up/summary.ts';
import { copyCredentials, natsResponds } from './access.ts';
import type { DockerCluster } from './cluster.ts';
import { eachLine } from './engine.ts';
import { OWN_NATS, refusal } from './flags.ts';
import { ensureImage } from './image.ts';
import type { DockerInvocation } from './locations.ts';
import { withCluster } from './open.ts';
import { defaultPoolOf, flagsForNewContainer, outerSettings } from './outer-settings.ts';
import { readRecord } from './record.ts';
import { extraAuthorities, innerFile, settingsFiles } from './settings-files.ts';
import {
  type ContainerSettings,
  isSummaryLine,
  restartWithDocker,
  startContainer,
  upFlags,
} from './start.ts';

const POLL_MS = 300;

/** The command in the container lists the values that it has dropped of its own flags. */
const isDroppedLine = (text: string): boolean => text.startsWith(DROPPED);
const isChangedLine = (text: string): boolean => text.startsWith('cluster ') && text.includes(HAS_NEW_FLAGS);

export async function up(session: Session, line: DockerInvocation): Promise<number> {
  const { directory, env } = line;
  const { inherited, dropped, flags, ...outer } = outerSettings(line);
  const server = givenConnectionFlag(line.globals) ?? (namesServer(line) && '--server or TROUPE_SERVER');
  if (server) throw refusal(server, OWN_NATS);
  const withinMs = parseDuration(String(flags.wait ?? '60s'));
  if (!withinMs || withinMs <= 0)
    throw new UsageError(`invalid --wait "${flags.wait}": use a duration such as 30s`, 'up');
  if (inherited.length > 0) session.warn(inheritedLine(inherited));
  const startOrChange = async (cluster: DockerCluster) => {
    const image = await ensureImage(cluster.engine, cluster.options);
    const wasUp = await isUp(cluster, withinMs);
    const settings = { ...outer, image, flags, defaultPool: defaultPoolOf(cluster.record) };
    const summary = await (wasUp ? changeRunning : start)(cluster, settings);
    await restartWithDocker(cluster);
    return { cluster, wasUp, summary };
  };
  const { cluster, wasUp, summary } = await withCluster(session, line, startOrChange, outer.mounts);
  const word = !wasUp ? 'is up' : summary.some(isChangedLine) ? HAS_NEW_FLAGS : 'is already up';
  session.print(`cluster "${cluster.record.cluster}" ${word}: ${directory}`);
  session.print(`${cluster.engine.program}: privileged container and volume ${cluster.name}`);
  for (const text of summary) if (!isDroppedLine(text) && !isChangedLine(text)) session.print(text);
  for (const port of cluster.record.publish ?? [])
    session.print(`published: ${port.replace(/:(?=\d+\/)/, ' to port ')}`);
  for (const { local, path, isReadOnly } of cluster.record.mounts ?? [])
    session.print(`mounted: ${local} at ${path}${isReadOnly ? ', read-only' : ''}`);
  const allDropped = [...dropped, ...summary.filter(isDroppedLine).map((text) => text.slice(DROPPED.length))];
  if (allDropped.length > 0) session.print(droppedLine(allDropped));
  if (wasUp) return 0;
  const command = commandName(process.argv, process.cwd());
  const hints = nextStepHints(command, contextFlag(directory, env), statePaths(directory), cluster.location);
  for (const text of hints) session.print(text);
  if (flags.detach) return 0;
  session.print(FOREGROUND_HINT);
  return foreground(cluster);
}

/** Waits for a container that Docker has just restarted. Resolves to false if it is not running, or exits. */
async function isUp(cluster: DockerCluster, withinMs: number): Promise<boolean> {
  const { clock, signal, directory, progress } = cluster.options;
  const step = progress.step(`waiting for the container ${cluster.name}`);
  const found = await poll({ clock, delayMs: POLL_MS, withinMs }, signal, async () => {
    if ((await cluster.status()) !== 'running') return 'stopped';
    // A concurrent first start records its ports when it has succeeded.
    const record = readRecord(directory);
    if (!record?.ports || !(await natsResponds(record.ports))) return false;
    cluster.update(record);
    return 'up';
  }).finally(() => step.done());
  if (found) return found === 'up';
  throw new TroupeError(
    'SETUP',
    `the container runs, but its cluster does not respond: see "${cluster.engine.program} logs ${cluster.name}", ` +
      `and run "troupe stop${cluster.location}" before the next start`,
  );
}

async function start(cluster: DockerCluster, settings: ContainerSettings): Promise<string[]> {
  const { image: previous } = cluster.record;
  const { acceptDataLoss, encryptionKeyFile, ...flags } = settings.flags;
  // Docker repeats a container's command at each restart. The user has accepted only this loss, and may rotate the key.
  const first = acceptDataLoss || encryptionKeyFile ? await startContainer(cluster, settings) : [];
  const summary = await startContainer(cluster, { ...settings, flags });
  // The engine refuses while the container of another cluster has the image.
  if (previous !== settings.image) await cluster.engine.call(['image', 'rm', previous]).catch(() => {});
  return [...summary, ...first.filter(isDroppedLine)];
}

/** Applies the flags in the running container. Errors: `SETUP` if one of them needs a new container. */
async function changeRunning(cluster: DockerCluster, settings: ContainerSettings): Promise<string[]> {
  const { record, options } = cluster;
  const stop = `run "troupe stop${cluster.location}" first, which also stops the pods`;
  const refused = flagsForNewContainer(record, settings);
  if (refused.length > 0)
    throw new TroupeError(
      'SETUP',
      `no flag was changed, because a new container is needed for ${refused.join(', ')}: ${stop}`,
    );
  const authorities = extraAuthorities(options.env)?.path ?? '';
  const trusted = await cluster.engine.call(['exec', cluster.name, 'sh', '-c', 'echo $NODE_EXTRA_CA_CERTS']);
  const changed = [
    ...(record.image === settings.image ? [] : ['this version of Troupe']),
    ...(trusted.includes(authorities) ? [] : ['NODE_EXTRA_CA_CERTS']),
    ...(await editedFiles(cluster, settings)).map((file) => `the changes in ${file}`),
  ];
  const command = cluster.innerCommand('up', ['--detach', ...upFlags(cluster, settings)]);
  const summary: string[] = [];
  const code = await cluster.engine.stream(['exec', cluster.name, ...command], {
    stdout: eachLine((text) => summary.push(text)),
    stderr: eachLine((text) => options.progress.log(cluster.translate(text))),
    signal: options.signal,
  });
  if (changed.length > 0)
    logWarnings(options.progress, [`a new container is needed for ${changed.join(', ')}: ${stop}`]);
  if (code !== 0) throw new AlreadyReportedError();
  cluster.update({ mountedPaths: settings.mountedPaths });
  await copyCredentials(cluster, record.ports!);
  return summary.filter((text) => isSummaryLine(text) || isChangedLine(text));
}

/** The files of flags that differ from their copies in the container. */
async function editedFiles(cluster: DockerCluster, { files = {} }: ContainerSettings): Promise<string[]> {
  const { engine, name, options } = cluster;
  const flags = Object.keys(files);
  if (flags.length === 0) return [];
  const { contents } = settingsFiles(files, options.env, options.progress);
  const copies = await engine.call(['exec', name, 'sha256sum', ...flags.map(innerFile)]);
  const lineOf = (path: string) =>
    `${createHash('sha256').update(contents.get(path)!).digest('hex')}  ${path}`;
  return flags.filter((flag) => !copies.includes(lineOf(innerFile(flag)))).map((flag) => files[flag]!);
}

/** Prints the container's log until Ctrl-C, and then stops it. */
async function foreground(cluster: DockerCluster): Promise<number> {
  const { clock, progress } = cluster.options;
  const { signal, release } = guardCleanup(cluster.options.signal, () => progress.log('still cleaning up'));
  try {
    const show = eachLine((text) => progress.log(cluster.translate(text)));
    const streams = { stdout: show, stderr: show, signal };
    await cluster.engine.stream(['logs', '--follow', '--tail=0', cluster.name], streams);
    if (!signal.aborted) {
      progress.log('the container exited');
      return 1;
    }
    await withInterrupt(clock, signal, (interrupt) => cluster.stop({ interrupt }));
    progress.log('the cluster has stopped; the data is kept');
    return 0;
  } finally {
    release();
  }
}
