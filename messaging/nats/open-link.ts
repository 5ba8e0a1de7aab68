// Opens a Link: dials the servers, or wraps the caller's own connection.
import type { ConnectionOptions, NatsConnection } from '@nats-io/transport-node';
import { TroupeError } from '../../schemas/errors.ts';
import { connect } from './dial.ts';
import { Link, type Outage } from './link.ts';
import { addressesOf, authenticate, type NatsOptions } from './options.ts';
import { reconnectPolicy } from './reconnect.ts';
import { CREDENTIAL_NAMES, checkNatsSettings } from './settings.ts';
import { connectFailure } from './wire.ts';

/** A server that does not answer two of these in a row is taken for dead. */
const PING_INTERVAL_MS = 5_000;
const CONNECT_TIMEOUT_MS = 5_000;
/** Where there is another server to try, one that does not greet us is not waited for. */
const CONNECT_ONE_OF_MS = 2_000;

export async function openLink(options: NatsOptions): Promise<Link> {
  checkNatsSettings(options);
  if (options.connection) return borrow(options.connection, options);
  const servers = addressesOf(options);
  const outage: Outage = { since: undefined };
  const secure = authenticate(options);
  try {
    const connection = await connectOnce({
      servers,
      name: options.name,
      ...secure,
      timeout: options.connectTimeoutMs ?? (servers.length > 1 ? CONNECT_ONE_OF_MS : CONNECT_TIMEOUT_MS),
      ...reconnectPolicy(options, outage),
      pingInterval: PING_INTERVAL_MS,
      maxPingOut: 2,
      maxReconnectAttempts: -1,
      // Credentials may be put right on the server while we wait.
      ignoreAuthErrorAbort: true,
      noAsyncTraces: true,
    });
    return new Link(connection, { ...options, inboxPrefix: secure.inboxPrefix }, outage, servers.length);
  } catch (error) {
    throw connectFailure(error, servers);
  }
}

/**
 * Servers that refuse a client tell it of each other all the same, and until it is connected the client would go round
 * between them without end. When those that were given are used up, the last attempt is to hear why.
 */
async function connectOnce(options: ConnectionOptions): Promise<NatsConnection> {
  const { reconnectToServer } = options;
  let isOpen = false;
  let isRefused = false;
  const choose: typeof reconnectToServer = (pool, info) => {
    isRefused = !isOpen && pool.every(({ gossiped }) => gossiped);
    if (isRefused) throw new Error('none of the configured servers accepted the connection');
    return reconnectToServer!(pool, info);
  };
  try {
    const connection = await connect({ ...options, reconnectToServer: choose });
    isOpen = true;
    return connection;
  } catch (error) {
    if (!isRefused) throw error;
    return await connect({ ...options, ignoreClusterUpdates: true });
  }
}

function borrow(connection: NatsConnection, options: NatsOptions): Link {
  const extra =
    options.servers.length > 0 ? 'servers or a context' : CREDENTIAL_NAMES.find((name) => options[name]);
  if (extra) throw new TroupeError('SETUP', `connection cannot be combined with ${extra}`);
  if (typeof connection.isClosed !== 'function')
    throw new TroupeError('SETUP', 'connection must be a NatsConnection');
  if (connection.isClosed()) throw new TroupeError('UNAVAILABLE', 'the NATS connection is closed');
  const own = (connection as { options?: ConnectionOptions }).options;
  if (own?.noEcho)
    throw new TroupeError(
      'SETUP',
      'connection must not use noEcho: hosts and clients that share it exchange messages',
    );
  const inboxPrefix = options.inboxPrefix ?? own?.inboxPrefix;
  checkNatsSettings({ inboxPrefix });
  return new Link(connection, { ...options, inboxPrefix }, { since: undefined }, 1);
}
