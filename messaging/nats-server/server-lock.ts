// Lets one nats-server run in a directory for as long as any process uses it. Each start has two named pipes:
//
// - The server holds `ID.lock` (see pipe-lock.ts), so among processes on one kernel, at most one server runs.
// - Each user holds a write end of `ID.users`. A shell in the server's process group, the watchdog, reads that pipe,
//   and stops the server at its end of file.
//
// See docs/decisions/0098-local-store.md.
import { closeSync, openSync } from 'node:fs';
import type { Clock } from '../ports.ts';
import { poll } from '../retry.ts';
import type { ServerPaths } from './configuration.ts';
import { createPipe, hasReader, hasWriter, openWriteEnd, toolPath } from './named-pipe.ts';
import { createLock, openLocks, removePipes } from './pipe-lock.ts';
import { polling } from './process.ts';
import { type SpawnedServer, spawnServer } from './spawn.ts';
import { HAS_PROC, removeUnusedPipes } from './tracked-process.ts';

/** A server that takes longer to stop is killed. */
const STOP_SECONDS = 10;

/**
 * Descriptor 3 reads the lock, 4 reads the users' pipe, and 5 writes to the lock, which fails once the server has
 * exited. The watchdog signals its own process group, so it cannot hit a process that has reused a pid.
 *
 * The first shell exits at once, so that neither is a descendant of the program: nodemon and `nest --watch` signal all
 * descendants. Without /proc, it gives the lock a second name, by which `trackedPids` finds the server.
 */
const WITH_WATCHDOG = `(
  exec 3<&- </dev/null >/dev/null 2>&1
  trap '' TERM PIPE
  read -r line <&4
  exec 4<&-
  kill -TERM 0
  seconds=0
  while echo >&5; do
    [ $seconds -lt ${STOP_SECONDS} ] || kill -KILL 0
    seconds=$((seconds + 1))
    sleep 1
  done
  rm -f "$PIPES.users" "$PIPES.lock"
) &
exec "$@" 4<&- 5>&- &
${HAS_PROC ? '' : 'ln "$PIPES.lock" ".nats-server.$!.alive"'}`;

/** Keeps one server running. */
export class ServerHold {
  readonly #paths: ServerPaths;
  readonly #pipes: string;
  #end: number | undefined;

  /** Undefined unless a server is starting or running, and has its watchdog. */
  static take(paths: ServerPaths): ServerHold | undefined {
    for (const pipes of serverLocks(paths)) {
      const end = openWriteEnd(`${pipes}.users`);
      if (end !== undefined) return new ServerHold(paths, pipes, end);
    }
    return undefined;
  }

  constructor(paths: ServerPaths, pipes: string, end: number) {
    this.#paths = paths;
    this.#pipes = pipes;
    this.#end = end;
  }

  /** False once the server is stopping, or it or its watchdog has exited. */
  isValid(): boolean {
    return this.#end !== undefined && hasReader(`${this.#pipes}.lock`) && hasReader(`${this.#pipes}.users`);
  }

  drop(): void {
    if (this.#end !== undefined) closeSync(this.#end);
    this.#end = undefined;
  }

  /** Like `drop`, but if this was the last hold, resolves when the server has exited. */
  async release(clock: Clock): Promise<void> {
    if (this.#end === undefined) return;
    this.drop();
    await poll(polling(clock, (STOP_SECONDS + 2) * 1_000), undefined, () => {
      if (hasReader(`${this.#pipes}.lock`)) return hasWriter(`${this.#pipes}.users`);
      removePipes(this.#pipes);
      removeUnusedPipes(this.#paths.directory, 'nats-server');
      return true;
    });
  }
}

/**
 * Takes the lock, calls `configure` and spawns the server. Resolves to undefined if another lock is open. Processes
 * that call this at the same moment can all get undefined.
 */
export async function spawnLocked(
  paths: ServerPaths,
  program: string,
  configure: () => Promise<void>,
): Promise<{ readonly server: Omit<SpawnedServer, 'pid'>; readonly hold: ServerHold } | undefined> {
  const { pipes, descriptor } = createLock(paths.directory);
  const opened = [descriptor];
  let end: number | undefined;
  try {
    if (serverLocks(paths).some((other) => other !== pipes)) return undefined;
    await configure();
    const first = createPipe(`${pipes}.users`);
    end = openWriteEnd(`${pipes}.users`)!;
    // The shell needs a blocking read end, which opens at once now that there is a writer.
    opened.push(openSync(`${pipes}.users`, 'r'), openWriteEnd(`${pipes}.lock`)!);
    closeSync(first);
    const { failure } = spawnServer(paths, {
      command: ['/bin/sh', '-c', WITH_WATCHDOG, 'troupe-watchdog', program],
      // Ctrl-C signals the user's whole process group, and the handover that follows needs the server.
      detached: true,
      cwd: paths.directory,
      environment: { PIPES: pipes, PATH: toolPath() },
      descriptors: opened,
    });
    const server = { failure, isAlive: () => hasReader(`${pipes}.lock`) };
    return { server, hold: new ServerHold(paths, pipes, end) };
  } catch (error) {
    if (end !== undefined) closeSync(end);
    throw error;
  } finally {
    for (const descriptor of opened) closeSync(descriptor);
    if (end === undefined) removePipes(pipes);
  }
}

export function isLocked(paths: ServerPaths): boolean {
  return serverLocks(paths).length > 0;
}

function serverLocks({ directory }: ServerPaths): string[] {
  return openLocks(directory).flatMap(({ pipes, group }) => (group === undefined ? [pipes] : []));
}
