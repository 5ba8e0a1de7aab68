// Checks that this computer's nats-server can carry a node's traffic over a leaf node connection.
import { compareVersions } from '../../messaging/nats/features.ts';
import { findServer, natsServerVersion } from '../../messaging/nats-server/binary.ts';
import { TroupeError } from '../../schemas/errors.ts';

/**
 * Hosts subscribe to the subjects of all nodes with a wildcard. Debian 12's nats-server does not forward such a
 * subscription to a leaf node that may publish only one node's subjects, so that node's requests have no responders.
 */
const OLDEST_SERVER = '2.10.0';

/** Errors: `SETUP` if the server is missing or too old. */
export async function checkCanServeLeafNodes(): Promise<void> {
  const program = findServer(process.env);
  const version = await natsServerVersion(program);
  if (compareVersions(version, OLDEST_SERVER) >= 0) return;
  const fix = 'Put a newer one first on PATH, or set NATS_SERVER to its path.';
  throw new TroupeError(
    'SETUP',
    `${program} is nats-server ${version}: leaf nodes need 2.10 or later. ${fix}`,
  );
}
