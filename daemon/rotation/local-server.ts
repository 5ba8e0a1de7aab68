// Restarts this computer's nats-server, which cannot reload its operator or its encryption key. The supervisor starts
// it again with the current keys.
import { existsSync, readFileSync } from 'node:fs';
import { buildTrustConfig, operatorTrust } from '../../messaging/nats/trust.ts';
import { isMaintenance, readSavedSettings } from '../../messaging/nats-server/configuration.ts';
import { fetchServerInfo, sendSignal } from '../../messaging/nats-server/process.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { readSeeds, serverPaths } from '../nats-server/index.ts';
import { stepDown } from '../nats-server/lame-duck.ts';
import { readPlan, type StateDirectory } from '../state/state-directory.ts';
import { isAlive, roleProcesses, serverProcesses } from '../supervision/roles.ts';

export function ownsServer(paths: StateDirectory): boolean {
  return readPlan(paths)?.privateServer ?? false;
}

export function localServerPid(paths: StateDirectory): number | undefined {
  if (!ownsServer(paths) || isMaintenance(serverPaths(paths.nats))) return undefined;
  return serverProcesses(paths.nats)[0];
}

/** Undefined unless the server accepts connections. */
async function localServerVersion(paths: StateDirectory): Promise<string | undefined> {
  const { host = '127.0.0.1', port } = readSavedSettings(serverPaths(paths.nats)) ?? {};
  return port === undefined ? undefined : (await fetchServerInfo(host, port))?.version;
}

/** Errors: `TIMEOUT` unless a process other than `previousPid` is serving. */
export async function checkRestarted(paths: StateDirectory, previousPid: number | undefined): Promise<void> {
  const pid = localServerPid(paths);
  if (pid !== undefined && pid !== previousPid && (await localServerVersion(paths))) return;
  throw new TroupeError('TIMEOUT', `the NATS server has not restarted: see ${paths.log('up')}`);
}

/** True if the server was started with an operator that trusts other keys than the keyring does. */
export async function hasOutdatedOperator(paths: StateDirectory, cluster: string): Promise<boolean> {
  const { configuration } = serverPaths(paths.nats);
  if (!ownsServer(paths) || !existsSync(configuration)) return false;
  const [, running] = /^operator: "(.+)"$/m.exec(readFileSync(configuration, 'utf8')) ?? [];
  const { operator } = await buildTrustConfig(readSeeds(paths.nats)!, cluster);
  return running !== undefined && operatorTrust(running) !== operatorTrust(operator);
}

/** Errors: `SETUP` if nothing would start the server again. */
export function checkSupervised({ directory }: StateDirectory): void {
  if (roleProcesses(directory).some(({ role }) => role === 'up')) return;
  throw new TroupeError('SETUP', `the supervisor of ${directory} is not running: run "troupe up" there`);
}

export async function terminateServer({ nats }: StateDirectory, pid: number, clock: Clock): Promise<void> {
  await stepDown(serverPaths(nats), pid, () => isAlive(pid), clock);
  if (isAlive(pid)) sendSignal(pid, 'SIGTERM');
}
