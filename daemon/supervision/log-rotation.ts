// Bounds the log files of long-running processes. They hold their logs open for appending and outlive the supervisor,
// so a large log is copied to `NAME.1` and truncated. A line written between the two steps is lost.
import { copyFile, readdir, rm, stat, truncate } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { Clock } from '../../messaging/ports.ts';

export const MAX_LOG_BYTES = 16 * 2 ** 20;
const INTERVAL_MS = 60_000;
/** The timestamp that nats-server appends when it rotates its own log. It never removes those files. */
const NATS_SUFFIX = /^\.\d{4}(\.\d\d){5}\.\d{9}$/;

export interface LogFiles {
  readonly files: readonly string[];
  readonly natsLog: string;
}

/** Rotates once a minute until `signal` is aborted. */
export async function keepLogsBounded(
  logs: LogFiles,
  { clock, signal, log }: { clock: Clock; signal: AbortSignal; log: (line: string) => void },
): Promise<void> {
  while (!signal.aborted) {
    await rotateLogs(logs, log);
    await clock.sleep(INTERVAL_MS, signal);
  }
}

export async function rotateLogs({ files, natsLog }: LogFiles, log: (line: string) => void): Promise<void> {
  for (const result of await Promise.allSettled([...files.map(rotate), pruneNatsLogs(natsLog)])) {
    if (result.status === 'rejected' && result.reason.code !== 'ENOENT')
      log(`log rotation failed: ${result.reason.message}`);
  }
}

async function rotate(path: string): Promise<void> {
  if ((await stat(path)).size <= MAX_LOG_BYTES) return;
  await copyFile(path, `${path}.1`);
  await truncate(path);
}

async function pruneNatsLogs(path: string): Promise<void> {
  const base = basename(path);
  const names = await readdir(dirname(path));
  const rotated = names.filter((name) => name.startsWith(base) && NATS_SUFFIX.test(name.slice(base.length)));
  for (const name of rotated.sort().slice(0, -1)) await rm(join(dirname(path), name));
}
