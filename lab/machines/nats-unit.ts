// Runs the nats-server of a lab machine, on the machine's address and with TLS. This process exits when the server
// exits, so that the machine's init restarts both.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  hasFreeDiskSpace,
  newCredentials,
  type Password,
  startNatsServer,
  writePrivate,
} from '../../daemon/nats-server/index.ts';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { isAlive } from '../../daemon/supervision/roles.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type LabPlan, LEAFNODE_PORT, labPaths, type MachinePlan, NATS_PORT, ROUTE_PORT } from './plan.ts';

const POLL_MS = 200;

/** The settings that `lab up` writes. The file is private, because it contains a password. */
interface NatsSettings {
  readonly name: string;
  readonly cluster: string;
  readonly address: string;
  /** The route addresses of all servers, if there are several. */
  readonly routes?: readonly string[];
  readonly routeCredentials: Password;
  readonly leafnodePort?: number;
}

const settingsFile = (machineDirectory: string) => join(machineDirectory, 'nats.json');

/** Writes the settings of all servers together, since they share the route password. */
export function writeNatsSettings(plan: LabPlan, servers: readonly MachinePlan[]): void {
  const routeCredentials = newCredentials('route');
  const routes = servers.length > 1 ? servers.map(({ address }) => `${address}:${ROUTE_PORT}`) : undefined;
  const leafnodePort = plan.leaves && LEAFNODE_PORT;
  for (const { name, address } of servers) {
    const settings: NatsSettings = {
      name,
      cluster: plan.cluster,
      address,
      routes,
      routeCredentials,
      leafnodePort,
    };
    writePrivate(settingsFile(labPaths(plan.directory).machine(name)), JSON.stringify(settings));
  }
}

/**
 * Resolves when the server has exited or `signal` is aborted. The server is stopped while its disk is full, so that the
 * other servers continue without it, and restarts as soon as there is free space. Errors: `SETUP`.
 */
export async function serveNats(directory: string, clock: Clock, signal: AbortSignal): Promise<void> {
  if (!existsSync(settingsFile(directory)))
    throw new TroupeError('SETUP', `${directory} runs no nats-server`);
  const settings = JSON.parse(readFileSync(settingsFile(directory), 'utf8')) as NatsSettings;
  const { name, cluster, address, routes, routeCredentials, leafnodePort } = settings;
  const store = statePaths(directory).nats;
  while (!signal.aborted && !hasFreeDiskSpace(store)) await clock.sleep(POLL_MS, signal);
  if (signal.aborted) return;
  const server = await startNatsServer({
    directory: store,
    name: `troupe-${cluster}-${name}`,
    host: address,
    port: NATS_PORT,
    trust: 'issued',
    leafnodePort,
    cluster: routes && { name: `troupe-${cluster}`, port: ROUTE_PORT, routes, credentials: routeCredentials },
    clock,
  });
  while (!signal.aborted && isAlive(server.pid) && hasFreeDiskSpace(store))
    await clock.sleep(POLL_MS, signal);
  if (isAlive(server.pid)) await server.stop();
}
