// Replaces the key that encrypts this computer's store. The supervisor converts the store while nats-server is stopped.
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { TroupeError } from '../../schemas/errors.ts';
import { previousStoreKey, recordStoreKey, storeKey } from '../nats-server/encryption.ts';
import type { StateDirectory } from '../state/state-directory.ts';
import { encryptDefaultBackups } from '../store/backup-schedule.ts';
import { convertedKeyFiles } from '../store/conversion.ts';
import { checkedPath, externalKey, journalPath } from '../store/private-store.ts';
import { ReplacedStores } from '../store/replaced-stores.ts';
import {
  checkRestarted,
  checkSupervised,
  localServerPid,
  ownsServer,
  terminateServer,
} from './local-server.ts';
import { type KeysConnection, persist, waitForReplicas } from './requests.ts';

/** A standalone store is also checked for damage, which reads all of it. */
const CONVERSION_MS = 600_000;

/** Errors: `SETUP`, with the store unchanged; `TIMEOUT` if the server does not start again. */
export async function rotateStoreKey(
  connection: KeysConnection,
  paths: StateDirectory,
  file: string,
): Promise<void> {
  const { nats } = paths;
  const current = ownsServer(paths) ? storeKey(nats) : undefined;
  if (!current)
    throw setupError(`${paths.directory} has no encrypted store: see troupe up --encryption-key-file FILE`);
  const next = externalKey(nats, file);
  const previous = previousStoreKey(nats);
  if (previous && next.fingerprint !== current.fingerprint)
    throw setupError(`the rotation to ${current.file} is incomplete: run it again with that file first`);
  if (!previous && next.fingerprint === current.fingerprint)
    throw setupError(`the store already uses the key in ${next.file}`);
  const pid = localServerPid(paths);
  if (pid === undefined || existsSync(journalPath(nats))) throw setupError('the NATS server is not running');
  checkSupervised(paths);
  await convertedKeyFiles(nats, previous ?? current, next);
  await waitForReplicas(connection);
  await new ReplacedStores(paths.directory).encrypt(next, previous ?? current);
  await encryptDefaultBackups(paths.directory, next, previous ?? current);
  await rm(checkedPath(nats), { force: true });
  await recordStoreKey(nats, next, previous ?? current);
  connection.log('restarting the NATS server');
  await terminateServer(paths, pid, connection.world.clock);
  await persist(connection, CONVERSION_MS, () => checkRestarted(paths, pid));
  await waitForReplicas(connection);
}

function setupError(text: string): TroupeError {
  return new TroupeError('SETUP', text);
}
