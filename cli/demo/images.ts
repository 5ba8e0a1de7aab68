// Provides the demo's images when the public registry is unreachable: a registry mirror on loopback serves images built
// from Debian's packages. The mirror is a separate process, so that it can outlive the demo with --keep.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { untilAborted } from '../../daemon/host-process.ts';
import { isAlive } from '../../daemon/roles.ts';
import { statePaths } from '../../daemon/state-directory.ts';
import { spawnRole } from '../../daemon/supervised-process.ts';
import { serveDebianImages } from '../../lab/registry/mirror.ts';
import { writeDurablySync } from '../../messaging/nats-server/durable-file.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Progress } from '../up/progress.ts';

/** The first build of the nginx image downloads several megabytes. */
const SERVED_WITHIN_MS = 300_000;
const POLL_MS = 30;

const mirrorsFile = (directory: string) => join(directory, 'mirrors.json');

/** The mirror process: serves until `signal` is aborted. */
export async function runMirror(options: {
  directory: string;
  signal: AbortSignal;
  log: (line: string) => void;
}): Promise<void> {
  const { directory, signal, log } = options;
  const served = await serveDebianImages({ directory, progress: log });
  try {
    writeDurablySync(mirrorsFile(directory), JSON.stringify(served.mirrors));
    await untilAborted(signal);
  } finally {
    await served.stop();
  }
}

export interface MirrorOptions {
  readonly directory: string;
  readonly clock: Clock;
  readonly progress: Progress;
  readonly signal: AbortSignal;
}

/** Starts the mirror process and resolves to its URLs by registry. Errors: `SETUP`, with the end of its log. */
export async function startMirror(options: MirrorOptions): Promise<Record<string, string>> {
  const { directory, clock, progress, signal } = options;
  const paths = statePaths(directory);
  const { pid, unref } = spawnRole('demo', ['--serve-images'], paths);
  unref();
  const step = progress.step('serving images built from Debian’s packages');
  try {
    const until = clock.monotonic() + SERVED_WITHIN_MS;
    while (!signal.aborted && clock.monotonic() < until) {
      const path = mirrorsFile(directory);
      if (existsSync(path)) return JSON.parse(readFileSync(path, 'utf8')) as Record<string, string>;
      if (pid === undefined || !isAlive(pid)) break;
      const lastLine = lastLogLines(paths.log('demo')).at(-1);
      if (lastLine) step.update(lastLine);
      await clock.sleep(POLL_MS, signal);
    }
  } finally {
    step.done();
  }
  if (signal.aborted) throw new TroupeError('TIMEOUT', 'interrupted');
  throw new TroupeError(
    'SETUP',
    `failed to serve the images:\n${lastLogLines(paths.log('demo')).join('\n')}`,
  );
}

function lastLogLines(path: string): string[] {
  try {
    return readFileSync(path, 'utf8').trimEnd().split('\n').slice(-4);
  } catch {
    return [];
  }
}
