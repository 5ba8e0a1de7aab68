// A token lets somebody join: a NATS user that may only ask for that, and a record of how often and until when. Here is
// the record, and whether it still stands for anything. Pure. The record holds no secret: it is found by a part of the
// hash of the user's public key.
import type { ActorId } from '../../../messaging/identity.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { timestamp } from '../../../schemas/time.ts';
import { keptRecord } from '../../kernel/store/kept.ts';
import type { ActorRecord } from '../../kernel/store/record.ts';

export type JoinRole = 'node' | 'host';

export interface TokenSpec {
  readonly role: JoinRole;
  /** Epoch milliseconds. */
  readonly expiresAt: number;
  /** How many machines may join by it. */
  readonly uses: number;
  /** How long the credentials that it leads to are good for, before they are renewed. */
  readonly credentialMs: number;
  /** Of a host: it gets the keys, and lets others join from then on. */
  readonly signs?: boolean;
}

export interface Token extends TokenSpec {
  readonly id: string;
  readonly createdAt: string;
  readonly used: number;
}

/** The records of one token, and of one that has joined. */
export const tokenKey = (id: string): ActorId => ({ plural: 'tokens', namespace: '', name: id });

export function tokenRecord(id: string, spec: TokenSpec, now: number): ActorRecord {
  const metadata = { name: id, creationTimestamp: timestamp(now) };
  return keptRecord({
    apiVersion: 'troupe.dev/v1',
    kind: 'Token',
    metadata,
    spec: { ...spec },
    status: { used: 0 },
  });
}

export function tokenOf({ object }: ActorRecord): Token {
  const { metadata, spec, status } = object;
  const { used = 0 } = (status ?? {}) as { used?: number };
  const createdAt = String(metadata.creationTimestamp ?? '');
  return { id: metadata.name, createdAt, used, ...(spec as unknown as TokenSpec) };
}

/** The record after one more has joined. */
export function usedOnce(record: ActorRecord): ActorRecord {
  const { used } = tokenOf(record);
  return { ...record, object: { ...record.object, status: { used: used + 1 } } };
}

/**
 * Throws UNAUTHORIZED, saying what is wrong with it, unless somebody may join by it as this; `again`: somebody who has
 * joined by it already, and whose use is counted.
 */
export function checkToken(token: Token | undefined, role: string, now: number, again = false): Token {
  const refuse = (why: string) => new TroupeError('UNAUTHORIZED', `the token ${why}: ask for a new one`);
  if (!token) throw refuse('was revoked');
  if (token.expiresAt <= now) throw refuse(`expired at ${timestamp(token.expiresAt)}`);
  if (token.used >= token.uses && !again)
    throw refuse(token.uses === 1 ? 'was used' : `was used ${token.uses} times`);
  if (token.role !== role) throw refuse(`is for a ${token.role} and not for a ${role}`);
  return token;
}
