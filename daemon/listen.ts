// Parses `--listen` and similar flags: the address at which other computers reach a server on this one. A wildcard is
// rejected, because the address is advertised to them and named in the server's certificate.
import { isIP } from 'node:net';
import type { ClusterPlan } from './state/state-directory.ts';
import { UsageError } from './usage-error.ts';

export const WEBSOCKET_PORT = 8443;
const HOST = /^[a-z0-9]([a-z0-9-]*[a-z0-9])?(\.[a-z0-9]([a-z0-9-]*[a-z0-9])?)*$/;

/** Parses `10.0.0.1`, `10.0.0.1:4222`, `[fd00::1]:4222` or `n1.example`. */
export function parseListenFlag(
  text: string,
  flag = 'listen',
  command = 'up',
): NonNullable<ClusterPlan['listen']> {
  const usageError = (reason: string) => new UsageError(`invalid --${flag} "${text}": ${reason}`, command);
  const parts = isIP(text) === 6 ? [text, text, undefined] : /^(\[[^\]]+\]|[^:]+)(?::(\d+))?$/.exec(text);
  if (!parts) throw usageError('use ADDRESS or ADDRESS:PORT');
  const address = parts[1]!.replace(/^\[|\]$/g, '');
  if (/^\d+$/.test(text)) throw usageError(`give this machine's address too, as in ADDRESS:${text}`);
  if (!isIP(address) && /(^|\.)\d+$/.test(address)) throw usageError(`${address} is not an IP address`);
  if (!isIP(address) && !HOST.test(address)) throw usageError('use ADDRESS or ADDRESS:PORT');
  if (address === '0.0.0.0' || address === '::')
    throw usageError('specify an address that other machines can reach');
  const port = parts[2] === undefined ? undefined : Number(parts[2]);
  if (port !== undefined && (port < 1 || port > 65_535))
    throw usageError('the port must be between 1 and 65535');
  return { address, port };
}

/** Parses `--websocket-listen`. */
export function parseWebsocketListen(text: string | undefined): ClusterPlan['websocketListen'] {
  if (text === undefined) return undefined;
  const { address, port = WEBSOCKET_PORT } = parseListenFlag(text, 'websocket-listen');
  return { address, port };
}

/** Parses `--leafnode-port`. Leaf nodes connect to the `listen` address, which the server's certificate names. */
export function parseLeafnodePort(
  text: string | undefined,
  listen: { readonly port?: number } | undefined,
): number | undefined {
  if (text === undefined) return undefined;
  const usageError = (reason: string) => new UsageError(`invalid --leafnode-port "${text}": ${reason}`, 'up');
  const port = /^\d+$/.test(text) ? Number(text) : 0;
  if (port < 1 || port > 65_535) throw usageError('the port must be between 1 and 65535');
  if (!listen) throw new UsageError('--leafnode-port requires --listen', 'up');
  if (port === listen.port) throw usageError('--listen uses this port');
  return port;
}
