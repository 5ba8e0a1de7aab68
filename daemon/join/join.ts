// Joins this computer to a cluster with a token. It generates a key that never leaves the computer, requests a
// credential for that key, and saves the credential and the context in private files for the host or agent. A computer
// that joined before, or was interrupted while joining, reuses its key, which proves that it owns its name.
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { requestFirstResponder } from '../../actors/cluster/joining/first-responder.ts';
import type { JoinReply, Sealed } from '../../actors/cluster/joining/join-handler.ts';
import type { JoinRole } from '../../actors/cluster/joining/token.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import {
  newSealKey,
  newUser,
  readCreds,
  type UserKeys,
  userKeysFromSeed,
} from '../../messaging/nats/trust.ts';
import type { Clock } from '../../messaging/ports.ts';
import { exponential, linear, onCodes, retry } from '../../messaging/retry.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { saveContext } from '../context.ts';
import { saveSigningKeys, writePrivate } from '../nats-server/index.ts';
import type { KeyFiles } from '../nats-server/key-files.ts';
import type { ClusterPlan, StateDirectory } from '../state/state-directory.ts';
import { saveIssuedCredentials, saveNodeCa } from './credential-files.ts';
import { adoptHostSettings, type InheritedSettings } from './inherited-settings.ts';
import { credsFile, keyFile } from './saved-credential.ts';
import type { JoinToken } from './token-text.ts';

/** A login over TLS takes four round trips. */
const CONNECT_MS = 15_000;
/** Short at first, because a host may have just crashed, and then long enough for a slow one. */
const requestTimeoutMs = exponential(4_000, 16_000);
const ATTEMPTS = 6;
const RETRY_DELAY_MS = 500;

export interface JoinOptions {
  readonly token: JoinToken;
  readonly role: JoinRole;
  readonly name: string;
  readonly paths: StateDirectory;
  /** Where to write the context file. Default: in the state directory. */
  readonly contextFile?: string;
  /** Gets the flags that a host inherits, before its credential is saved. After its error, the join can be repeated. */
  readonly inherit?: (flags: NonNullable<ClusterPlan['flags']>) => void;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/**
 * Joins and saves the credential. The request's `sealTo` is a public key for which the cluster encrypts its signing
 * keys, and `keys.by` in the reply is the sender's public key. Errors: `UNAUTHORIZED` for an invalid token,
 * `ALREADY_EXISTS`, `UNAVAILABLE`.
 */
export async function joinCluster(options: JoinOptions): Promise<void> {
  const { token, role, paths, contextFile = paths.context } = options;
  const creds = credsFile(paths, role);
  const { publicKey, seed } = loadOrCreateKey(paths, role);
  const seal = newSealKey();
  const request = { publicKey, ...(role === 'host' && { sealTo: seal.publicKey }) };
  const joined = (await sendJoinRequest(options, request)) as JoinReply;
  const { servers = token.servers, keys } = joined;
  if (joined.settings)
    options.inherit?.(await adoptHostSettings(paths, options.name, joined.settings as InheritedSettings));
  if (keys) await saveSigningKeys(paths.nats, seal.open(keys.text, keys.by));
  saveIssuedCredentials(creds, joined, seed);
  rmSync(keyFile(paths, role), { force: true });
  const [cluster, ca] = [token.cluster, token.ca && (joined.ca ?? token.ca)];
  if (role === 'node') saveNodeCa(creds, ca);
  await saveContext(contextFile, { cluster, server: servers.join(','), creds, ca });
}

/** Requests the key files of a member. Errors: as for {@link joinCluster}. */
export async function requestMemberKeys(options: JoinOptions): Promise<KeyFiles> {
  const { publicKey } = loadOrCreateKey(options.paths, options.role);
  const seal = newSealKey();
  const { text, by } = (await sendJoinRequest(options, {
    publicKey,
    sealTo: seal.publicKey,
    member: true,
  })) as Sealed;
  return JSON.parse(seal.open(text, by)) as KeyFiles;
}

/** The key is saved before the request, so that a retry after a lost reply has the same identity. */
function loadOrCreateKey(paths: StateDirectory, role: JoinRole): UserKeys {
  const creds = credsFile(paths, role);
  if (existsSync(creds)) return readCreds(readFileSync(creds, 'utf8'), creds);
  const file = keyFile(paths, role);
  if (existsSync(file)) return userKeysFromSeed(readFileSync(file, 'utf8'), file);
  const user = newUser();
  writePrivate(file, `${user.seed}\n`);
  return user;
}

async function sendJoinRequest(options: JoinOptions, body: object): Promise<unknown> {
  const { token, role, name, paths, clock, signal } = options;
  // The client reads credentials from files only.
  const tokenCreds = join(paths.directory, `${role}-token.creds`);
  writePrivate(tokenCreds, token.creds);
  let nats: NatsWorld | undefined;
  try {
    nats = await connectWithToken(options, tokenCreds);
    const subject = subjectsOf(token.cluster).join(token.id);
    const request = { role, name, ...body };
    const { bus } = nats;
    const retryIf = onCodes('UNAVAILABLE', 'TIMEOUT', 'TOO_MANY_REQUESTS', 'CONFLICT');
    const policy = { clock, delayMs: linear(RETRY_DELAY_MS), maxAttempts: ATTEMPTS, retryIf };
    return await retry(policy, signal, (attempt) =>
      requestFirstResponder(bus, subject, request, requestTimeoutMs(attempt)),
    );
  } finally {
    rmSync(tokenCreds, { force: true });
    await nats?.close();
  }
}

async function connectWithToken({ token, clock }: JoinOptions, creds: string): Promise<NatsWorld> {
  const { servers, ca, creds: text } = token;
  const { expiresAt = Number.POSITIVE_INFINITY } = readCreds(text, 'the token');
  try {
    const options = { name: 'troupe join', clock, random: systemRandom(), trace: silentTrace };
    return await connectNats({ ...options, servers, ca, creds, connectTimeoutMs: CONNECT_MS });
  } catch (error) {
    // NATS rejects an expired credential without giving the reason.
    if (!hasCode(error, 'UNAUTHORIZED') || expiresAt > clock.now()) throw error;
    throw new TroupeError('UNAUTHORIZED', 'the token has expired: ask for a new one', { cause: error });
  }
}
