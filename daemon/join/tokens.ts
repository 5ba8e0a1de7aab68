// Has tokens made, lists and revokes them, from any machine of an administrator. The token's secret is made here,
// handed out once and kept nowhere; a host that has the keys of the cluster signs for it.
import { createHash } from 'node:crypto';
import { type Token, type TokenSpec, tokenKey, tokenOf } from '../../actors/cluster/joining/token.ts';
import type { SignedToken } from '../../actors/cluster/joining/trust-desk.ts';
import { deleteKept, listKept } from '../../actors/kernel/store/kept.ts';
import { credsText, newUser } from '../../messaging/nats/trust.ts';
import type { Bucket, Bus, Clock } from '../../messaging/ports.ts';
import { TroupeError } from '../../schemas/errors.ts';
import type { Context } from '../context.ts';
import { askSigner } from './signer.ts';
import { tokenText } from './token-text.ts';

const ID_LENGTH = 16;

export interface MadeToken {
  readonly id: string;
  readonly text: string;
}

export interface TokenMaker {
  readonly bus: Bus;
  readonly clock: Clock;
  readonly context: Context;
}

/** Errors: `UNAVAILABLE` when no host answers that has the keys. */
export async function createToken(maker: TokenMaker, spec: TokenSpec): Promise<MadeToken> {
  const { publicKey, seed } = newUser();
  const id = createHash('sha256').update(publicKey).digest('hex').slice(0, ID_LENGTH);
  const { cluster, server, ca } = maker.context;
  const { jwt, servers } = (await askSigner(maker, 'token', { id, publicKey, spec })) as SignedToken;
  const all = [...new Set([...servers, ...server.split(',')])];
  return { id, text: tokenText({ cluster, servers: all, ca, id, creds: credsText(jwt, seed) }) };
}

/** All there are, those that expired too, the oldest first. */
export async function listTokens(bucket: Bucket): Promise<Token[]> {
  const tokens = (await listKept(bucket, 'tokens')).map(tokenOf);
  return tokens.sort((left, right) => left.createdAt.localeCompare(right.createdAt));
}

/** Nobody joins by it any more; who has joined stays. Errors: `NOT_FOUND`. */
export async function deleteToken(bucket: Bucket, id: string): Promise<void> {
  const missing = `tokens "${id}" not found`;
  if (!/^[0-9a-f]{1,64}$/.test(id)) throw new TroupeError('NOT_FOUND', missing);
  await deleteKept(bucket, tokenKey(id), missing);
}
