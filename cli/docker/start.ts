// Creates the container of a cluster, and waits until `troupe up` in it is ready and this computer can reach it.

import { randomUUID } from 'node:crypto';
import { logWarnings } from '../../daemon/reporting.ts';
import { IN_DOCKER_VARIABLE, type InDocker } from '../../drivers/network/in-docker.ts';
import { poll } from '../../messaging/retry.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { DROPPED } from '../up/remembered-flags.ts';
import { FOREGROUND_HINT } from '../up/summary.ts';
import { choosePorts, copyCredentials, INNER_PORTS, LOOPBACK, natsResponds, type Ports } from './access.ts';
import type { DockerCluster } from './cluster.ts';
import { eachLine } from './engine.ts';
import { hostNameFlags, joinPublishingNetwork, networkFlags } from './engine-arguments.ts';
import { writeInto } from './files.ts';
import { innerFlags, MOUNTED_FLAGS } from './flags.ts';
import { mountFlag } from './mounts.ts';
import { onNodeRoot, removeContainerKeepingFiles } from './node-root.ts';
import type { StartSettings } from './record.ts';
import { innerFile, settingsFiles, withOriginalPaths } from './settings-files.ts';

const REACHABLE = { delayMs: 100, withinMs: 15_000 };
/** No load balancer may take these from NATS, the API and the name server of pods. */
const NODE_PORTS = [`${INNER_PORTS.nats}/tcp`, `${INNER_PORTS.api}/tcp`, '53/tcp', '53/udp'];

export interface ContainerSettings extends StartSettings {
  /** The parsed flags of `troupe up`. */
  readonly flags: Readonly<Record<string, unknown>>;
}

/** The flags of `troupe up` in the container. It must not remember the paths of a start that failed. */
export function upFlags({ hostname }: DockerCluster, settings: ContainerSettings): string[] {
  const { flags, files = {}, mountedPaths = {} } = settings;
  const unused = MOUNTED_FLAGS.up!.filter((flag) => flag !== 'encryptionKeyFile' && !(flag in mountedPaths));
  return innerFlags({
    ...flags,
    ...mountedPaths,
    forget: [...((flags.forget as string[] | undefined) ?? []), ...unused],
    ...Object.fromEntries(Object.keys(files).map((flag) => [flag, innerFile(flag)])),
    listen: `${hostname}:${INNER_PORTS.nats}`,
    apiListen: `${hostname}:${INNER_PORTS.api}`,
  });
}

/** The lines of the summary of `troupe up` that also hold outside the container. */
export const isSummaryLine = (line: string): boolean =>
  /^(node |durability: )/.test(line) || line.startsWith(DROPPED);

/** Replaces any earlier container with one that runs `troupe up`. Resolves to its summary. Errors: `SETUP`. */
export async function startContainer(cluster: DockerCluster, settings: ContainerSettings): Promise<string[]> {
  if (await cluster.status(cluster.taskName))
    throw new TroupeError('SETUP', `another command uses the volume, in the container ${cluster.taskName}`);
  await cluster.ensureVolume();
  await removeContainerKeepingFiles(cluster);
  const output: string[] = [];
  await runContainer(cluster, {
    ...settings,
    ports: await choosePorts(cluster),
    command: onNodeRoot(cluster.innerCommand('up', upFlags(cluster, settings))),
    activity: 'starting the cluster',
    print: (line) => output.push(line),
  });
  return output.filter(isSummaryLine);
}

interface ContainerRun extends StartSettings {
  readonly ports: Ports;
  /** It prints `FOREGROUND_HINT` when its cluster is ready, or exits within a time limit of its own. */
  readonly command: readonly string[];
  /** Shown while the command prints nothing. */
  readonly activity: string;
  /** Receives the standard output until the cluster is ready. */
  readonly print: (line: string) => void;
}

/** After a failure, there is no container, and the record is unchanged. Errors: `SETUP`. */
export async function runContainer(cluster: DockerCluster, run: ContainerRun): Promise<void> {
  const { engine, name, options } = cluster;
  const { image, ports, publish = [], files = {}, mounts = [], engineArguments = [] } = run;
  const own = [
    `${LOOPBACK}:${ports.nats}:${INNER_PORTS.nats}`,
    `${LOOPBACK}:${ports.api}:${INNER_PORTS.api}`,
  ];
  const { contents, variables } = settingsFiles(files, options.env, options.progress);
  options.progress.log(
    `starting the container ${name}. It is privileged: it has full access to the machine that runs it`,
  );
  await engine.call([
    'create',
    ...cluster.containerFlags(name),
    ...['--log-driver=json-file', '--log-opt=max-size=10m'],
    ...[...own, ...publish].map((port) => `--publish=${port}`),
    ...variables,
    `--env=${IN_DOCKER_VARIABLE}=${JSON.stringify({ ...innerSettings(run), container: randomUUID() })}`,
    ...mounts.map(mountFlag),
    ...hostNameFlags(cluster, engineArguments),
    ...(await networkFlags(cluster, engineArguments)),
    ...engineArguments,
    // An option that lacks its value would take the image for it.
    '--',
    image,
    ...run.command,
  ]);
  try {
    await writeInto(cluster, contents);
    await joinPublishingNetwork(cluster, engineArguments);
    await engine.call(['start', name]).catch((error: Error) => {
      throw takenPortError(error, publish) ?? error;
    });
    await followStart(cluster, run);
    const { mountedPaths, defaultPool } = run;
    cluster.update({ image, ports, publish, files, mounts, mountedPaths, engineArguments, defaultPool });
  } catch (error) {
    await removeContainerKeepingFiles(cluster).catch(({ message }: Error) =>
      logWarnings(options.progress, [message]),
    );
    throw error;
  }
}

function innerSettings({ defaultPool, publish = [], mounts }: StartSettings): InDocker {
  const ports = publish.map((port) => port.split(':').at(-1)!).filter((port) => !NODE_PORTS.includes(port));
  return defaultPool === undefined ? { mounts } : { mounts, defaultPool, balancedPorts: ports };
}

/** Only the engine can tell that a port is taken, since it may bind ports that this user cannot. */
function takenPortError(cause: Error, publish: readonly string[]): TroupeError | undefined {
  if (!/already (in use|allocated)/i.test(cause.message)) return undefined;
  const taken = publish
    .map((port) => port.split(':').at(-2))
    .find((local) => new RegExp(`:${local}\\b`).test(cause.message));
  if (!taken) return undefined;
  const remedy = 'stop the program or container that has it, or --publish another local port';
  return new TroupeError('SETUP', `port ${taken} is in use: ${remedy}`, { cause });
}

/** Call after a successful start, so that Docker does not repeat one that fails. */
export async function restartWithDocker(cluster: DockerCluster): Promise<void> {
  if (await cluster.setRestartPolicy('unless-stopped')) return;
  logWarnings(cluster.options.progress, [
    `${cluster.engine.program} will not restart the container: ` +
      `after a reboot, run "troupe up --detach${cluster.location}"`,
  ]);
}

/** Shows the container's output until this computer has access to its cluster. */
async function followStart(cluster: DockerCluster, run: ContainerRun): Promise<void> {
  const { progress, signal } = cluster.options;
  const { files = {} } = run;
  const failure: string[] = [];
  const followed = new AbortController();
  let step = progress.step(run.activity);
  let ready: Promise<void> | undefined;
  const stdout = eachLine((line) => {
    // On a terminal, this clears the line of progress.
    step.done();
    step = progress.step(run.activity);
    if (line !== FOREGROUND_HINT) return run.print(line);
    ready = connectTo(cluster, run.ports);
    void Promise.allSettled([ready]).then(() => followed.abort());
  });
  const stderr = eachLine((inner) => {
    const line = withOriginalPaths(cluster.translate(inner), files);
    const waiting = /^(.*) … \d+ s$/.exec(line)?.[1];
    if (failure.length > 0 || /^(error:|Error from)/.test(line)) failure.push(line.replace(/^error: /, ''));
    else if (waiting) step.update(waiting);
    else progress.log(line);
  });
  try {
    const until = AbortSignal.any([signal, followed.signal]);
    await cluster.engine.stream(['logs', '--follow', cluster.name], { stdout, stderr, signal: until });
    if (!ready) throw new TroupeError('SETUP', failure.join('\n') || 'the container exited during its start');
    await ready;
  } finally {
    step.done();
  }
}

async function connectTo(cluster: DockerCluster, ports: Ports): Promise<void> {
  const { clock, signal } = cluster.options;
  if (await poll({ ...REACHABLE, clock }, signal, () => natsResponds(ports)))
    return copyCredentials(cluster, ports);
  throw new TroupeError(
    'SETUP',
    `the cluster started, but its published port ${LOOPBACK}:${ports.nats} does not respond. ` +
      `If ${cluster.engine.program} runs its containers on another machine, run this command there.`,
  );
}
