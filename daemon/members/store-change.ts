// Replaces a stopped store with a standalone, replicated or encrypted one. The old store is set aside until the
// new one is verified, so a failure or a crash leaves the computer as it was.
import { existsSync } from 'node:fs';
import { copyFile, mkdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { syncPath } from '../../messaging/nats-server/durable-file.ts';
import { type NatsServer, serverPaths, startNatsServer } from '../nats-server/index.ts';
import { REPLICA_CHECKPOINT } from '../store/checkpoint.ts';
import type { PrivateStore } from '../store/maintenance.ts';
import { serverProcesses, terminateProcesses } from '../supervision/roles.ts';

/** The files that belong to one store. */
const CHECKPOINTS = ['checkpoint.json', REPLICA_CHECKPOINT];
const FILES = ['members.json', 'route.key', 'encryption.json', ...CHECKPOINTS];
const STOP_MS = 5_000;

/** A server directory that holds the old store during a change. */
export const previousDirectory = (nats: string): string => join(nats, 'previous');
const discardedDirectory = (nats: string): string => join(nats, 'discarded');

/** `build` starts from an empty store, and must verify and sync the new one. */
export async function changeStore(
  store: PrivateStore,
  build: (previous: string) => Promise<void>,
): Promise<void> {
  const { directory } = store;
  const previous = previousDirectory(directory);
  try {
    await mkdir(previous, { recursive: true, mode: 0o700 });
    for (const name of FILES.filter((file) => existsSync(join(directory, file)))) {
      await copyFile(join(directory, name), join(previous, name));
      await syncPath(join(previous, name));
    }
    await rename(serverPaths(directory).store, serverPaths(previous).store);
    for (const path of [previous, directory]) await syncPath(path);
    for (const name of CHECKPOINTS) await rm(join(directory, name), { force: true });
    await build(previous);
    await rename(previous, discardedDirectory(directory));
    await syncPath(directory);
  } finally {
    await recoverStoreChange(store);
  }
}

/** Opens the old store of a change on a temporary port. It gets a copy of the keys, which is removed with it. */
export async function startPrevious({
  directory,
  cluster,
  clock,
  environment,
}: PrivateStore): Promise<NatsServer> {
  const previous = previousDirectory(directory);
  await copyFile(serverPaths(directory).seeds, serverPaths(previous).seeds);
  return startNatsServer({
    directory: previous,
    clock,
    environment,
    trust: { cluster, members: [] },
    maintenance: true,
  });
}

export const hasUnfinishedChange = (directory: string): boolean =>
  existsSync(serverPaths(previousDirectory(directory)).store);

/** Rolls back an unfinished change, and removes the old store of a finished one. */
export async function recoverStoreChange({ directory, clock }: PrivateStore): Promise<void> {
  const previous = previousDirectory(directory);
  if (hasUnfinishedChange(directory)) {
    await terminateProcesses([directory, previous].flatMap(serverProcesses), { clock, withinMs: STOP_MS });
    for (const name of FILES) {
      if (!existsSync(join(previous, name))) await rm(join(directory, name), { force: true });
      else
        await copyFile(join(previous, name), join(directory, name)).then(() =>
          syncPath(join(directory, name)),
        );
    }
    await rm(join(directory, 'pending.backup'), { force: true });
    await rm(serverPaths(directory).store, { recursive: true, force: true });
    await rename(serverPaths(previous).store, serverPaths(directory).store);
    await syncPath(directory);
  }
  for (const path of [previous, discardedDirectory(directory)])
    await rm(path, { recursive: true, force: true });
}
