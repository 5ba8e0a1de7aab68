// Creates, lists and deletes join tokens, from any computer with administrator credentials. A token's secret is
// generated here, returned once and never stored. A host with the cluster's signing keys signs it.
import { createHash } from 'node:crypto';
import { type Token, type TokenSpec, tokenKey, tokenOf } from '../../actors/cluster/joining/token.ts';
import type { SignedToken } from '../../actors/cluster/joining/trust-handler.ts';
import { deletePlainRecord, listPlainRecords } from '../../actors/runtime/index.ts';
import { credsText, newUser } from '../../messaging/nats/trust.ts';
import type { Bucket, Bus, Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Context } from '../context.ts';
import { requestSigner } from './signer.ts';
import { encodeJoinToken } from './token-text.ts';

const ID_LENGTH = 16;

export interface CreatedToken {
  readonly id: string;
  readonly text: string;
}

export interface TokenConnection {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly context: Context;
}

/** Errors: `UNAVAILABLE` if no host with the signing keys replies. */
export async function createToken(connection: TokenConnection, spec: TokenSpec): Promise<CreatedToken> {
  const { publicKey, seed } = newUser();
  const id = createHash('sha256').update(publicKey).digest('hex').slice(0, ID_LENGTH);
  const { cluster, server, ca } = connection.context;
  const { jwt, servers } = (await requestSigner(connection, 'token', { id, publicKey, spec })) as SignedToken;
  const all = [...new Set([...servers, ...server.split(',')])];
  return { id, text: encodeJoinToken({ cluster, servers: all, ca, id, creds: credsText(jwt, seed) }) };
}

/** Lists all tokens, including expired ones, oldest first. */
export async function listTokens(bucket: Bucket): Promise<Token[]> {
  const tokens = (await listPlainRecords(bucket, 'tokens')).map(tokenOf);
  return tokens.sort((left, right) => left.createdAt.localeCompare(right.createdAt));
}

/** Prevents further joins with the token. Computers that already joined are unaffected. Errors: `NOT_FOUND`. */
export async function deleteToken(bucket: Bucket, id: string): Promise<void> {
  const missing = `tokens "${id}" not found`;
  if (!/^[0-9a-f]{1,64}$/.test(id)) throw new TroupeError('NOT_FOUND', missing);
  await deletePlainRecord(bucket, tokenKey(id), missing);
}
