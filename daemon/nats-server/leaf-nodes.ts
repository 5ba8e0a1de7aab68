// Checks that this computer's nats-server can carry a node's traffic over a leaf node connection.
import { supports } from '../../messaging/nats/features.ts';
import { findServer, natsServerVersion } from '../../messaging/nats-server/binary.ts';
import { TroupeError } from '../../schemas/errors.ts';

/** Errors: `SETUP` if the server is missing or too old. */
export async function checkCanServeLeafNodes(): Promise<void> {
  const program = findServer(process.env);
  const version = await natsServerVersion(program);
  if (supports(version, 'leafNodes')) return;
  const fix = 'Put a newer one first on PATH, or set NATS_SERVER to its path.';
  throw new TroupeError(
    'SETUP',
    `${program} is nats-server ${version}: leaf nodes need 2.10 or later. ${fix}`,
  );
}
