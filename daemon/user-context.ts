// Reads the NATS connection that `troupe kubeconfig create` stores in a kubeconfig, as an extension of its user. The
// NATS key is derived from the bearer token, so the file has one secret, which `kubectl config view` hides.

import { ISSUED_TOKEN_PREFIX, NATS_EXTENSION } from '../messaging/access.ts';
import { credsText, readCreds } from '../messaging/nats/trust.ts';
import { derivedSeed } from '../messaging/nats/user-key.ts';
import { orElse, TroupeError } from '../schemas/errors.ts';
import { isPlainObject } from '../schemas/json.ts';
import { parseDocuments } from '../schemas/manifest.ts';
import { timestamp } from '../schemas/time.ts';

interface Servers {
  readonly cluster: string;
  readonly server: string;
  readonly ca?: string;
  readonly tlsFirst?: boolean;
}

export interface NatsExtension extends Servers {
  readonly jwt: string;
}

export interface UserContext extends Servers {
  readonly namespace?: string;
  readonly inboxPrefix?: string;
  readonly signedUser: { readonly jwt: string; readonly seed: string };
  readonly kubeconfig: { readonly where: string; readonly validUntil?: string };
}

export interface KubeconfigFile {
  readonly path: string;
  readonly text: string;
}

type Fields = Readonly<Record<string, unknown>>;

export const natsSeedOf = (token: string): string => derivedSeed('U', token, 'kubeconfig');

export interface CurrentContext {
  /** Describes it, for messages. */
  readonly where: string;
  readonly context: Fields;
  readonly cluster?: Fields;
  readonly user: Fields;
}

/**
 * The current context of the files, which are merged as in kubectl: the first to set a name wins. Undefined if it or
 * its user is missing. Errors: `SETUP`, which never quotes a file.
 */
export function currentContext(files: readonly KubeconfigFile[]): CurrentContext | undefined {
  const configs = files.map(parse);
  const name = configs.map((one) => one['current-context']).find(Boolean);
  const context = entry(configs, 'context', name);
  const user = context?.user ? entry(configs, 'user', context.user) : {};
  if (!context || !user) return undefined;
  const where = `the context ${JSON.stringify(name)} in ${files.map(({ path }) => path).join(', ')}`;
  return { where, context, cluster: entry(configs, 'cluster', context.cluster), user };
}

export const isAdministratorContext = ({ context }: CurrentContext): boolean =>
  /^troupe-.+-admin$/.test(String(context.user));

export const hasIssuedToken = ({ user }: CurrentContext): boolean =>
  String(user.token).startsWith(ISSUED_TOKEN_PREFIX);

/** Whether both trust one certificate authority. During a rotation, a file has two. */
export function isSameCluster(...pair: [CurrentContext, CurrentContext]): boolean {
  const [first, second] = pair.map(({ cluster }): string[] => {
    const text = Buffer.from(String(cluster?.['certificate-authority-data']), 'base64').toString();
    return text.match(/-BEGIN CERTIFICATE-+[^-]+/g) ?? [];
  });
  return first!.some((one) => second!.includes(one));
}

/** Undefined if the user has no NATS credential. Errors: `SETUP`, which never quotes a file. */
export function userContext({ where, context, user }: CurrentContext): UserContext | undefined {
  const extension = entry([user], 'extension', NATS_EXTENSION);
  if (!extension) return undefined;
  const { cluster, server, ca, tlsFirst, jwt } = extension;
  const { namespace } = context;
  const signed = orElse(undefined, () =>
    readCreds(credsText(jwt as string, natsSeedOf(user.token as string)), where),
  );
  const isText = (value: unknown) => typeof value === 'string';
  if (!signed || ![cluster, server, ca ?? '', namespace ?? ''].every(isText))
    throw new TroupeError('SETUP', `${where} is damaged, or has another user's token: copy the file again`);
  return {
    ...({ cluster, server, ca: ca ?? undefined, namespace: namespace || undefined } as Servers),
    tlsFirst: tlsFirst === true || undefined,
    inboxPrefix: signed.inboxPrefix,
    signedUser: { jwt: signed.jwt, seed: signed.seed },
    kubeconfig: { where, validUntil: signed.expiresAt ? timestamp(signed.expiresAt) : undefined },
  };
}

function parse({ path, text }: KubeconfigFile): Fields {
  try {
    const value = parseDocuments(text, path)[0]?.value;
    return isPlainObject(value) ? value : {};
  } catch (error) {
    // The parser's reason may quote the token.
    const line = (error as TroupeError).details?.line;
    throw new TroupeError(
      'SETUP',
      `the kubeconfig ${path} is not valid YAML${line ? ` at line ${line}` : ''}`,
    );
  }
}

/** Looks a name up in lists of the form `users: [{ name, user }]`. */
function entry(parents: readonly Fields[], field: string, name: unknown): Fields | undefined {
  const found = parents
    .flatMap((parent) => parent[`${field}s`])
    .filter(isPlainObject)
    .find((one) => name !== undefined && one.name === name)?.[field];
  return isPlainObject(found) ? found : undefined;
}
