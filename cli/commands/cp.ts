// `troupe cp`: copies files and directories to and from a container, using the container's `tar`.

import { execInTurn } from '../../client/command-queue.ts';
import { download, mustExist, type Remote, targetOf, upload } from '../../client/copy/transfer.ts';
import type { CommandDefinition } from '../command.ts';
import { type FileSpec, parseFileSpec, type RemoteFileSpec } from '../copy/file-spec.ts';
import { CopyProgress } from '../copy/progress.ts';
import { AlreadyReportedError, UsageError } from '../errors.ts';
import { chooseContainer, getActivePod } from '../pods.ts';
import type { Session } from '../session.ts';

interface CopyFlags {
  readonly container?: string;
  readonly preserve?: boolean;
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
      const keep = flags.preserve === false ? ['--no-same-permissions', '--no-same-owner'] : [];
      await copy(session, to, flags, async (remote) =>
        upload(from.path, await targetOf(from.path, remote), remote, keep),
      );
    } else if (from.isRemote && !to.isRemote) {
      await copy(session, from, flags, (remote) => download(remote, to.path));
    } else {
      throw new UsageError('one of src or dest must be a remote file specification');
    }
  },
};

/** `transfer` resolves to the exit code of the container's tar. */
async function copy(
  session: Session,
  location: RemoteFileSpec,
  flags: CopyFlags,
  transfer: (remote: Remote) => Promise<number>,
): Promise<void> {
  const client = await session.client();
  const name = `${location.namespace ?? session.namespace}/${location.pod}`;
  const pod = await getActivePod(client, name, 'exec into');
  const container = chooseContainer(session, pod, flags.container);
  const { signal, stderr } = session.io;
  const progress = new CopyProgress(session);
  const code = await transfer({
    path: location.path,
    operation: 'cp',
    run: (words, stdin) => execInTurn(client, name, words, { container, stdin, signal }),
    onBytes: (count) => progress.add(count),
    onSkipped: (skipped, reason) => session.warn(`warning: skipping "${skipped}": ${reason}`),
    onStderr: (bytes) => stderr.write(bytes),
  }).finally(() => progress.end());
  if (code === 0) return;
  session.warn(`command terminated with exit code ${code}`);
  throw new AlreadyReportedError();
}
