// Decides whether a private nats-server syncs each write when the user has not chosen. A new cluster does if the server
// can, and an existing cluster keeps its setting.
import { existsSync, readFileSync } from 'node:fs';
import { supports } from '../../messaging/nats/features.ts';
import { installedVersion } from '../../messaging/nats-server/binary.ts';
import { SYNC_ALWAYS_SETTING, serverPaths } from '../../messaging/nats-server/configuration.ts';

/**
 * False only if this computer's nats-server is known to be too old. A missing server is reported when it is started.
 */
export async function canSyncAlways(environment: NodeJS.ProcessEnv = process.env): Promise<boolean> {
  const version = await installedVersion(environment);
  return version === undefined || supports(version, 'syncAlways');
}

/** For a server without a cluster plan, whose last configuration is the only record of the setting. */
export async function syncsByDefault(directory: string): Promise<boolean> {
  const { configuration } = serverPaths(directory);
  const isOff =
    existsSync(configuration) && !readFileSync(configuration, 'utf8').includes(SYNC_ALWAYS_SETTING);
  return !isOff && (await canSyncAlways());
}
