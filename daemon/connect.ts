// Connects a process to the cluster with its context file. Retries while the server is unavailable, because supervisors
// start and restart processes in any order.

import { networkInterfaces } from 'node:os';
import { dirname } from 'node:path';
import { connectNats, type NatsWorld } from '../messaging/nats/index.ts';
import type { Login } from '../messaging/nats/options.ts';
import { hostPortOf } from '../messaging/nats/return-monitor.ts';
import { parseServerUrl, pickSettings } from '../messaging/nats/settings.ts';
import type { Clock, Trace, World } from '../messaging/ports.ts';
import { exponential, onCodes, retry } from '../messaging/retry.ts';
import { systemRandom } from '../messaging/system/index.ts';
import { awaitedSystemLogin } from '../migrations/state-directory/system-credential.ts';
import { orElse, TroupeError } from '../schemas/errors.ts';
import { type Context, loadContext, savedCa } from './context.ts';
import { isLoopback, systemCreds } from './nats-server/index.ts';

const RETRY_DELAY = exponential(50, 2_000);

export interface ConnectedWorld {
  readonly world: World;
  readonly nats: NatsWorld;
  readonly context: Context;
}

export interface ConnectOptions {
  readonly contextFile: string;
  /** Used in place of the file's content. */
  readonly chosen?: Context;
  /** With `chosen`: its CA is that of the file, which a rotation replaces. */
  readonly followsCa?: boolean;
  /** The connection name, shown in the server's monitoring. */
  readonly name: string;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly signal: AbortSignal;
  /** The configured setting of a private nats-server, used if the server does not report it. */
  readonly syncAlways?: boolean;
  /**
   * Also connects as a system account user, to query the servers' settings. The credentials are taken from
   * `natsDirectory`, from the directory of the process's own credentials, or from the context.
   */
  readonly useSystemAccount?: boolean;
  /** The directory of a private nats-server. */
  readonly natsDirectory?: string;
  /** Prefers the first of the context's servers that runs on this computer. */
  readonly prefersLocalServer?: boolean;
  /** The timeout for retrying. Default: retry until `signal` is aborted. */
  readonly withinMs?: number;
}

/** Errors: `SETUP` without a context file, `UNAUTHORIZED`; `UNAVAILABLE` on timeout or when `signal` is aborted. */
export async function connectWithContext(options: ConnectOptions): Promise<ConnectedWorld> {
  const {
    contextFile,
    name,
    clock,
    trace,
    signal,
    syncAlways,
    useSystemAccount = false,
    natsDirectory,
    withinMs,
  } = options;
  const random = systemRandom();
  const policy = { clock, delayMs: RETRY_DELAY, withinMs, retryIf: onCodes('UNAVAILABLE') };
  return retry(policy, signal, async () => {
    const context = options.chosen ?? (await loadContext(contextFile));
    if (!context) throw new TroupeError('SETUP', `there is no context file ${contextFile}`);
    const system = useSystemAccount ? systemUser(context, natsDirectory) : undefined;
    const servers = context.server.split(',');
    const nats = await connectNats({
      servers,
      preferredServer: options.prefersLocalServer ? localServer(servers) : undefined,
      name,
      ...pickSettings(context),
      currentCa: options.chosen && !options.followsCa ? undefined : () => savedCa(contextFile),
      clock,
      random,
      trace,
      syncAlways,
      system,
    });
    return { world: { clock, random, bus: nats.bus, store: nats.store, trace }, nats, context };
  });
}

/**
 * A process on the same computer as its server is lost together with it, and the other servers then drop its
 * subscriptions after 1.5 s. A server that survives keeps those of a silent client for 15 to 20 s.
 * A sandbox without netlink sockets cannot list its interfaces, so only loopback counts there.
 */
export function localServer(
  urls: readonly string[],
  interfaces = orElse({}, networkInterfaces),
): string | undefined {
  const own = Object.values(interfaces).flatMap((all = []) => all.map(({ address }) => address));
  return urls
    .map((url) => parseServerUrl(url).address)
    .find((url) => {
      const host = hostPortOf(url).replace(/^\[|\]?:\d+$/g, '');
      return isLoopback(host) || own.includes(host);
    });
}

export function systemUser({ creds, system }: Context, natsDirectory: string | undefined): Login | undefined {
  const directories = [natsDirectory, creds && dirname(creds)].filter((directory) => directory !== undefined);
  const localCreds = directories.map(systemCreds).find((path) => path !== undefined);
  if (localCreds !== undefined) return { creds: localCreds };
  return system ?? awaitedSystemLogin(creds);
}
