// What each server of a cluster is, by its own answer: its name, its version, and how it syncs to disk. A user of the
// servers' own account asks all of them at once; without one each that can be reached is connected to, and greets with
// its name and version. Nothing is made up for a server that does not tell.
import type { ConnectionOptions } from '@nats-io/transport-node';
import { hasCode } from '../../schemas/errors.ts';
import { encode } from '../envelope.ts';
import type { ServerFacts } from '../ports.ts';
import { connect } from './dial.ts';
import { askEach, placesOf } from './every-server.ts';
import { featuresOf } from './features.ts';
import type { Link } from './link.ts';
import { openLink } from './open-link.ts';
import { asSystem, authenticate, type NatsOptions } from './options.ts';

/** Answered by every server to a user of the system account; to others nobody answers. */
const ASK_SERVERS = '$SYS.REQ.SERVER.PING.JSZ';
/** A server that is asked or greeted and says nothing for so long is not told of. */
const ASK_MS = 1_000;
const NANOS_PER_MS = 1_000_000;

/** What the servers say to the user of their own account; `missing`: there is none, `away`: nobody can be asked. */
export type SystemUser = 'taken' | 'refused' | 'missing' | 'away';

export interface ServersTold {
  /** Sorted by name. */
  readonly servers: readonly ServerFacts[];
  readonly system: SystemUser;
}

export async function serversOf(link: Link, options: NatsOptions): Promise<ServersTold> {
  const { system, found } = await askedAll(options);
  const told = found.length > 0 ? found : await greeted(link, options);
  const byName = new Map(told.map((server) => [server.name, server]));
  const servers = [...byName.values()].sort((left, right) => (left.name < right.name ? -1 : 1));
  return { servers, system };
}

async function askedAll(options: NatsOptions): Promise<{ system: SystemUser; found: ServerFacts[] }> {
  if (options.system === undefined) return { system: 'missing', found: [] };
  let link: Link;
  try {
    link = await openLink({ ...asSystem(options), name: `${options.name} (servers)` });
  } catch (error) {
    if (hasCode(error, 'UNAUTHORIZED')) return { system: 'refused', found: [] };
    // Its credentials have not come yet.
    if (hasCode(error, 'SETUP')) return { system: 'missing', found: [] };
    if (hasCode(error, 'UNAVAILABLE')) return { system: 'away', found: [] };
    throw error;
  }
  try {
    const found = await answersOf(link);
    return { system: found.length > 0 ? 'taken' : 'refused', found };
  } finally {
    await link.close();
  }
}

/** Resolves when as many have answered as there are, or after {@link ASK_MS}. */
async function answersOf(link: Link): Promise<ServerFacts[]> {
  const found: ServerFacts[] = [];
  const question = { subject: ASK_SERVERS, body: encode({ config: true }), withinMs: ASK_MS };
  await askEach(link, question, (answer) => {
    const facts = factsIn(answer);
    if (facts) found.push(facts);
    return found.length >= ((answer as ServerAnswer).data?.meta_cluster?.cluster_size ?? 1);
  });
  return found;
}

interface ServerAnswer {
  readonly server?: { readonly name?: string; readonly ver?: string };
  readonly data?: {
    readonly config?: { readonly sync_always?: unknown; readonly sync_interval?: unknown };
    readonly meta_cluster?: { readonly cluster_size?: number };
  };
}

/** Reads one answer; undefined when it is none. Exported for its spec. */
export function factsIn(answer: unknown): ServerFacts | undefined {
  const { server, data } = (answer ?? {}) as ServerAnswer;
  if (typeof server?.name !== 'string' || typeof server.ver !== 'string') return undefined;
  const syncAlways = syncIn(server.ver, data?.config);
  const nanos = syncAlways === false ? data?.config?.sync_interval : undefined;
  const often = typeof nanos === 'number' ? { syncEveryMs: nanos / NANOS_PER_MS } : {};
  return { name: server.name, version: server.ver, syncAlways, ...often };
}

function syncIn(version: string, config: NonNullable<ServerAnswer['data']>['config']): boolean | undefined {
  // Older servers do not know the setting: they sync every two minutes.
  if (!featuresOf(version).syncAlways) return false;
  // Left out when false; the interval is there when the setting is known at all.
  if (config?.sync_always === true) return true;
  return config?.sync_interval === undefined ? undefined : false;
}

/** The servers that were given and those that they know of, each by its greeting. */
async function greeted(link: Link, options: NatsOptions): Promise<ServerFacts[]> {
  const { info } = link.connection;
  const places = link.isClustered && !options.connection ? placesOf(link, options) : [];
  const others = await Promise.all(places.map((place) => greeting(place, authenticate(options))));
  const own = { server: { name: info?.server_name, ver: info?.version } };
  return [factsIn(own), ...others].filter((facts) => facts !== undefined);
}

async function greeting(server: string, secure: ConnectionOptions): Promise<ServerFacts | undefined> {
  try {
    const options = { ...secure, servers: [server], timeout: ASK_MS, reconnect: false, noAsyncTraces: true };
    const connection = await connect(options);
    const { info } = connection;
    await connection.close();
    return factsIn({ server: { name: info?.server_name, ver: info?.version } });
  } catch {
    // Which servers should be there and are not, their streams tell.
    return undefined;
  }
}
