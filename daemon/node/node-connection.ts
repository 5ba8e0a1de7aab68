// Chooses how a node's agent connects: with the connection options of `troupe node`, or with its context file. A node
// that joined with a token and connects elsewhere, such as to a leaf node, has both, and keeps renewing its credential.
import { hasIdentity, parseServerUrl, readSettingFile } from '../../messaging/nats/settings.ts';
import { readCreds } from '../../messaging/nats/trust.ts';
import { inboxPrefixOf } from '../../messaging/permissions.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { ConnectOptions } from '../connect.ts';
import { type Context, loadContext } from '../context.ts';
import type { StateDirectory } from '../state/state-directory.ts';

export interface NodeConnection extends Pick<ConnectOptions, 'contextFile' | 'chosen' | 'followsCa'> {
  readonly cluster: string;
  /** The content of the context file, if it exists. */
  readonly saved: Context | undefined;
}

export interface NodeConnectionOptions {
  readonly name: string;
  readonly paths: StateDirectory;
  /** Default: the one in the state directory. */
  readonly contextFile?: string;
  /** The connection options. Default: those that `troupe node join` saved, if any. */
  readonly given?: Context;
}

/** Errors: `SETUP` if nothing names a server. */
export async function nodeConnection(options: NodeConnectionOptions): Promise<NodeConnection> {
  const { name, paths, contextFile = paths.context } = options;
  const saved = await loadContext(contextFile);
  const given = options.given ?? (await loadContext(paths.connection));
  if (!given) {
    if (saved) return { contextFile, saved, cluster: saved.cluster };
    throw new TroupeError('SETUP', `there is no context file ${contextFile}: pass --server or a join token`);
  }
  const cluster = saved?.cluster ?? given.cluster;
  const urls = given.server.split(',');
  const hasLogin = [given, ...urls.map((url) => parseServerUrl(url).login)].some(hasIdentity);
  const creds = hasLogin ? given.creds : saved?.creds;
  // A CA makes TLS mandatory, and a leaf node on the same computer needs none.
  const followsCa = given.ca === undefined && urls.every((url) => url.startsWith('tls://'));
  const ca = followsCa ? saved?.ca : given.ca;
  const inboxPrefix = given.inboxPrefix ?? allowedInbox(creds) ?? inboxPrefixOf({ role: 'node', name });
  return { contextFile, saved, cluster, followsCa, chosen: { ...given, cluster, creds, ca, inboxPrefix } };
}

function allowedInbox(creds: string | undefined): string | undefined {
  return creds && readCreds(readSettingFile(creds, 'NATS credentials'), creds).inboxPrefix;
}
