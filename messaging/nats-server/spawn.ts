// Starts a nats-server process from the configuration in its directory, and waits until it accepts clients.
import { spawn } from 'node:child_process';
import { closeSync, openSync } from 'node:fs';
import { TroupeError } from '../../schemas/errors.ts';
import type { Clock } from '../ports.ts';
import { poll } from '../retry.ts';
import type { ServerPaths } from './configuration.ts';
import { fetchServerInfo, loggedFailure, polling } from './process.ts';
import { spawnTracked } from './tracked-process.ts';

/** JetStream reads its whole store before it responds. */
const READY_MS = 20_000;
/** With a `GOGC` of 50, Go collects when the heap has grown by half instead of doubled. */
const SERVER_ENVIRONMENT = { PATH: '/usr/sbin:/usr/bin:/sbin:/bin', GOGC: '50' };

export interface SpawnOptions {
  /** nats-server, or a command that starts it with the further arguments. */
  readonly command: readonly [string, ...string[]];
  /** Gives the server a process group of its own. */
  readonly detached: boolean;
  readonly cwd?: string;
  readonly environment?: NodeJS.ProcessEnv;
  /** Open files, which the process gets as descriptors 3 and up. */
  readonly descriptors?: readonly number[];
}

export interface SpawnedServer {
  readonly pid: number;
  /** True until the exit event, because only then are the port and files released. */
  isAlive(): boolean;
  /** The `SETUP` error for a server that has not become ready. Its details have `isPortTaken`. */
  failure(): TroupeError;
}

export function spawnServer(paths: ServerPaths, options: SpawnOptions): SpawnedServer {
  const [program, ...args] = options.command;
  const log = openSync(paths.log, 'w', 0o600);
  const child = spawnTracked(paths.directory, 'nats-server', (stdin) =>
    spawn(program, [...args, '--config', paths.configuration], {
      detached: options.detached,
      cwd: options.cwd,
      stdio: [stdin, log, log, ...(options.descriptors ?? [])],
      env: { ...SERVER_ENVIRONMENT, ...options.environment },
    }),
  );
  closeSync(log);
  let isAlive = true;
  let spawnError: string | undefined;
  child.on('error', (error) => {
    spawnError = error.message;
    isAlive = false;
  });
  child.on('exit', () => {
    isAlive = false;
  });
  child.unref();
  const failure = () => {
    const reason = spawnError ?? loggedFailure(paths);
    const details = { isPortTaken: reason.includes('address already in use') };
    return new TroupeError('SETUP', `nats-server failed to start: ${reason}`, { details });
  };
  return { pid: child.pid ?? 0, isAlive: () => isAlive, failure };
}

/** False if the server exits first, or does not respond in time. */
export async function becomesReady(
  { host, port }: { readonly host: string; readonly port: number },
  isAlive: () => boolean,
  clock: Clock,
): Promise<boolean> {
  const hasEnded = await poll(
    polling(clock, READY_MS),
    undefined,
    async () => !isAlive() || (await fetchServerInfo(host, port))?.jetstream === true,
  );
  // Another server may respond on a port that this one failed to bind.
  return hasEnded && isAlive();
}
