// `troupe cp`: copies files and directories to and from a container, using the container's `tar`.
import { lstat, stat } from 'node:fs/promises';
import path from 'node:path';
import type { Client, RemoteProcess } from '../../client/index.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { CommandDefinition } from '../command.ts';
import { type FileSpec, parseFileSpec, type RemoteFileSpec } from '../copy/file-spec.ts';
import { packTree } from '../copy/pack.ts';
import { CopyProgress } from '../copy/progress.ts';
import { unpackTree } from '../copy/unpack.ts';
import { AlreadyReportedError, UsageError } from '../errors.ts';
import { chooseContainer, getActivePod } from '../pods.ts';
import type { Session } from '../session.ts';

interface CopyFlags {
  readonly container?: string;
  readonly preserve?: boolean;
}

/** A path in a container, and a function that runs commands in that container. */
interface Remote {
  readonly path: string;
  run(command: readonly string[], stdin?: boolean): Promise<RemoteProcess>;
}

export const command: CommandDefinition<CopyFlags> = {
  declare(command) {
    command
      .argument('[places...]', 'source and destination')
      .usage('<file-spec-src> <file-spec-dest>')
      .option('-c, --container <name>', 'container name')
      .option('--no-preserve', 'do not preserve ownership and permissions in the container')
      .addHelpText(
        'after',
        [
          '',
          'Examples:',
          '  # Copy a local file to pod web in namespace shop',
          '  troupe cp page.html shop/web:/www/index.html',
          '  # Copy a directory from container main',
          '  troupe cp web:/var/log ./log -c main',
          '',
          "The container image must include 'tar'.",
        ].join('\n'),
      );
  },
  async run(session, args, flags) {
    if (args.length !== 2) throw new UsageError('source and destination are required', 'cp');
    const [from, to] = args.map(parseFileSpec) as [FileSpec, FileSpec];
    if (from.isRemote && to.isRemote)
      throw new UsageError('one of src or dest must be a local file specification');
    if (to.isRemote && !from.isRemote) {
      await mustExist(from.path);
      await upload(session, from.path, await openRemote(session, to, flags), flags);
    } else if (from.isRemote && !to.isRemote) {
      await download(session, await openRemote(session, from, flags), to.path);
    } else {
      throw new UsageError('one of src or dest must be a remote file specification');
    }
  },
};

async function mustExist(local: string): Promise<void> {
  await lstat(local).catch(() => {
    throw new UsageError(`${local} doesn't exist in local filesystem`);
  });
}

async function openRemote(session: Session, location: RemoteFileSpec, flags: CopyFlags): Promise<Remote> {
  const client: Client = await session.client();
  const name = `${location.namespace ?? session.namespace}/${location.pod}`;
  const pod = await getActivePod(client, name, 'exec into');
  const container = chooseContainer(session, pod, flags.container);
  const { signal } = session.io;
  return {
    path: location.path,
    run: (words, stdin) => client.exec(name, words, { container, stdin, signal }),
  };
}

async function upload(session: Session, source: string, remote: Remote, flags: CopyFlags): Promise<void> {
  const isFolder = await succeeds(await remote.run(['test', '-d', remote.path]));
  const name = path.basename(path.resolve(source));
  const to = isFolder ? path.posix.join(remote.path, name) : path.posix.normalize(remote.path);
  const target = to.length > 1 && to.endsWith('/') ? to.slice(0, -1) : to;
  const keep = flags.preserve === false ? ['--no-same-permissions', '--no-same-owner'] : [];
  const tar = await remote.run([...tarInParentOf(target), ...keep, '-xmf', '-'], true);
  const progress = new CopyProgress(session);
  const [errors, drained] = [forwardStderr(session, tar), discard(tar.stdout)];
  for (const part of [errors, drained]) part.catch(() => {});
  const options = {
    name: path.posix.basename(target),
    onBytes: (count: number) => progress.add(count),
    onSkipped: (skipped: string, reason: string) => session.warn(`warning: skipping "${skipped}": ${reason}`),
  };
  try {
    for await (const bytes of packTree(path.resolve(source), options)) await tar.stdin.write(bytes);
    await tar.stdin.end();
    await Promise.all([drained, errors]);
  } catch (error) {
    await tar.close();
    throw error;
  } finally {
    progress.end();
  }
  await checkTarExit(session, tar);
}

async function download(session: Session, remote: Remote, target: string): Promise<void> {
  const from = path.posix.normalize(remote.path).replace(/(.)\/+$/, '$1');
  const name = path.posix.basename(from);
  if (name === '' || name === '..' || name === '.') {
    throw new UsageError(`${remote.path}: name the file or directory to copy`);
  }
  const given = path.resolve(target);
  const isFolder = (await stat(given).catch(() => undefined))?.isDirectory() === true;
  const to = isFolder ? path.join(given, name) : given;
  if (!(await stat(path.dirname(to)).catch(() => undefined))?.isDirectory()) {
    throw new UsageError(`${path.dirname(to)} is not a directory`);
  }
  const tar = await remote.run([...tarInParentOf(from), '-cf', '-', `./${name}`]);
  const progress = new CopyProgress(session);
  const errors = forwardStderr(session, tar);
  errors.catch(() => {});
  try {
    await unpackTree(tar.stdout, {
      from: name,
      to,
      onBytes: (count) => progress.add(count),
      onSkipped: (skipped, reason) => session.warn(`warning: skipping "${skipped}": ${reason}`),
    });
    await errors;
  } catch (error) {
    // If the archive is truncated, the exit status of the remote tar explains why.
    if (error instanceof TroupeError && error.code === 'BAD_REQUEST') await tar.close();
    else await checkTarExit(session, tar);
    throw error;
  } finally {
    progress.end();
  }
  await checkTarExit(session, tar);
}

function tarInParentOf(location: string): string[] {
  return ['tar', '-C', path.posix.dirname(location)];
}

/** Forwards the standard error of the container's tar. */
async function forwardStderr(session: Session, tar: RemoteProcess): Promise<void> {
  for await (const bytes of tar.stderr) session.io.stderr.write(bytes);
}

async function discard(from: AsyncIterable<Uint8Array>): Promise<void> {
  for await (const _ of from) {
    // Discard the output.
  }
}

async function succeeds(remote: RemoteProcess): Promise<boolean> {
  await Promise.all([discard(remote.stdout), discard(remote.stderr)]).catch(() => {});
  return (await remote.exit.catch(() => 1)) === 0;
}

async function checkTarExit(session: Session, tar: RemoteProcess): Promise<void> {
  const code = await tar.exit.catch((error: unknown) => {
    if (
      error instanceof TroupeError &&
      /"?tar"?`? ?(:|not found|executable)|not found in \$PATH/.test(error.message)
    ) {
      throw new UsageError("there is no 'tar' in the container, and cp needs it");
    }
    throw error;
  });
  if (code === 0) return;
  session.warn(`command terminated with exit code ${code}`);
  throw new AlreadyReportedError();
}
