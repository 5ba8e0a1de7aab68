// `troupe stop` and `troupe down` for a cluster in Docker.

import { REMOVAL_GRACE_SECONDS } from '../../actors/node/agent/pod/node-shutdown.ts';
import { staleNatsContexts } from '../../daemon/nats-context.ts';
import { logWarnings } from '../../daemon/reporting.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { requireConsent } from '../confirm.ts';
import { describeErasure } from '../erasure.ts';
import { AlreadyReportedError } from '../errors.ts';
import type { Session } from '../session.ts';
import { parseGracePeriod } from '../up/grace-period-flag.ts';
import { withInterrupt } from '../up/signals.ts';
import type { DockerCluster } from './cluster.ts';
import { innerFlags } from './flags.ts';
import { ensureImage } from './image.ts';
import { type DockerInvocation, NODE_ROOT, VOLUME_PATH } from './locations.ts';
import { localPathOf } from './mounts.ts';
import { moveFilesToVolume, removeContainerKeepingFiles } from './node-root.ts';
import { withCluster } from './open.ts';
import { removeCredentials } from './record.ts';
import { Task } from './task.ts';
import { copyKeptFiles } from './without-image.ts';

/** A volume of `--volume-directory` is a link to a mount. Prints the target of each. */
const UNLINK_VOLUMES = '[ ! -d "$0" ] || find "$0" -mindepth 2 -maxdepth 2 -type l -printf "%l\\n" -delete';
/** A character device records that a file of the image was deleted. */
const FIND_HOST_PATH_DATA =
  '[ ! -d "$0" ] || { find "$0" -type c -delete; rm -rf "$0/work"; find "$0" ! -type d -print -quit; }';
/** Print one name on each line. The image may be of a release whose `down` names nothing. */
const FIND_STREAMS =
  '[ ! -d "$0" ] || find "$0" -path "*/streams/*/msgs/*.blk" -size +0c | sed "s|/msgs/[^/]*$||; s|.*/||" | uniq';
const FIND_VOLUMES =
  '[ ! -d "$0" ] || find "$0" -mindepth 2 -maxdepth 2 -type d ! -name ".*" -printf "%f\\n" | ' +
  'while read -r name; do claim=$(cat "$0/claims/$name" 2>/dev/null) && echo "$claim ($name)" || echo "$name"; done';

export function stop(session: Session, line: DockerInvocation): Promise<number> {
  const maxSeconds = parseGracePeriod(line.options.gracePeriod as string | undefined, line.command);
  return withCluster(session, line, async (cluster) => {
    await stopGracefully(cluster, maxSeconds);
    if (cluster.record.ports) await cluster.ensureVolume();
    await moveFilesToVolume(cluster);
    session.print(
      `cluster "${cluster.record.cluster}" is stopped; its data is kept in the volume ${cluster.name}`,
    );
    session.print(`Start it again with: troupe up --detach${cluster.location}`);
    return 0;
  });
}

export function down(session: Session, line: DockerInvocation): Promise<number> {
  const { io } = session;
  const { directory, options } = line;
  if (options.keepData) return stop(session, line);
  const maxSeconds = parseGracePeriod(options.gracePeriod as string | undefined, 'down');
  return withCluster(session, line, async (cluster) => {
    const { name, record, location } = cluster;
    const { progress } = cluster.options;
    const hasVolume = await cluster.hasVolume();
    const hasImage = (await cluster.engine.inspect('image', record.image)) !== undefined;
    // With --yes, the command in the container names what it erases.
    if (!options.yes) {
      const volumes = options.volumes ? ', persistent volumes, hostPath volumes' : '';
      const store = 'the store with its streams, its default backups, the stores that restores have replaced';
      const erased = `${store}, containers, images, credentials${volumes}`;
      await requireConsent(io, {
        command: 'down',
        yes: false,
        details: [
          `This erases from the volume ${name}: ${erased}. "troupe stop${location}" keeps the data.`,
          ...(hasVolume && hasImage ? await findUserData(cluster, options.volumes) : []),
        ],
        effect: `this erases cluster "${record.cluster}"`,
      });
    }
    await stopGracefully(cluster, maxSeconds ?? REMOVAL_GRACE_SECONDS);
    await (options.volumes || !hasVolume ? cluster.removeContainer() : removeContainerKeepingFiles(cluster));
    if (hasVolume && !(await (hasImage ? erase : eraseWithoutImage)(session, cluster, options.volumes))) {
      await cluster.removeNetwork();
      await removeCredentials(directory);
      cluster.forgetSettings();
      progress.log(
        `kept the volume ${name}, which has these files; the next cluster of ${directory} uses it`,
      );
    } else {
      await cluster.remove();
      const kept = hasImage ? `; kept the image ${record.image}` : '';
      if (hasVolume) progress.log(`removed the container and the volume ${name}${kept}`);
      else if (record.ports) logWarnings(progress, [`${record.program} has no volume ${name} to erase`]);
    }
    for (const path of await staleNatsContexts(directory, io.env).catch(() => []))
      progress.log(`kept the NATS context ${path}, whose credentials are erased`);
    session.print(`cluster "${record.cluster}" is down`);
    return 0;
  });
}

async function findUserData(cluster: DockerCluster, withVolumes: unknown): Promise<string[]> {
  await using task = await Task.open(cluster);
  const find = async (script: string, folder: string) =>
    (await task.shell(script, `${cluster.innerDirectory}/${folder}`)).match(/.+/g) ?? [];
  const volumes = withVolumes ? await find(FIND_VOLUMES, 'node/persistent') : [];
  return describeErasure(await find(FIND_STREAMS, 'nats/jetstream'), volumes);
}

function stopGracefully(cluster: DockerCluster, maxSeconds: number | undefined): Promise<void> {
  const { clock, signal } = cluster.options;
  return withInterrupt(clock, signal, (interrupt) => cluster.stop({ maxSeconds, interrupt }));
}

/** `troupe down` in a container decides what is kept. Resolves to true if no file is. */
async function erase({ io }: Session, cluster: DockerCluster, volumes: unknown): Promise<boolean> {
  await using task = await Task.open(cluster);
  const output = { stdout: { write: () => {} }, stderr: io.stderr };
  const { progress } = cluster.options;
  const mounted = volumes
    ? await task.shell(UNLINK_VOLUMES, `${cluster.innerDirectory}/node/persistent`)
    : '';
  for (const path of mounted.match(/.+/g) ?? [])
    progress.log(`kept the mounted volume ${localPathOf(path, cluster.record.mounts ?? []) ?? path}`);
  if ((await task.run('down', innerFlags({ volumes, yes: true }), output)) !== 0)
    throw new AlreadyReportedError();
  if (await task.shell(volumes ? 'rm -rf "$0"' : FIND_HOST_PATH_DATA, NODE_ROOT))
    progress.log(`kept the data of hostPath volumes; erase with "troupe down --volumes${cluster.location}"`);
  return (await task.shell('find "$0" ! -type d -print -quit', VOLUME_PATH)) === '';
}

async function eraseWithoutImage(
  session: Session,
  cluster: DockerCluster,
  volumes: unknown,
): Promise<boolean> {
  const { progress } = cluster.options;
  if (!volumes) {
    const offline =
      `"troupe down --volumes${cluster.location}" works offline, ` +
      'but also erases the data of persistent volumes and hostPath volumes.';
    progress.log(`erasing only a part of the volume needs an image. ${offline}`);
    await ensureImage(cluster.engine, cluster.options).catch((cause: Error) => {
      throw new TroupeError('SETUP', `${cause.message}\n${offline}`, { cause });
    });
    return erase(session, cluster, volumes);
  }
  const folder = await copyKeptFiles(cluster);
  if (folder) progress.log(`kept the volume's backups, and files that Troupe did not create, in ${folder}`);
  return true;
}
