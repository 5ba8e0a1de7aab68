// Join token records and their validation. A token is a NATS user that may only send join requests, plus a record of
// its use limit and expiry. The record holds no secret: its key is part of the hash of the user's public key. Pure.

import type { ActorId } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { timestamp } from '../../../schemas/time.ts';
import { plainRecord, type RecordOf } from '../../runtime/index.ts';

export type JoinRole = 'node' | 'host';

export type TokenSpec = {
  /** A `member` receives the cluster's key files, and issues its own credentials. */
  readonly role: JoinRole | 'member';
  /** Epoch milliseconds. */
  readonly expiresAt: number;
  /** Number of computers that may join with the token. */
  readonly uses: number;
  /** Lifetime of the credentials issued for the token. Members renew them before they expire. */
  readonly credentialMs: number;
  /** Host tokens only: the host receives the cluster's keys and then handles join requests too. */
  readonly signs?: boolean;
};

export interface Token extends TokenSpec {
  readonly id: string;
  readonly createdAt: string;
  readonly used: number;
}

declare module '../../../schemas/kind-types.ts' {
  interface PlainKinds {
    tokens: KubeObject<TokenSpec, { readonly used?: number; readonly members?: readonly string[] }>;
  }
}

/** Key of a token's record. */
export const tokenKey = (id: string): ActorId<'tokens'> => ({ plural: 'tokens', namespace: '', name: id });

export function tokenRecord(id: string, spec: TokenSpec, now: number): RecordOf<'tokens'> {
  const metadata = { name: id, creationTimestamp: timestamp(now) };
  return plainRecord({
    apiVersion: 'troupe.dev/v1',
    kind: 'Token',
    metadata,
    spec: { ...spec },
    status: { used: 0 },
  });
}

export function tokenOf({ object }: RecordOf<'tokens'>): Token {
  const { metadata, spec, status } = object;
  const { used = 0 } = status ?? {};
  const createdAt = String(metadata.creationTimestamp ?? '');
  return { id: metadata.name, createdAt, used, ...spec! };
}

/** Returns the record with its use count incremented. */
export function withUseIncremented(record: RecordOf<'tokens'>): RecordOf<'tokens'> {
  const { used } = tokenOf(record);
  return { ...record, object: { ...record.object, status: { used: used + 1 } } };
}

/** Counts a use by the member with this public key, unless it has used the token before. Errors: `UNAUTHORIZED`. */
export function withMemberUse(
  record: RecordOf<'tokens'> | undefined,
  publicKey: string,
  now: number,
): RecordOf<'tokens'> {
  const { members = [] } = record?.object.status ?? {};
  checkToken(record && tokenOf(record), 'member', now, members.includes(publicKey));
  const all = [...new Set([...members, publicKey])];
  return { ...record!, object: { ...record!.object, status: { used: all.length, members: all } } };
}

/**
 * Throws UNAUTHORIZED, with the reason, unless the token permits a join in this role. `isRetry` marks a retry by a
 * computer whose use has already been counted.
 */
export function checkToken(token: Token | undefined, role: string, now: number, isRetry = false): Token {
  const refuse = (why: string) => new TroupeError('UNAUTHORIZED', `the token ${why}: ask for a new one`);
  if (!token) throw refuse('was revoked');
  if (token.expiresAt <= now) throw refuse(`expired at ${timestamp(token.expiresAt)}`);
  if (token.used >= token.uses && !isRetry)
    throw refuse(token.uses === 1 ? 'was used' : `was used ${token.uses} times`);
  if (token.role !== role) throw refuse(`is for a ${token.role} and not for a ${role}`);
  return token;
}
