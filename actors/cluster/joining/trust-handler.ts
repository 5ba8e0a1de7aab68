// Handles administrators' requests to sign tokens and revoke credentials. It runs on every signing host, so it works
// from any computer while one such host is up. NATS permissions deny these subjects to nodes and tokens.
import { asTroupeError, decode, encode, respondError } from '../../../messaging/envelope.ts';
import type { Message, Subscription } from '../../../messaging/ports.ts';
import { parseTrust } from '../../../messaging/subjects.ts';
import { storagePlural } from '../../../schemas/custom/custom-kind.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import {
  type Credential,
  credentialFromRecord,
  credentialKey,
  isCredentialId,
} from '../../access/credentials.ts';
import {
  deletePlainRecord,
  listPlainRecords,
  readPlainRecord,
  writePlainRecord,
} from '../../runtime/index.ts';
import { serveAddressedRequests } from './first-responder.ts';
import { NEVER, revokeSelfIssued, type SelfIssuedSelector } from './key-holder.ts';
import { memberKey, memberOf, readTokenRequest } from './member.ts';
import { revocationsOf, revokedKey } from './revocation.ts';
import { applyRevocation } from './revoker.ts';
import { type SigningOptions, serversOf } from './signing-options.ts';
import { tokenKey, tokenOf, tokenRecord } from './token.ts';

const KEEP_EXPIRED_MS = 7 * 86_400_000;

/** Reply to a token request. */
export interface SignedToken {
  readonly jwt: string;
  readonly servers: readonly string[];
}

/** Reply to a revocation request: the NATS servers that applied it. */
export interface RevocationReply {
  readonly servers: readonly string[];
}

export class TrustHandler {
  private readonly options: SigningOptions;
  private readonly subscription: Pick<Subscription, 'unsubscribe'>;
  private pruning: Promise<void> | undefined;

  constructor(options: SigningOptions) {
    this.options = options;
    const { bus, subjects } = options;
    this.subscription = serveAddressedRequests(bus, subjects.trusts, options.host, (message) =>
      this.serve(message),
    );
  }

  stop(): void {
    this.subscription.unsubscribe();
  }

  private async serve(message: Message): Promise<void> {
    try {
      message.respond(encode(await this.handle(parseTrust(message.subject), decode(message.data))));
    } catch (error) {
      respondError(message, asTroupeError(error));
    }
  }

  private handle(verb: string, body: unknown): Promise<SignedToken | RevocationReply> {
    if (verb === 'token') return this.signToken(body);
    if (verb === 'user') return this.signUser(body);
    if (verb === 'revoke') return this.revoke(body);
    throw new TroupeError('BAD_REQUEST', `trust: unknown verb "${verb}": use token, user or revoke`);
  }

  private async signToken(body: unknown): Promise<SignedToken> {
    const { bucket, clock, sign, trace } = this.options;
    const { id, publicKey, spec } = readTokenRequest(body);
    const jwt = await sign({ role: 'token', name: id }, publicKey, spec.expiresAt);
    try {
      await writePlainRecord(bucket, tokenKey(id), tokenRecord(id, spec, clock.now()), 0);
      trace.log('info', 'created a join token', { token: id, role: spec.role });
    } catch (error) {
      // A retry after a lost reply has the same ID, since the ID is derived from the public key.
      if (!hasCode(error, 'STALE_REVISION')) throw error;
    }
    this.pruning ??= this.deleteExpiredTokens()
      .catch((error) => trace.log('warn', 'cannot delete expired join tokens', { message: String(error) }))
      .finally(() => {
        this.pruning = undefined;
      });
    return { jwt, servers: serversOf(this.options) };
  }

  private async deleteExpiredTokens(): Promise<void> {
    const { bucket, clock } = this.options;
    for (const { id, expiresAt } of (await listPlainRecords(bucket, 'tokens')).map(tokenOf)) {
      if (expiresAt + KEEP_EXPIRED_MS > clock.now()) continue;
      await deletePlainRecord(bucket, tokenKey(id), id).catch((error) => {
        if (!hasCode(error, 'NOT_FOUND')) throw error;
      });
    }
  }

  /** The JWT is useless without the credential's record, which the administrator stores. */
  private async signUser(body: unknown): Promise<SignedToken> {
    const { sign } = this.options;
    const servers = serversOf(this.options);
    const { id, publicKey, expiresAt, service } = (body ?? {}) as Partial<Credential>;
    if (!isCredentialId(id) || typeof publicKey !== 'string' || typeof expiresAt !== 'number')
      throw new TroupeError('BAD_REQUEST', 'a user credential needs a valid id, publicKey and expiresAt');
    const hostedKinds = service?.kinds.map(storagePlural);
    return { jwt: await sign({ role: 'user', name: id, hostedKinds }, publicKey, expiresAt), servers };
  }

  private async revokeUser(name: string): Promise<RevocationReply> {
    const stored = await readPlainRecord(this.options.bucket, credentialKey(name));
    const { publicKey, expiresAt = 0, issuedAt = 0 } = stored ? credentialFromRecord(stored.record) : {};
    if (!publicKey) throw new TroupeError('NOT_FOUND', `no NATS credential has the ID "${name}"`);
    const user = { role: 'user', name, publicKey, expiresAt, credentialMs: expiresAt - issuedAt };
    return { servers: await applyRevocation(this.options, user) };
  }

  /**
   * Updates the revocation list, then the servers, then deletes the member record that allows renewal. Each step is
   * safe to retry.
   */
  private async revoke(body: unknown): Promise<RevocationReply> {
    const { bucket, trace, publishRevocations } = this.options;
    const { role, name, replace } = (body ?? {}) as Partial<SelfIssuedSelector>;
    if (role === 'user' && isCredentialId(name)) return this.revokeUser(name);
    const missing = `no ${role} "${name}" has joined`;
    if ((role !== 'node' && role !== 'host' && role !== 'admin') || typeof name !== 'string') {
      throw new TroupeError('BAD_REQUEST', 'a credential is named admin, node/<name> or host/<name>');
    }
    const stored = await readPlainRecord(bucket, memberKey(role, name));
    // A host that joined is expelled, and gets no new credentials.
    await revokeSelfIssued(this.options, { role, name, replace: stored ? undefined : replace });
    if (!stored) {
      const revoked = revocationsOf((await readPlainRecord(bucket, revokedKey))?.record);
      const isKnown = revoked.some((one) => one.role === role && one.name === name && one.until === NEVER);
      if (!isKnown) throw new TroupeError('NOT_FOUND', missing);
      trace.log('info', `the credential of ${role} "${name}" was revoked`);
      return { servers: await publishRevocations(revoked) };
    }
    const servers = await applyRevocation(this.options, memberOf(stored.record));
    await deletePlainRecord(bucket, memberKey(role, name), missing);
    trace.log('info', `the credential of ${role} "${name}" was revoked`, { servers: servers.length });
    return { servers };
  }
}
