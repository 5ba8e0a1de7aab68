// The commands that need the keys or the store of a cluster in Docker. They run in its container, and the files that
// they name are copied in and out.
import { existsSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { readKeyFile } from '../../daemon/nats-server/encryption.ts';
import { replaceBackup } from '../../daemon/store/backup-file.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { isInteractive } from '../confirm.ts';
import { AlreadyReportedError } from '../errors.ts';
import type { Session } from '../session.ts';
import { copyCredentials } from './access.ts';
import type { DockerCluster } from './cluster.ts';
import { checkIsReadable } from './files.ts';
import { checkFlags, innerFlags, mountedPaths } from './flags.ts';
import { ensureImage } from './image.ts';
import { type DockerInvocation, isInVolume } from './locations.ts';
import { localPathOf, type Mount } from './mounts.ts';
import { withCluster } from './open.ts';
import { readRecord } from './record.ts';
import { Task } from './task.ts';

export function runInside(session: Session, line: DockerInvocation): Promise<number> {
  const { command, args } = line;
  const changesCredentials = command === 'keys' || command === 'credential';
  return withCluster(session, line, async (cluster) => {
    if (changesCredentials) await checkIsRunning(cluster);
    const { mounts } = cluster.record;
    await using task = await Task.open(cluster, mounts);
    if (command === 'doctor') session.warn(`These checks run in the container ${task.container}.`);
    const code = await task.run(command, await innerWords(task, line, mounts, args), session.io);
    // A command that fails may have rotated some of its keys.
    if (changesCredentials) await copyCredentials(cluster, cluster.record.ports!);
    return code;
  });
}

/** Only the cluster's keys give access to the streams of all accounts, so a backup over the port would lack some. */
export function backup(session: Session, line: DockerInvocation): Promise<number> {
  const { stdout, stderr, signal } = session.io;
  const file = line.args[0]!;
  return withCluster(session, line, async (cluster) => {
    await checkIsRunning(cluster);
    await using task = await Task.open(cluster);
    const path = task.pathFor(file);
    const words = await innerWords(task, line, cluster.record.mounts, [path]);
    // The command's report is true only once the file is on this computer.
    const report: (string | Uint8Array)[] = [];
    const code = await task.run('backup', words, { stdout: { write: (text) => report.push(text) }, stderr });
    if (code !== 0) return code;
    await replaceBackup(
      file,
      async (handle) => {
        const args = ['exec', task.container, 'cat', path];
        await cluster.engine.call(args, { stdout: (bytes) => writeFile(handle, bytes), signal });
      },
      () => session.warn(`replaced the earlier backup in ${file}`),
    );
    for (const text of report) stdout.write(text);
    return 0;
  });
}

export function restore(session: Session, line: DockerInvocation): Promise<number> {
  const { io } = session;
  const { namespace, requestTimeout } = line.globals;
  const mounts = readRecord(line.directory)?.mounts ?? [];
  const given = line.args[0]!;
  const file =
    existsSync(given) || line.options.repositoryConfig ? given : (localPathOf(given, mounts) ?? given);
  const isInside = isInVolume(file) || line.options.repositoryConfig !== undefined;
  checkFlags('restore', line.options, mounts);
  if (!isInside) checkIsReadable(file);
  return withCluster(session, line, async (cluster) => {
    // The backup may be of a later version than the one that last ran on the volume.
    const image = await ensureImage(cluster.engine, cluster.options);
    await using task = await Task.open(cluster, mounts, image);
    task.show('and restore again', 'and restore again with --docker');
    const path = isInside ? file : await task.upload(file);
    const options = { ...line.options, namespace, requestTimeout, temporaryKey: true };
    const words = await innerWords(task, { ...line, options }, mounts, [path]);
    const code = await task.run('restore', words, { ...io, isInteractive: isInteractive(io) });
    if (code !== 0) throw new AlreadyReportedError();
    return 0;
  });
}

async function innerWords(
  task: Task,
  { command, options }: DockerInvocation,
  mounts: readonly Mount[] | undefined,
  args: readonly string[],
): Promise<string[]> {
  const paths = mountedPaths(command, options, mounts);
  const key = options.encryptionKeyFile as string | undefined;
  if (key !== undefined && !paths.encryptionKeyFile) {
    const file = existsSync(key) ? key : (localPathOf(key, mounts ?? []) ?? key);
    paths.encryptionKeyFile = await task.upload(readKeyFile(file).file);
  }
  return [...innerFlags({ ...options, ...paths }), '--', ...args];
}

async function checkIsRunning(cluster: DockerCluster): Promise<void> {
  if (cluster.record.ports && (await cluster.status()) === 'running') return;
  throw new TroupeError(
    'SETUP',
    `cluster "${cluster.record.cluster}" is not up: run "troupe up --detach${cluster.location}" first`,
  );
}
