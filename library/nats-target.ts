// Declares and resolves the NATS options of `serve`, `connect`, `hostKinds` and `startCluster`.
import { loadNatsContext, type NatsContext } from '../daemon/nats-context.ts';
import type { NatsOptions } from '../messaging/nats/index.ts';
import { mergeSettings, type NatsSettings, readCaFile } from '../messaging/nats/settings.ts';
import { TroupeError } from '../schemas/errors.ts';
import { fields, must, ofType, refuse, target, withMethods } from '../schemas/options.ts';

/** How to reach NATS: by `servers`, by `context` or over an existing `connection`. */
export interface NatsTarget extends NatsSettings {
  /**
   * Troupe connects to these `nats://host:port` URLs, which may contain `token@` or `user:password@`. Default: the
   * servers of the context.
   */
  readonly servers?: string | readonly string[];
  /** Troupe reads its settings from this context of the `nats` command. Other options override them. Default: none. */
  readonly context?: string;
  /** Troupe uses this connection from `@nats-io/transport-node` 3, and leaves it open. By default, it opens its own. */
  readonly connection?: NatsOptions['connection'];
  /** Troupe reads the servers' CA certificate from this file, in place of `ca`. Default: none. */
  readonly caFile?: string;
}

const string = ofType('string');

export function areUrls(urls: unknown): boolean {
  const all = [urls].flat();
  return all.length > 0 && all.every((url) => typeof url === 'string' && url.trim() !== '');
}

export const NATS_TARGET = fields<NatsTarget>({
  servers: target(must('a URL or an array of URLs', areUrls)),
  context: target(string),
  connection: target(withMethods('publish', 'subscribe')),
  caFile: string,
  user: string,
  token: string,
  creds: string,
  nkey: string,
  pass: string,
  ca: string,
  certFile: string,
  keyFile: string,
  tlsFirst: ofType('boolean'),
  jsDomain: target(string),
  jsApiPrefix: target(string),
  inboxPrefix: string,
});

/** Refuses the default store in production, where nobody expects state to end with the process. */
export function checkDefaultStore(): void {
  if (process.env.NODE_ENV !== 'production') return;
  const reason = 'is required under NODE_ENV=production, unless directory is set';
  refuse('options.nats', `${reason}; to keep all state in memory, pass nats: "memory"`);
}

type ResolvedTarget = NatsSettings &
  Pick<NatsOptions, 'servers' | 'connection'> & { readonly cluster?: string };

/** `defaults` apply if the target names no context. Errors: `SETUP`. */
export async function resolveTarget(given: NatsTarget, defaults?: NatsContext): Promise<ResolvedTarget> {
  const { context, caFile, ...options } = given;
  if (given.ca !== undefined && caFile !== undefined)
    throw new TroupeError('SETUP', 'ca and caFile cannot be used together');
  const base = context === undefined ? defaults : await loadNatsContext(context, process.env);
  const servers = given.servers ?? base?.server.split(',');
  if (servers === undefined && !given.connection)
    throw new TroupeError('SETUP', 'the NATS options need servers, context or connection');
  const settings = mergeSettings(base ?? {}, { ...given, ca: given.ca ?? readCaFile(caFile) });
  return { ...options, ...settings, servers: servers ?? [], cluster: base?.cluster };
}
