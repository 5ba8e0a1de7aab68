// Keeps the node of a state directory from starting its stored pods before it has heard from the restored store.
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { SHAPE_FILE } from '../../actors/node/agent/registration/joined-world.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { roleProcesses } from '../../daemon/supervision/roles.ts';
import { realNodePaths } from '../../drivers/computer/real-paths.ts';
import { syncPath } from '../../messaging/nats-server/durable-file.ts';

/** Without the cluster's stored settings, an agent waits for a host, however long that takes to start. */
export async function holdLocalNode(directory: string): Promise<void> {
  const { files } = realNodePaths(statePaths(directory).node);
  const path = join(files, SHAPE_FILE);
  // An agent that runs would not store them again.
  if (!existsSync(path) || roleProcesses(directory).some(({ role }) => role === 'node')) return;
  await rm(path);
  await syncPath(files);
}
