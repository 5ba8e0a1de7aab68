// Recognizes a damaged database in containerd's log. containerd then exits with a stack trace that names no file.
import { open } from 'node:fs/promises';
import path from 'node:path';
import type { ContainerdPaths, RuntimeDefaults } from './containerd-config.ts';

/** Troupe writes this line to the log before each launch. At the level `warn`, containerd does not log its start. */
export const LAUNCH_LINE = 'troupe: starting containerd\n';
/** Enough for the stack traces of all goroutines. */
const TAIL_BYTES = 1024 * 1024;
/** The first line of a crash, and the stack of the goroutine that caused it. */
const CRASH = /^(?:panic: |fatal error: )[\s\S]*?^goroutine [\s\S]*?(?:\n\n|(?![\s\S]))/m;
const NOT_A_DATABASE = /^.*(?:invalid database|checksum error|file size too small).*$/m;

/** If the last containerd ended on a damaged database, returns one line with the file and the remedy. */
export async function describeDamage(
  paths: ContainerdPaths,
  snapshotter: RuntimeDefaults['snapshotter'] = 'overlayfs',
): Promise<string | undefined> {
  const log = await readTail(paths.log).catch(() => '');
  const lastRun = log.slice(Math.max(0, log.lastIndexOf(LAUNCH_LINE)));
  const crash = CRASH.exec(lastRun)?.[0];
  const evidence = crash?.includes('bbolt') ? crash : NOT_A_DATABASE.exec(lastRun)?.[0];
  if (evidence === undefined) return undefined;
  const file = /snapshots\/storage|failed to open database file/.test(evidence)
    ? `io.containerd.snapshotter.v1.${snapshotter}/metadata.db`
    : 'io.containerd.metadata.v1.bolt/meta.db';
  return (
    `${path.join(paths.root, file)} is damaged. While the node and its containers are stopped, run ` +
    `"rm -rf ${paths.root} ${paths.state}". Pods keep their volumes, but images must be pulled or imported again.`
  );
}

async function readTail(file: string): Promise<string> {
  const handle = await open(file, 'r');
  try {
    const start = Math.max(0, (await handle.stat()).size - TAIL_BYTES);
    const { buffer, bytesRead } = await handle.read(Buffer.alloc(TAIL_BYTES), 0, TAIL_BYTES, start);
    return buffer.toString('utf8', 0, bytesRead);
  } finally {
    await handle.close();
  }
}
