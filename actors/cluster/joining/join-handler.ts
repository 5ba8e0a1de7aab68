// Handles join and credential renewal requests. It runs on signing hosts, which hold the cluster's keys. The subject of
// a join request identifies the token, since NATS lets only that token publish to it. A renewal returns a credential
// for the public key that joined under that name, so it is useless to any other client.
import { asTroupeError, decode, encode, respondError } from '../../../messaging/envelope.ts';
import type { Message, Subscription } from '../../../messaging/ports.ts';
import { parseJoin, parseRenewal } from '../../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import {
  isHostResponding,
  type RecordOf,
  readPlainRecord,
  updatePlainRecord,
  writePlainRecord,
} from '../../runtime/index.ts';
import { serveAddressedRequests } from './first-responder.ts';
import { NEVER } from './key-holder.ts';
import {
  checkMemberNameFree,
  type JoinRequest,
  type MemberSpec,
  memberKey,
  memberOf,
  memberRecord,
  readJoinRequest,
} from './member.ts';
import { type RevocationEntry, revocationsOf, revokedKey } from './revocation.ts';
import { applyRevocation } from './revoker.ts';
import { type SignCredential, type SigningOptions, serversOf } from './signing-options.ts';
import { checkToken, tokenKey, tokenOf, withMemberUse, withUseIncremented } from './token.ts';

export interface JoinHandlerOptions extends SigningOptions {
  /** Signs an additional credential for a host, in the NATS system account. */
  readonly signSystem: SignCredential;
  /** Returns the current CA certificates of the NATS servers. */
  readonly ca?: () => string | undefined;
  /** Returns the settings that a joining host inherits. */
  readonly hostSettings?: () => object | undefined;
  /** Returns the cluster's keys, encrypted for one public key. */
  readonly encryptKeysFor: (sealTo: string) => Sealed;
  /** The same for the key files of a member. Absent on a host that is not a member's. */
  readonly encryptKeyFilesFor?: (sealTo: string) => Sealed;
}

/** Ciphertext that only its recipient can decrypt. */
export interface Sealed {
  readonly text: string;
  /** Public key of the sender. */
  readonly by: string;
}

/** Reply to a join or renewal request. */
export interface JoinReply {
  readonly jwt: string;
  /** Hosts only: a system account JWT for the same key, used to replace a lost NATS leader immediately. */
  readonly system?: string;
  readonly expiresAt: number;
  /** Current addresses of the cluster's NATS servers. */
  readonly servers?: readonly string[];
  /** The CA certificates of the NATS servers, as PEM. */
  readonly ca?: string;
  /** The cluster's keys. Sent only to a signing host. */
  readonly keys?: Sealed;
  /** The settings to inherit. Sent only to a host that joins. */
  readonly settings?: object;
}

const QUEUE_GROUP = 'q';
const HOST_PING_TIMEOUT_MS = 1_000;
/** Less than the timeout of a computer's first request. */
const MAX_REVOCATION_WAIT_MS = 3_000;
/** A timer can end slightly before its time on the wall clock. */
const TIMER_SLACK_MS = 10;

export class JoinHandler {
  private readonly options: JoinHandlerOptions;
  private readonly subscriptions: readonly Pick<Subscription, 'unsubscribe'>[];

  constructor(options: JoinHandlerOptions) {
    this.options = options;
    const { bus, subjects } = options;
    const serve = (answer: (message: Message) => Promise<object>) => (message: Message) =>
      this.serve(message, answer);
    const renew = serve((message) => this.renew(message));
    this.subscriptions = [
      serveAddressedRequests(
        bus,
        subjects.joins,
        options.host,
        serve((message) => this.join(message)),
      ),
      // A queue group is enough, since the client retries a renewal until a host replies.
      bus.subscribe(subjects.renewals, (message) => void renew(message), { queue: QUEUE_GROUP }),
    ];
  }

  stop(): void {
    for (const subscription of this.subscriptions) subscription.unsubscribe();
  }

  private async serve(message: Message, answer: (message: Message) => Promise<object>): Promise<void> {
    try {
      message.respond(encode(await answer(message)));
    } catch (error) {
      const failure = asTroupeError(error);
      this.options.trace.log('info', 'join request rejected', {
        subject: message.subject,
        message: failure.message,
      });
      respondError(message, failure);
    }
  }

  private async join(message: Message): Promise<JoinReply | Sealed> {
    const { bucket, clock, encryptKeysFor, trace } = this.options;
    const id = parseJoin(message.subject);
    const request = readJoinRequest(decode(message.data));
    const { role, name, publicKey, sealTo } = request;
    if ((decode(message.data) as { member?: unknown }).member === true) return this.admitMember(id, request);
    const storedToken = await readPlainRecord(bucket, tokenKey(id));
    const before = await readPlainRecord(bucket, memberKey(role, name));
    const previous = before && memberOf(before.record);
    // The same token and key have already joined: this is a retry after a lost reply.
    const isRetry = previous?.publicKey === publicKey && previous.token === id;
    const { credentialMs, signs } = checkToken(
      storedToken && tokenOf(storedToken.record),
      role,
      clock.now(),
      isRetry,
    );
    const node =
      role === 'node' ? await readPlainRecord(bucket, { plural: 'nodes', namespace: '', name }) : undefined;
    // A computer whose credential was revoked has lost the node name, even if its last heartbeat is recent.
    // A key holder may have replaced its credential instead.
    const revoked = revocationsOf((await readPlainRecord(bucket, revokedKey))?.record);
    const isRevoked =
      !previous && revoked.some((one) => one.role === role && one.name === name && one.until !== NEVER);
    if (!isRevoked) checkMemberNameFree(request, previous, node?.record.object, clock.now());
    if (role === 'host' && !previous) await this.checkHostNameFree(name);
    if (signs && sealTo === undefined) {
      throw new TroupeError(
        'BAD_REQUEST',
        'sealTo: a signing host must provide a public key to encrypt the signing key for',
      );
    }
    await this.outlastRevocation(revoked.find((one) => one.publicKey === publicKey));
    // Another computer used this name. Its disk may hold a valid credential, which would give access to the new
    // computer's pods.
    const isOtherMachine =
      previous !== undefined && previous.publicKey !== publicKey && previous.expiresAt > clock.now();
    if (isOtherMachine) await applyRevocation(this.options, previous);
    if (!isRetry) await this.consumeToken(id, role);
    const expiresAt = clock.now() + credentialMs;
    const member = { role, name, publicKey, token: id, credentialMs, expiresAt, ...(signs && { signs }) };
    await this.write(member, before?.revision ?? 0);
    trace.log('info', `${role} "${name}" joins`, { token: id });
    const settings = role === 'host' ? this.options.hostSettings?.() : undefined;
    const joined = { ...(await this.issueCredential(member)), settings };
    return signs ? { ...joined, keys: encryptKeysFor(sealTo!) } : joined;
  }

  /** A member adds itself to the member list once it has the keys. A node asks with its own key, and keeps its name. */
  private async admitMember(id: string, { name, publicKey, sealTo }: JoinRequest): Promise<Sealed> {
    const { bucket, clock, encryptKeyFilesFor, trace } = this.options;
    const use = (record?: RecordOf<'tokens'>) => withMemberUse(record, publicKey, clock.now());
    use((await readPlainRecord(bucket, tokenKey(id)))?.record);
    if (sealTo === undefined) throw new TroupeError('BAD_REQUEST', 'sealTo: Required value');
    // The client asks again, and may reach another host.
    if (!encryptKeyFilesFor)
      throw new TroupeError('UNAVAILABLE', `host "${this.options.host}" is not on a member`);
    const node = await readPlainRecord(bucket, { plural: 'nodes', namespace: '', name });
    const joined = await readPlainRecord(bucket, memberKey('node', name));
    if (!joined || memberOf(joined.record).publicKey !== publicKey)
      checkMemberNameFree({ role: 'node', name, publicKey }, undefined, node?.record.object, clock.now());
    await this.checkHostNameFree(`${name}-host`);
    await updatePlainRecord(bucket, tokenKey(id), use);
    trace.log('info', `member "${name}" joins`, { token: id });
    return encryptKeyFilesFor(sealTo);
  }

  /** A computer joins again with its key. NATS rejects what is signed for that key up to the revocation's second. */
  private async outlastRevocation(revocation: RevocationEntry | undefined): Promise<void> {
    const { clock } = this.options;
    const waitMs = revocation ? (revocation.upTo + 1) * 1_000 + TIMER_SLACK_MS - clock.now() : 0;
    if (waitMs > MAX_REVOCATION_WAIT_MS) {
      const text = `this machine's key is revoked for ${Math.ceil(waitMs / 1_000)} s more: check the hosts' clocks`;
      throw new TroupeError('UNAVAILABLE', text);
    }
    if (waitMs > 0) await clock.sleep(waitMs);
  }

  /** Throws ALREADY_EXISTS if a running host has this name. The first host never joins, so it has no member record. */
  private async checkHostNameFree(host: string): Promise<void> {
    if (!(await isHostResponding(host, { ...this.options, withinMs: HOST_PING_TIMEOUT_MS }))) return;
    throw new TroupeError(
      'ALREADY_EXISTS',
      `host "${host}" already exists, and is running: choose another name`,
    );
  }

  private async renew(message: Message): Promise<JoinReply> {
    const { bucket, clock } = this.options;
    const { name, role } = parseRenewal(message.subject);
    const before = await readPlainRecord(bucket, memberKey(role, name));
    if (!before) throw new TroupeError('NOT_FOUND', `no ${role} "${name}" has joined`);
    const spec = memberOf(before.record);
    const member = { ...spec, expiresAt: clock.now() + spec.credentialMs };
    await this.write(member, before.revision);
    return this.issueCredential(member);
  }

  private async issueCredential({ role, name, publicKey, expiresAt }: MemberSpec): Promise<JoinReply> {
    const { sign, signSystem } = this.options;
    const servers = serversOf(this.options);
    const ca = this.options.ca?.();
    const joined = { jwt: await sign({ role, name }, publicKey, expiresAt), expiresAt, servers, ca };
    if (role !== 'host') return joined;
    return { ...joined, system: await signSystem({ role, name }, publicKey, expiresAt) };
  }

  /** Counts one use of the token. Concurrent joins cannot exceed its limit. */
  private async consumeToken(id: string, role: string): Promise<void> {
    const { bucket, clock } = this.options;
    await updatePlainRecord(bucket, tokenKey(id), (record) => {
      checkToken(record && tokenOf(record), role, clock.now());
      return withUseIncremented(record!);
    });
  }

  private async write(member: MemberSpec, revision: number): Promise<void> {
    const { bucket, clock } = this.options;
    try {
      const record = memberRecord(member, clock.now());
      await writePlainRecord(bucket, memberKey(member.role, member.name), record, revision);
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION')) throw error;
      throw new TroupeError('CONFLICT', `another machine is currently joining as "${member.name}"`);
    }
  }
}
