// Joins this machine to a cluster with a token. It generates a key that never leaves the machine, requests a credential
// for that key, and saves the credential and the context in private files for the host or agent. A machine that joined
// before, or was interrupted while joining, reuses its key, which proves that it owns its name.
import { existsSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import type { Joined } from '../../actors/cluster/joining/desk.ts';
import { askOne } from '../../actors/cluster/joining/reception.ts';
import type { JoinRole } from '../../actors/cluster/joining/token.ts';
import { connectNats, type NatsWorld } from '../../messaging/nats/index.ts';
import { newSealKey, newUser, readCreds, type UserKeys, userOf } from '../../messaging/nats/trust.ts';
import type { Clock } from '../../messaging/ports.ts';
import { subjectsOf } from '../../messaging/subjects.ts';
import { silentTrace, systemRandom } from '../../messaging/system/index.ts';
import { hasCode, TroupeError } from '../../schemas/errors.ts';
import { saveContext } from '../context.ts';
import { keepKeys, writePrivate } from '../nats-server/index.ts';
import type { Place } from '../place.ts';
import { keepSigned } from './signed.ts';
import type { JoinToken } from './token-text.ts';

const CONNECT_MS = 5_000;
const ANSWER_MS = 4_000;
const ATTEMPTS = 6;
const PAUSE_MS = 500;

export interface JoinOptions {
  readonly token: JoinToken;
  readonly role: JoinRole;
  readonly name: string;
  readonly place: Place;
  /** Where to write the context file. Default: in the state directory. */
  readonly contextFile?: string;
  readonly clock: Clock;
  readonly signal: AbortSignal;
}

/** Errors: `UNAUTHORIZED` for an invalid token, `ALREADY_EXISTS`, `UNAVAILABLE`. */
export async function joinCluster(options: JoinOptions): Promise<void> {
  const { token, role, place, contextFile = place.context } = options;
  const creds = credsOf(place, role);
  const { publicKey, seed } = keptKey(place, role);
  const seal = newSealKey();
  const joined = await credentialFor(options, publicKey, seal.publicKey);
  const { servers = token.servers, keys } = joined;
  if (keys) await keepKeys(place.nats, seal.open(keys.text, keys.by));
  keepSigned(creds, joined, seed);
  rmSync(keyFile(place, role), { force: true });
  const { cluster, ca } = token;
  await saveContext(contextFile, { cluster, server: servers.join(','), creds, ca });
}

/** Returns true if a saved credential exists and has not expired. It cannot detect a revocation. */
export function hasJoined(place: Place, role: JoinRole, now: number): boolean {
  const creds = credsOf(place, role);
  if (!existsSync(creds)) return false;
  const { expiresAt = Number.POSITIVE_INFINITY } = readCreds(readFileSync(creds, 'utf8'), creds);
  return expiresAt > now;
}

const credsOf = ({ directory }: Place, role: JoinRole) => join(directory, `${role}.creds`);
const keyFile = ({ directory }: Place, role: JoinRole) => join(directory, `${role}.nk`);

/** The key is saved before the request, so that a retry after a lost reply has the same identity. */
function keptKey(place: Place, role: JoinRole): UserKeys {
  const creds = credsOf(place, role);
  if (existsSync(creds)) return readCreds(readFileSync(creds, 'utf8'), creds);
  const file = keyFile(place, role);
  if (existsSync(file)) return userOf(readFileSync(file, 'utf8'), file);
  const user = newUser();
  writePrivate(file, `${user.seed}\n`);
  return user;
}

async function credentialFor(options: JoinOptions, publicKey: string, sealTo: string): Promise<Joined> {
  const { token, role, name, place, clock, signal } = options;
  // The client reads credentials from files only.
  const borrowed = join(place.directory, `${role}-token.creds`);
  writePrivate(borrowed, token.creds);
  let nats: NatsWorld | undefined;
  try {
    nats = await connected(options, borrowed);
    const subject = subjectsOf(token.cluster).join(token.id);
    const asked = { role, name, publicKey, ...(role === 'host' && { sealTo }) };
    for (let attempt = 1; ; attempt += 1) {
      try {
        return (await askOne(nats.bus, subject, asked, ANSWER_MS)) as Joined;
      } catch (error) {
        const isPassing = hasCode(error, 'UNAVAILABLE', 'TIMEOUT', 'CONFLICT') && !signal.aborted;
        if (!isPassing || attempt >= ATTEMPTS) throw error;
      }
      await clock.sleep(PAUSE_MS * attempt, signal);
    }
  } finally {
    rmSync(borrowed, { force: true });
    await nats?.close();
  }
}

async function connected({ token, clock }: JoinOptions, creds: string): Promise<NatsWorld> {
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
