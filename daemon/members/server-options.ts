// The settings with which a member starts its nats-server.
import { randomBytes } from 'node:crypto';
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { supports } from '../../messaging/nats/features.ts';
import { writeDurably } from '../../messaging/nats-server/durable-file.ts';
import { INSTALL_ADVICE } from '../../messaging/nats-server/install-advice.ts';
import { freePort, isPortFree } from '../../messaging/nats-server/process.ts';
import { TroupeError } from '../../schemas/errors.ts';
import {
  findServer,
  hostPort,
  type NatsServerOptions,
  natsServerVersion,
  newCredentials,
} from '../nats-server/index.ts';
import { type ClusterMember, type Membership, ownEntry } from './list.ts';

export const CLIENT_PORT = 4222;
export const ROUTE_PORT = 6222;

const routeKeyPath = (nats: string): string => join(nats, 'route.key');

/** Errors: `SETUP` if this computer's nats-server is missing or too old. */
export async function checkCanReplicate(): Promise<void> {
  const program = findServer(process.env);
  const version = await natsServerVersion(program);
  if (supports(version, 'safeReplicas')) return;
  throw new TroupeError(
    'SETUP',
    `${program} is nats-server ${version}, which can lose replicated writes: replicas need 2.11 or later. ` +
      `To get a newer one, ${INSTALL_ADVICE} and set NATS_SERVER to its path before Troupe starts`,
  );
}

/** Uses NATS' standard ports where they are free. Errors: `SETUP` if this computer does not have the address. */
export async function newMember(name: string, address: string, port?: number): Promise<ClusterMember> {
  const prefer = async (standard: number) =>
    standard !== port && (await isPortFree(address, standard)) ? standard : freePort(address);
  const server = `${name}-${randomBytes(3).toString('hex')}`;
  return {
    name,
    server,
    address,
    port: port ?? (await prefer(CLIENT_PORT)),
    routePort: await prefer(ROUTE_PORT),
  };
}

/**
 * A port that was free may belong to a member at the same address: one that has joined since, or a standalone one,
 * which opens its route port only later. Errors: `SETUP` if that is the port that the user has `chosen`.
 */
export async function withUnreservedPorts(
  self: ClusterMember,
  members: readonly ClusterMember[],
  chosen: number | undefined,
): Promise<ClusterMember> {
  for (const field of ['port', 'routePort'] as const) {
    const owner = members.find(
      ({ address, port, routePort }) => address === self.address && [port, routePort].includes(self[field]),
    );
    if (!owner) continue;
    if (self[field] === chosen)
      throw new TroupeError(
        'SETUP',
        `cannot listen on ${hostPort(self.address, chosen)}: it is in use by member "${owner.name}"`,
      );
    return withUnreservedPorts({ ...self, [field]: await freePort(self.address) }, members, chosen);
  }
  return self;
}

/** With `replace`, servers that have the previous password can no longer open a route. */
export async function createRouteKey(nats: string, { replace = false } = {}): Promise<void> {
  if (replace || !existsSync(routeKeyPath(nats)))
    await writeDurably(routeKeyPath(nats), newCredentials().pass);
}

/** Existing members need no new configuration for a joining one, which opens the routes to them. */
export function memberServerOptions(
  nats: string,
  cluster: string,
  membership: Membership | undefined,
): Partial<NatsServerOptions> {
  if (!membership) return {};
  const { members, removed } = membership.list;
  // A running client accepts a server only under one of the addresses that it started with.
  const aliases = [...members, ...removed].map(({ address }) => address);
  if (!membership.replicated) return { aliases };
  const { server, address, port, routePort } = ownEntry(membership)!;
  const routes = members.map((member) => hostPort(member.address, member.routePort));
  const credentials = { user: 'route', pass: readFileSync(routeKeyPath(nats), 'utf8') };
  return {
    name: server,
    host: address,
    port,
    aliases,
    cluster: { name: `troupe-${cluster}`, port: routePort, routes, credentials },
  };
}
