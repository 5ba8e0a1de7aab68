// The nats-server of a lab's machine as a program of its own: listens on the machine's address, over TLS, and ends when
// the server has ended, so that the machine's init starts both again.
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import {
  hasRoom,
  newCredentials,
  type Password,
  startNatsServer,
  writePrivate,
} from '../../daemon/nats-server/index.ts';
import { placeOf } from '../../daemon/place.ts';
import { isAlive } from '../../daemon/roles.ts';
import type { Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import { type LabPlan, type MachinePlan, NATS_PORT, placesOf, ROUTE_PORT } from './plan.ts';

const LOOK_MS = 200;

/** What `lab up` writes down for it; private, since it holds a password. */
interface NatsPart {
  readonly name: string;
  readonly cluster: string;
  readonly address: string;
  /** Addresses of all servers, when there are several, and by what they know each other. */
  readonly routes?: readonly string[];
  readonly routeCredentials: Password;
}

const partFile = (machineDirectory: string) => join(machineDirectory, 'nats.json');

/** Written for all servers together, since they share the password of their routes. */
export function writeNatsParts(plan: LabPlan, servers: readonly MachinePlan[]): void {
  const routeCredentials = newCredentials('route');
  const routes = servers.length > 1 ? servers.map(({ address }) => `${address}:${ROUTE_PORT}`) : undefined;
  for (const { name, address } of servers) {
    const part: NatsPart = { name, cluster: plan.cluster, address, routes, routeCredentials };
    writePrivate(partFile(placesOf(plan.directory).machine(name)), JSON.stringify(part));
  }
}

/**
 * Resolves when the server has ended or `signal` is aborted. While its disk is full it does not run, so that the others
 * go on without it, and it is started again as soon as there is room. Errors: `SETUP`.
 */
export async function serveNats(directory: string, clock: Clock, signal: AbortSignal): Promise<void> {
  if (!existsSync(partFile(directory))) throw new TroupeError('SETUP', `${directory} runs no nats-server`);
  const part = JSON.parse(readFileSync(partFile(directory), 'utf8')) as NatsPart;
  const { name, cluster, address, routes, routeCredentials } = part;
  const store = placeOf(directory).nats;
  while (!signal.aborted && !hasRoom(store)) await clock.sleep(LOOK_MS, signal);
  if (signal.aborted) return;
  const server = await startNatsServer({
    directory: store,
    name: `troupe-${cluster}-${name}`,
    host: address,
    port: NATS_PORT,
    trust: 'issued',
    cluster: routes && { name: `troupe-${cluster}`, port: ROUTE_PORT, routes, credentials: routeCredentials },
    clock,
  });
  while (!signal.aborted && isAlive(server.pid) && hasRoom(store)) await clock.sleep(LOOK_MS, signal);
  if (isAlive(server.pid)) await server.stop();
}
