// A local store is a private nats-server in a directory, which the processes that use the directory share. Each of them
// starts the server if it is not running, also after a crash. It stops when the last of them has gone.
import { readFileSync, rmSync } from 'node:fs';
import { basename, resolve } from 'node:path';
import { hasCode, orElse, TroupeError } from '../../schemas/errors.ts';
import { compareVersions, featuresOf } from '../nats/features.ts';
import type { Clock, Trace } from '../ports.ts';
import { exponential, keepRunning, poll } from '../retry.ts';
import { findServer, natsServerVersion } from './binary.ts';
import {
  newCredentials,
  type Password,
  readSavedSettings,
  type ServerPaths,
  syncsEachWrite,
  writeConfiguration,
} from './configuration.ts';
import { diskGauge } from './disk-space.ts';
import { isLocalStore, prepareLocalStore } from './local-directory.ts';
import { stopWhenDead } from './local-recovery.ts';
import { freePort, isPortFree, runningServerPid, sendSignal } from './process.ts';
import { isLocked, ServerHold, spawnLocked } from './server-lock.ts';
import { becomesReady } from './spawn.ts';
import { recordServerVersion } from './store-version.ts';
import { prepareSync, setSyncAttribute } from './sync-attribute.ts';

const HOST = '127.0.0.1';
const CHECK_MS = 250;
/** Longer than an earlier server can take to stop. */
const JOIN_MS = 20_000;
const SYSTEM_USER = 'system';
/** Older servers disable JetStream on a full disk, which every user can see. They get no system account. */
const SYSTEM_USER_SINCE = '2.11';

export interface LocalStoreOptions {
  readonly directory: string;
  /** Recorded, so that commands need no `--cluster`. */
  readonly cluster?: string;
  readonly clock: Clock;
  readonly trace: Trace;
  /** The variables with which nats-server is found. */
  readonly environment: NodeJS.ProcessEnv;
}

export interface LocalStore {
  readonly directory: string;
  readonly url: string;
  readonly credentials: Password;
  freeDiskBytes(): number;
  /** If no other process uses the store, resolves when its server has exited. */
  close(): Promise<void>;
}

interface Access {
  readonly port: number;
  readonly credentials: Password;
}

interface Joined extends Access {
  readonly hold: ServerHold;
}

interface Joining extends LocalStoreOptions {
  readonly paths: ServerPaths;
  /** After a crash: what the open connections of this process reconnect with. */
  readonly required?: Access;
}

/** Errors: `SETUP`. */
export async function openLocalStore(options: LocalStoreOptions): Promise<LocalStore> {
  if (process.platform === 'win32') {
    const fix = 'use WSL, or run "nats-server --jetstream" and connect with the option nats';
    throw new TroupeError('SETUP', `a store in a directory is not supported on Windows: ${fix}`);
  }
  const directory = resolve(options.directory);
  try {
    // A missing program leaves no empty store behind.
    if (!isLocalStore(directory)) findServer(options.environment);
    const joining = { ...options, directory, paths: prepareLocalStore(directory, options.cluster) };
    const joined = await join(joining);
    // COMPAT(0.11.0): its processes start a nats-server 2.9 that does not sync, and may still be using it.
    if (!syncsEachWrite(joining.paths))
      await setSyncAttribute(joining.paths.store).catch(async (error) => {
        await joined.hold.release(options.clock);
        throw error;
      });
    return {
      directory,
      url: `nats://${HOST}:${joined.port}`,
      credentials: joined.credentials,
      freeDiskBytes: diskGauge(joining.paths.store, options.clock),
      close: supervise(joining, joined),
    };
  } catch (cause) {
    if (hasCode(cause, 'SETUP')) throw cause;
    const needs = 'It needs a writable directory on a local file system with named pipes, sh and mkfifo';
    const reason = (cause as Error).message.trim();
    throw new TroupeError('SETUP', `cannot keep a store in ${directory}: ${reason}. ${needs}`, { cause });
  }
}

/** Joins again whenever the server has gone. Returns the function that leaves the store. */
function supervise(joining: Joining, first: Joined): () => Promise<void> {
  const { clock, trace, directory } = joining;
  const closing = new AbortController();
  const { signal } = closing;
  let { hold } = first;
  const onError = (error: unknown) =>
    trace.log('error', 'the nats-server of the local store cannot be restarted', { directory, error });
  const policy = { clock, delayMs: exponential(CHECK_MS, 5_000), onError };
  const running = keepRunning(policy, signal, async (progressed) => {
    const gone = new AbortController();
    watchStore(joining, first, gone.signal).catch(onError);
    await poll({ clock, delayMs: CHECK_MS }, signal, () => !hold.isValid()).finally(() => gone.abort());
    if (signal.aborted) return;
    // This also stops a server whose directory was deleted, which would go on acknowledging writes.
    hold.drop();
    ({ hold } = await join({ ...joining, required: first }, signal));
    trace.log('warn', 'the nats-server of the local store had stopped, and was restarted', { directory });
    progressed();
  });
  return async () => {
    closing.abort();
    await running;
    await hold.release(clock);
  };
}

function watchStore(joining: Joining, { port, credentials }: Access, signal: AbortSignal): Promise<void> {
  const hasSystemUser = configurationOf(joining.paths).includes(`user: "${SYSTEM_USER}"`);
  const system = hasSystemUser ? { ...credentials, user: SYSTEM_USER } : undefined;
  const program = orElse('', () => findServer(joining.environment));
  return stopWhenDead(
    { ...joining, program, server: { url: `nats://${HOST}:${port}`, credentials, system } },
    signal,
  );
}

async function join(joining: Joining, signal?: AbortSignal): Promise<Joined> {
  const { paths, clock, directory, required, environment } = joining;
  // The delay is random, so that processes that have withdrawn from the lock together do not meet again.
  const delayMs = (attempt: number) => 10 + Math.random() * Math.min(20 * (attempt + 1), 300);
  const program = orElse('', () => findServer(environment));
  const joined = await poll({ clock, delayMs, withinMs: JOIN_MS }, signal, () => {
    if (required) checkUnchanged(joining, required);
    const pid = runningServerPid(paths, program);
    const hold = ServerHold.take(paths);
    if (hold) return whenReady(joining, hold);
    if (pid === undefined) return isLocked(paths) ? undefined : start(joining);
    // This server is stopping already, unless its watchdog was killed or its pipes were removed.
    sendSignal(pid, 'SIGTERM');
    return undefined;
  });
  if (joined) return joined;
  const causes = 'It may be suspended, or run in another container';
  throw new TroupeError(
    'SETUP',
    `the store in ${directory} is locked by a process that does not respond. ${causes}. See ${paths.log}`,
  );
}

function checkUnchanged({ paths, directory }: Joining, required: Access): void {
  const saved = savedAccess(paths);
  if (saved?.port === required.port && saved.credentials.pass === required.credentials.pass) return;
  const what = 'was moved or deleted, or has a new port';
  throw new TroupeError('SETUP', `the store in ${directory} ${what}: restart this process`);
}

/** Releases the hold unless its server becomes ready. */
async function whenReady(
  { paths, clock, directory }: Joining,
  hold: ServerHold,
): Promise<Joined | undefined> {
  const access = savedAccess(paths);
  if (access && (await becomesReady({ host: HOST, port: access.port }, () => hold.isValid(), clock)))
    return { ...access, hold };
  await hold.release(clock);
  if (access) return undefined;
  const fix = 'stop the processes that use it, and start again';
  throw new TroupeError('SETUP', `the store in ${directory} is in use under another path: ${fix}`);
}

/** Resolves to undefined if another process took the lock or the port first. */
async function start(joining: Joining): Promise<Joined | undefined> {
  const { paths, clock, required } = joining;
  const program = resolve(findServer(joining.environment));
  const version = await natsServerVersion(program);
  // Throws for a version that is too old.
  featuresOf(version);
  let access!: Access;
  const spawned = await spawnLocked(paths, program, async () => {
    const saved = required ?? savedAccess(paths);
    const { port, credentials = newCredentials() } = saved ?? {};
    const isFree = port !== undefined && (await isPortFree(HOST, port));
    if (required && !isFree)
      throw new TroupeError('SETUP', `another program has taken port ${port}: restart this process`);
    access = { port: isFree ? port : await freePort(HOST), credentials };
    recordServerVersion(paths, program, version);
    await prepareSync(paths.store, version, true);
    // With a relative path, a server whose directory was moved or deleted cannot write to a new store in its place.
    const store = basename(paths.store);
    const system =
      compareVersions(version, SYSTEM_USER_SINCE) < 0 ? undefined : { ...credentials, user: SYSTEM_USER };
    const settings = { ...access, name: 'troupe', host: HOST, syncAlways: true, version, system };
    // Otherwise a copy would keep the password of its original if this start were interrupted.
    if (!saved) rmSync(paths.remembered, { force: true });
    writeConfiguration({ ...paths, store }, settings);
  });
  if (!spawned) return undefined;
  const { server, hold } = spawned;
  if (await becomesReady({ host: HOST, port: access.port }, server.isAlive, clock))
    return { ...access, hold };
  const failure = server.failure();
  await hold.release(clock);
  if (failure.details.isPortTaken) return undefined;
  throw failure;
}

/** Undefined if it was written at another path: a copy must not accept the clients of its original. */
function savedAccess(paths: ServerPaths): Access | undefined {
  if (!configurationOf(paths).includes(`"${paths.pid}"`)) return undefined;
  const saved = orElse(undefined, () => readSavedSettings(paths));
  return saved?.credentials && { port: saved.port, credentials: saved.credentials };
}

function configurationOf({ configuration }: ServerPaths): string {
  return orElse('', () => readFileSync(configuration, 'utf8'));
}
