// The private nats-server of an embedded cluster. It is started, adopted and restarted as that of `troupe up` is, with
// the embedding process as its supervisor.
import { existsSync, rmSync } from 'node:fs';
import { resolve } from 'node:path';
import { isLocalStoreFolder } from '../messaging/nats-server/local-directory.ts';
import type { Clock, Trace } from '../messaging/ports.ts';
import { poll } from '../messaging/retry.ts';
import { systemClock } from '../messaging/system/index.ts';
import { tryLock } from '../messaging/system/socket-lock.ts';
import { TroupeError } from '../schemas/errors.ts';
import { type NatsServer, serverPaths, startNatsServer } from './nats-server/index.ts';
import { isServing } from './nats-server/nats-server.ts';
import {
  checkSameServerPath,
  type DirectoryLock,
  inUseError,
  lockDirectory,
  lockName,
} from './state/directory-lock.ts';
import { isSameFile, lastServerDirectory } from './state/former-path.ts';
import { keepRunning, UNEXPECTED_EXIT } from './supervision/restart-loop.ts';
import { isAlive } from './supervision/roles.ts';

const POLL_MS = 500;

interface StoreOptions {
  readonly directory: string;
  readonly cluster: string;
  readonly clock: Clock;
  readonly trace: Trace;
}

export interface EmbeddedStore extends Pick<NatsServer, 'url' | 'credentials'> {
  /** Call when the cluster has started. Until then, `close` stops only a server that this start has spawned. */
  takeOver(): void;
  close(): Promise<void>;
}

/** Errors: `SETUP`. */
export async function openEmbeddedStore(options: StoreOptions): Promise<EmbeddedStore> {
  const { cluster, clock, trace } = options;
  const directory = resolve(options.directory);
  checkOwner(directory);
  const unlockCluster = await tryLock(lockName(directory, `cluster ${cluster}`));
  if (!unlockCluster) throw inUseError(directory);
  // Clusters with different names can share a server. Only the one with this lock starts and stops it.
  const unlockServer = await tryLock(lockName(directory, 'server'));
  let lock: DirectoryLock | undefined;
  const unlock = () => {
    lock?.[Symbol.dispose]();
    unlockServer?.();
    unlockCluster();
  };
  try {
    checkSameServerPath(directory);
    if (!unlockServer && !isServing(directory)) throw inUseError(directory);
    lock = await lockDirectory(directory);
    forgetAccessOfOriginal(directory);
    const server = await startNatsServer({ directory, name: `troupe-${cluster}`, clock });
    const closing = new AbortController();
    let supervising: Promise<void> | undefined;
    return {
      url: server.url,
      credentials: server.credentials,
      takeOver() {
        if (unlockServer) supervising = supervise(server, directory, trace, closing.signal);
      },
      async close() {
        closing.abort();
        try {
          await supervising;
          if (supervising || !server.adopted) await server.stop();
        } finally {
          unlock();
        }
      },
    };
  } catch (error) {
    unlock();
    throw error;
  }
}

/** A copy gets a port and a password of its own, so that it can run beside its original. */
function forgetAccessOfOriginal(directory: string): void {
  const origin = lastServerDirectory(directory);
  if (origin && existsSync(serverPaths(origin).remembered) && !isSameFile(origin, directory))
    rmSync(serverPaths(directory).remembered, { force: true });
}

/** The servers of these stores have other settings, so a start would replace them. */
function checkOwner(directory: string): void {
  const { seeds, issued } = serverPaths(directory);
  const isOfServe = isLocalStoreFolder(directory);
  if (!isOfServe && !existsSync(seeds) && !existsSync(issued)) return;
  const owner = isOfServe ? 'serve()' : 'a cluster that is not embedded';
  throw new TroupeError('SETUP', `${directory} holds the store of ${owner}: choose another directory`);
}

function supervise(server: NatsServer, directory: string, trace: Trace, signal: AbortSignal): Promise<void> {
  const clock = systemClock();
  const child = {
    name: 'nats-server',
    get pid(): number {
      return server.pid;
    },
    async start(): Promise<void> {
      if (!existsSync(serverPaths(directory).remembered))
        throw new Error(`${directory} was moved or deleted`);
      await server.restart();
    },
    async waitForExit(): Promise<string> {
      await poll({ clock, delayMs: POLL_MS }, signal, () => !isAlive(server.pid));
      return UNEXPECTED_EXIT;
    },
  };
  return keepRunning(child, { clock, signal, log: (line) => trace.log('warn', line) }, true);
}
