// Member records. Each binds the name of a joined computer to the public key that its credentials are signed for, which
// reserves the name for that computer. Pure.

import type { ActorId } from '../../../messaging/identity.ts';
import { isConditionTrue } from '../../../schemas/conditions.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import type { Node } from '../../../schemas/node.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { timestamp } from '../../../schemas/time.ts';
import { plainRecord, type RecordOf } from '../../runtime/index.ts';
import type { JoinRole, TokenSpec } from './token.ts';

export type MemberSpec = {
  readonly role: JoinRole;
  readonly name: string;
  readonly publicKey: string;
  /** ID of the token that the member joined with. */
  readonly token?: string;
  /** Expiry of the newest credential, in epoch milliseconds. */
  readonly expiresAt: number;
  /** Lifetime of each credential. */
  readonly credentialMs: number;
  /** True when the member holds the cluster's keys. */
  readonly signs?: boolean;
};

declare module '../../../schemas/kind-types.ts' {
  interface PlainKinds {
    members: KubeObject<MemberSpec>;
  }
}

export const memberKey = (role: string, name: string): ActorId<'members'> => ({
  plural: 'members',
  namespace: '',
  name: `${role}-${name}`,
});

export function memberRecord(spec: MemberSpec, now: number): RecordOf<'members'> {
  const metadata = { name: `${spec.role}-${spec.name}`, creationTimestamp: timestamp(now) };
  return plainRecord({ apiVersion: 'troupe.dev/v1', kind: 'Member', metadata, spec: { ...spec } });
}

export function memberOf({ object }: RecordOf<'members'>): MemberSpec {
  return object.spec!;
}

/** Body of a join request. */
export interface JoinRequest {
  readonly role: JoinRole;
  readonly name: string;
  readonly publicKey: string;
  /** Public curve key for which secrets in the reply are encrypted. */
  readonly sealTo?: string;
}

const NAME = /^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$/;
const PUBLIC_KEY = /^U[A-Z2-7]{55}$/;
const CURVE_KEY = /^X[A-Z2-7]{55}$/;
const TOKEN_ID = /^[0-9a-f]{16}$/;

/** Errors: `BAD_REQUEST`, `INVALID`. */
export function readJoinRequest(value: unknown): JoinRequest {
  const { role, name, publicKey, sealTo } = (value ?? {}) as Partial<Record<keyof JoinRequest, unknown>>;
  if (role !== 'node' && role !== 'host')
    throw new TroupeError('BAD_REQUEST', 'role: must be "node" or "host"');
  if (typeof name !== 'string' || name.length > 253 || !NAME.test(name)) {
    const why =
      "a lowercase RFC 1123 subdomain must consist of lower case alphanumeric characters, '-' or '.'";
    throw new TroupeError('INVALID', `metadata.name: Invalid value: ${JSON.stringify(name)}: ${why}`);
  }
  if (sealTo !== undefined && (typeof sealTo !== 'string' || !CURVE_KEY.test(sealTo))) {
    throw new TroupeError('BAD_REQUEST', 'sealTo: must be a public curve key');
  }
  return { role, name, publicKey: publicKeyOf(publicKey), sealTo };
}

function publicKeyOf(value: unknown): string {
  if (typeof value === 'string' && PUBLIC_KEY.test(value)) return value;
  throw new TroupeError('BAD_REQUEST', 'publicKey: must be the public key of a NATS user');
}

/** Body of a request for a join token: its ID and public key, which the client generates, and its spec. */
export interface TokenRequest {
  readonly id: string;
  readonly publicKey: string;
  readonly spec: TokenSpec;
}

/** Errors: `BAD_REQUEST`. */
export function readTokenRequest(value: unknown): TokenRequest {
  const { id, publicKey, spec } = (value ?? {}) as { id?: unknown; publicKey?: unknown; spec?: TokenSpec };
  if (typeof id !== 'string' || !TOKEN_ID.test(id)) {
    throw new TroupeError('BAD_REQUEST', 'id: must be 16 hexadecimal digits');
  }
  const { role, expiresAt, uses, credentialMs, signs = false } = spec ?? ({} as TokenSpec);
  if (role !== 'node' && role !== 'host' && role !== 'member') {
    throw new TroupeError('BAD_REQUEST', 'spec.role: must be "node", "host" or "member"');
  }
  const isCount = (count: unknown) => Number.isInteger(count) && (count as number) > 0;
  for (const [field, count] of Object.entries({ expiresAt, uses, credentialMs })) {
    if (!isCount(count))
      throw new TroupeError('BAD_REQUEST', `spec.${field}: must be a number greater than zero`);
  }
  if (signs && role !== 'host') throw new TroupeError('BAD_REQUEST', 'spec.signs: only hosts can sign');
  const rest = { role, expiresAt, uses, credentialMs };
  return { id, publicKey: publicKeyOf(publicKey), spec: signs ? { ...rest, signs } : rest };
}

/** Time allowed for a node to become Ready after its credential is issued. */
const NODE_STARTUP_MS = 60_000;

/**
 * Throws ALREADY_EXISTS unless the name is unused, belongs to the same key, or belongs to a computer that is no longer
 * alive. `node` is the Node with that name, if one exists.
 */
export function checkMemberNameFree(
  { role, name, publicKey }: JoinRequest,
  before: MemberSpec | undefined,
  node: KubeObject | undefined,
  now: number,
): void {
  if (before?.publicKey === publicKey) return;
  const { expiresAt = 0, credentialMs = 0 } = before ?? {};
  const isStarting = now < expiresAt - credentialMs + NODE_STARTUP_MS;
  const isAlive = role === 'node' ? isStarting || (node !== undefined && isReady(node)) : expiresAt > now;
  if (!isAlive) return;
  const cause = before ? 'another key has a credential for this name' : 'it is Ready';
  const command = before ? `troupe credential revoke ${role}/${name}` : `troupe delete node ${name}`;
  const fix = `Choose another name or, if that machine was erased, run "${command}"`;
  throw new TroupeError('ALREADY_EXISTS', `${role} "${name}" already exists: ${cause}. ${fix}`);
}

function isReady({ status }: Node): boolean {
  return isConditionTrue(status?.conditions, 'Ready');
}
