// A planned stop of a clustered nats-server starts with lame duck mode. The server steps down in every Raft group
// that it leads, refuses to lead again, and tells its clients to move. Its peers need not wait for an election timeout.
import { existsSync, readFileSync } from 'node:fs';
import type { ServerPaths } from '../../messaging/nats-server/configuration.ts';
import { polling, sendSignal } from '../../messaging/nats-server/process.ts';
import type { Clock } from '../../messaging/ports.ts';
import { poll } from '../../messaging/retry.ts';

/** The server allows 1 s for the transfers before it notifies its clients, and they move within 1 s more. */
const LAME_DUCK_MS = 3_000;

/** Does nothing to a standalone server. A clustered server has exited or is shutting down when this resolves. */
export async function stepDown(
  { configuration }: ServerPaths,
  pid: number,
  isAlive: () => boolean,
  clock: Clock,
): Promise<void> {
  const isClustered = existsSync(configuration) && /^cluster \{/m.test(readFileSync(configuration, 'utf8'));
  if (!isClustered || !isAlive()) return;
  sendSignal(pid, 'SIGUSR2');
  if (await poll(polling(clock, LAME_DUCK_MS), undefined, () => !isAlive())) return;
  // Lame duck mode would last up to two minutes, and ignores SIGTERM.
  sendSignal(pid, 'SIGINT');
}
