// Handles join and credential renewal requests. It runs on signing hosts, which hold the cluster's keys. The subject of
// a join request identifies the token, since NATS lets only that token publish to it. A renewal returns a credential
// for the public key that joined under that name, so it is useless to any other client.
import { asTroupeError, decode, encode, respondError } from '../../../messaging/envelope.ts';
import type { Member } from '../../../messaging/permissions.ts';
import type { Bucket, Bus, Clock, Message, Subscription, Trace } from '../../../messaging/ports.ts';
import { parseJoin, parseRenewal, type Subjects } from '../../../messaging/subjects.ts';
import { hasCode, TroupeError } from '../../../schemas/errors.ts';
import { answersAs } from '../../kernel/sharding/namesake.ts';
import { changeKept, readKept, writeKept } from '../../kernel/store/kept.ts';
import { checkFree, type MemberSpec, memberKey, memberOf, memberRecord, readJoinRequest } from './member.ts';
import { receive } from './reception.ts';
import { revokedIn, revokedKey } from './revocation.ts';
import { checkToken, tokenKey, tokenOf, usedOnce } from './token.ts';
import { makeVoid, type Spread } from './voiding.ts';

/** Signs a member's credential for its public key. */
export type Sign = (member: Member, publicKey: string, expiresAt: number) => Promise<string>;

/** Dependencies of the request handlers on a signing host. */
export interface SigningDesk {
  /** Name of this host. */
  readonly host: string;
  readonly subjects: Subjects;
  readonly bus: Bus;
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly sign: Sign;
  readonly spread: Spread;
  /** Addresses of the NATS servers. */
  readonly servers: readonly string[];
}

export interface JoinDeskOptions extends SigningDesk {
  /** Signs an additional credential for a host, in the NATS system account. */
  readonly signSystem: Sign;
  /** Returns the cluster's keys, encrypted for one public key. */
  readonly share: (sealTo: string) => Sealed;
}

/** Ciphertext that only its recipient can decrypt. */
export interface Sealed {
  readonly text: string;
  /** Public key of the sender. */
  readonly by: string;
}

/** Reply to a join or renewal request. */
export interface Joined {
  readonly jwt: string;
  /** Hosts only: a system account JWT for the same key, used to replace a lost NATS leader immediately. */
  readonly system?: string;
  readonly expiresAt: number;
  /** Current addresses of the cluster's NATS servers. */
  readonly servers?: readonly string[];
  /** The cluster's keys. Sent only to a signing host. */
  readonly keys?: Sealed;
}

const GROUP = 'q';
const HERE_MS = 1_000;

export class JoinDesk {
  private readonly options: JoinDeskOptions;
  private readonly open: readonly Pick<Subscription, 'unsubscribe'>[];

  constructor(options: JoinDeskOptions) {
    this.options = options;
    const { bus, subjects } = options;
    const serve = (answer: (message: Message) => Promise<Joined>) => (message: Message) =>
      this.serve(message, answer);
    const renew = serve((message) => this.renew(message));
    this.open = [
      receive(
        bus,
        subjects.joins,
        options.host,
        serve((message) => this.join(message)),
      ),
      // A queue group is enough, since the client retries a renewal until a host replies.
      bus.subscribe(subjects.renewals, (message) => void renew(message), { queue: GROUP }),
    ];
  }

  stop(): void {
    for (const subscription of this.open) subscription.unsubscribe();
  }

  private async serve(message: Message, answer: (message: Message) => Promise<Joined>): Promise<void> {
    try {
      message.respond(encode(await answer(message)));
    } catch (error) {
      const fault = asTroupeError(error);
      this.options.trace.log('info', 'join request rejected', {
        subject: message.subject,
        message: fault.message,
      });
      respondError(message, fault);
    }
  }

  private async join(message: Message): Promise<Joined> {
    const { bucket, clock, share, trace } = this.options;
    const id = parseJoin(message.subject);
    const asked = readJoinRequest(decode(message.data));
    const { role, name, publicKey, sealTo } = asked;
    const kept = await readKept(bucket, tokenKey(id));
    const before = await readKept(bucket, memberKey(role, name));
    const former = before && memberOf(before.record);
    // The same token and key have already joined: this is a retry after a lost reply.
    const again = former?.publicKey === publicKey && former.token === id;
    const { credentialMs, signs } = checkToken(kept && tokenOf(kept.record), role, clock.now(), again);
    const node =
      role === 'node' ? await readKept(bucket, { plural: 'nodes', namespace: '', name }) : undefined;
    // A machine whose credential was revoked has lost the node name, even if its last heartbeat is recent.
    const revoked = former ? [] : revokedIn((await readKept(bucket, revokedKey))?.record);
    const isVoid = revoked.some((one) => one.role === role && one.name === name);
    if (!isVoid) checkFree(asked, former, node?.record.object, clock.now());
    if (role === 'host' && !former) await this.checkSilent(name);
    if (signs && sealTo === undefined) {
      throw new TroupeError(
        'BAD_REQUEST',
        'sealTo: a signing host must provide a public key to encrypt the signing key for',
      );
    }
    // Another machine used this name. Its disk may hold a valid credential, which would give access to the new
    // machine's pods.
    const isOther = former !== undefined && former.publicKey !== publicKey && former.expiresAt > clock.now();
    if (isOther) await makeVoid(this.options, former);
    if (!again) await this.use(id, role);
    const expiresAt = clock.now() + credentialMs;
    const member = { role, name, publicKey, token: id, credentialMs, expiresAt, ...(signs && { signs }) };
    await this.write(member, before?.revision ?? 0);
    trace.log('info', `${role} "${name}" joins`, { token: id });
    const joined = await this.signed(member);
    return signs ? { ...joined, keys: share(sealTo!) } : joined;
  }

  /** Throws ALREADY_EXISTS if a running host has this name. The first host never joins, so it has no member record. */
  private async checkSilent(host: string): Promise<void> {
    if (!(await answersAs(host, { ...this.options, withinMs: HERE_MS }))) return;
    throw new TroupeError('ALREADY_EXISTS', `host "${host}" already exists`);
  }

  private async renew(message: Message): Promise<Joined> {
    const { bucket, clock } = this.options;
    const { name, role } = parseRenewal(message.subject);
    const before = await readKept(bucket, memberKey(role, name));
    if (!before) throw new TroupeError('NOT_FOUND', `no ${role} "${name}" has joined`);
    const spec = memberOf(before.record);
    const member = { ...spec, expiresAt: clock.now() + spec.credentialMs };
    await this.write(member, before.revision);
    return this.signed(member);
  }

  private async signed({ role, name, publicKey, expiresAt }: MemberSpec): Promise<Joined> {
    const { sign, signSystem, servers } = this.options;
    const joined = { jwt: await sign({ role, name }, publicKey, expiresAt), expiresAt, servers };
    if (role !== 'host') return joined;
    return { ...joined, system: await signSystem({ role, name }, publicKey, expiresAt) };
  }

  /** Counts one use of the token. Concurrent joins cannot exceed its limit. */
  private async use(id: string, role: string): Promise<void> {
    const { bucket, clock } = this.options;
    await changeKept(bucket, tokenKey(id), (record) => {
      checkToken(record && tokenOf(record), role, clock.now());
      return usedOnce(record!);
    });
  }

  private async write(member: MemberSpec, revision: number): Promise<void> {
    const { bucket, clock } = this.options;
    try {
      const record = memberRecord(member, clock.now());
      await writeKept(bucket, memberKey(member.role, member.name), record, revision);
    } catch (error) {
      if (!hasCode(error, 'STALE_REVISION')) throw error;
      throw new TroupeError('CONFLICT', `another machine is currently joining as "${member.name}"`);
    }
  }
}
