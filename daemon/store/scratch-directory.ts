// A temporary server directory beside a private store, for reading a copy of its files or trying a restore. It has the
// store's encryption key, so no data is written in the clear.

import { existsSync, readdirSync } from 'node:fs';
import { copyFile, mkdir, rm } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { keyedSerialQueue } from '../../messaging/serial-queue.ts';
import { isAlive, serverProcesses, terminateProcesses } from '../supervision/roles.ts';
import type { PrivateStore } from './maintenance.ts';

const STOP_MS = 5_000;
const PREFIX = 'check-';

/** This process has one directory for each store, so its uses take turns. */
const inTurn = keyedSerialQueue();

/** The server directories of running or interrupted checks. Each is named after the process that uses it. */
export function checkDirectories(nats: string): string[] {
  const names = existsSync(nats) ? readdirSync(nats) : [];
  return names.filter((name) => /^check-\d+$/.test(name)).map((name) => join(nats, name));
}

async function remove({ clock }: PrivateStore, path: string): Promise<void> {
  await terminateProcesses(serverProcesses(path), { clock, withinMs: STOP_MS });
  await rm(path, { recursive: true, force: true });
}

/** Removes the directories and servers of processes that have ended. */
export async function removeAbandonedChecks(store: PrivateStore): Promise<void> {
  for (const path of checkDirectories(store.directory))
    if (!isAlive(Number(basename(path).slice(PREFIX.length)))) await remove(store, path);
}

/** Calls run one at a time. Afterwards, the directory and its servers are removed. */
export function withScratchDirectory<T>(
  store: PrivateStore,
  work: (directory: string) => Promise<T>,
): Promise<T> {
  const { directory: nats } = store;
  const directory = join(nats, `${PREFIX}${process.pid}`);
  const run = async (): Promise<T> => {
    try {
      await removeAbandonedChecks(store);
      if (existsSync(directory)) await remove(store, directory);
      await mkdir(directory, { mode: 0o700 });
      if (existsSync(join(nats, 'encryption.json')))
        await copyFile(join(nats, 'encryption.json'), join(directory, 'encryption.json'));
      return await work(directory);
    } finally {
      await remove(store, directory);
    }
  };
  return inTurn(nats, run);
}
