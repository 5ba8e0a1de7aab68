// The planned stop of a computer's nats-server. A member's server hands over its leadership first.

import { serverPaths } from '../messaging/nats-server/configuration.ts';
import type { Clock } from '../messaging/ports.ts';
import { previousDirectory } from './members/store-change.ts';
import { stepDown } from './nats-server/lame-duck.ts';
import { removeClosedLocks } from './state/store-lock.ts';
import { checkDirectories } from './store/scratch-directory.ts';
import { isAlive, serverProcesses, terminateProcesses } from './supervision/roles.ts';

const SERVER_MS = 10_000;

/** `nats` is the server directory. */
export async function terminateServers(nats: string, clock: Clock): Promise<void> {
  for (const pid of serverProcesses(nats)) await stepDown(serverPaths(nats), pid, () => isAlive(pid), clock);
  await terminateProcesses(allServerProcesses(nats), { clock, withinMs: SERVER_MS });
  removeClosedLocks(nats);
}

/** A second server runs while the store is being replicated or checked. */
export function allServerProcesses(nats: string): number[] {
  return [nats, previousDirectory(nats), ...checkDirectories(nats)].flatMap(serverProcesses);
}
