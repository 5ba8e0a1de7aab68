// Opens a Link: dials the servers, or wraps the caller's own connection.
import type { ConnectionOptions, NatsConnection } from '@nats-io/transport-node';
import { TroupeError } from '../../schemas/errors.ts';
import { retry } from '../retry.ts';
import { connect } from './dial.ts';
import { Link, type Outage } from './link.ts';
import { addressesOf, authOptions, type NatsOptions } from './options.ts';
import { reconnectPolicy } from './reconnect.ts';
import { hostPortOf } from './return-monitor.ts';
import { CREDENTIAL_NAMES, checkNatsSettings } from './settings.ts';
import { webSocketOptions } from './websocket.ts';
import { connectFailure, isSlowHandshake } from './wire.ts';

/** A server that misses two pings in a row is considered dead. */
const PING_INTERVAL_MS = 5_000;
const CONNECT_TIMEOUT_MS = 5_000;
/** A shorter connect timeout for when there is another server to try. */
const FAILOVER_CONNECT_TIMEOUT_MS = 2_000;
/** After half this time without a connection, half of the attempts get this time, since the servers may be slow. */
const SLOW_CONNECT_TIMEOUT_MS = 10_000;
/** It needs no delay, because each failed attempt has lasted for the server's authentication timeout. */
const HANDSHAKE_RETRY = { maxAttempts: 3, retryIf: isSlowHandshake };

/** `waitsLonger` gives slow servers more time for the first connection. Reconnects keep the usual timeout. */
export async function openLink(options: NatsOptions, waitsLonger = false): Promise<Link> {
  checkNatsSettings(options);
  if (options.connection) return borrow(options.connection, options);
  const servers = addressesOf(options);
  const nextServer = options.preferredServer && hostPortOf(options.preferredServer);
  const outage: Outage = { since: undefined, nextServer };
  const auth = authOptions(options);
  const transport = webSocketOptions(servers, auth);
  const usualMs =
    options.connectTimeoutMs ?? (servers.length > 1 ? FAILOVER_CONNECT_TIMEOUT_MS : CONNECT_TIMEOUT_MS);
  try {
    const connection = await retry(HANDSHAKE_RETRY, undefined, () =>
      connectOnce({
        servers,
        name: options.name,
        ...auth,
        ...transport,
        timeout: waitsLonger ? SLOW_CONNECT_TIMEOUT_MS : usualMs,
        ...reconnectPolicy(options, outage),
        pingInterval: PING_INTERVAL_MS,
        maxPingOut: 2,
        maxReconnectAttempts: -1,
        // Keep retrying, because the credentials may be fixed on the server in the meantime.
        ignoreAuthErrorAbort: true,
        noAsyncTraces: true,
      }),
    );
    extendConnectTimeout(connection, options, outage, usualMs);
    return new Link(connection, { ...options, inboxPrefix: auth.inboxPrefix }, outage, servers.length);
  } catch (error) {
    throw connectFailure(error, servers, {
      waitsForInfo: auth.tls?.handshakeFirst !== true && !transport.ignoreClusterUpdates,
      isAnonymous: !(auth.authenticator || auth.token || auth.user || auth.tls?.cert || auth.tls?.certFile),
    });
  }
}

/** The client reads its option `timeout` once for each attempt to reconnect. */
function extendConnectTimeout(
  connection: NatsConnection,
  { clock }: NatsOptions,
  outage: Outage,
  usualMs: number,
): void {
  const { options } = connection as unknown as { options: ConnectionOptions };
  let attempts = 0;
  const get = () => {
    const outageMs = clock.monotonic() - (outage.since ?? clock.monotonic());
    // Pairs of attempts, so that each server gets a long one also in a pool of two.
    const isLong = outageMs >= SLOW_CONNECT_TIMEOUT_MS / 2 && attempts++ % 4 < 2;
    return isLong ? Math.max(usualMs, SLOW_CONNECT_TIMEOUT_MS) : usualMs;
  };
  Object.defineProperty(options, 'timeout', { get });
}

/**
 * A server that rejects a client still advertises its peers, so the client would cycle through them forever on its
 * first connect. Once the configured servers are exhausted, one last attempt retrieves the reason for the rejection.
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
