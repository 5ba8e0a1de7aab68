// Where machines join and renew their credentials: served by hosts that can sign, which are those beside the keys of
// the cluster. Who asks by a token is known by the subject, which NATS lets only that token use; whoever asks for a
// renewal gets a credential for the key that has joined under that name, which is of use to nobody else.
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

/** Makes the credential of a member for its key. */
export type Sign = (member: Member, publicKey: string, expiresAt: number) => Promise<string>;

/** What a desk of a host that can sign works with. */
export interface SigningDesk {
  /** The name of the host that serves. */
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
  /** Makes a host a user of the NATS servers' own account, too. */
  readonly signSystem: Sign;
  /** The keys of the cluster, for one public key alone. */
  readonly share: (sealTo: string) => Sealed;
}

/** Text that only the one it is for can read. */
export interface Sealed {
  readonly text: string;
  /** Public key of who sealed it. */
  readonly by: string;
}

/** What who joins or renews is given. */
export interface Joined {
  readonly jwt: string;
  /** Of a host, for the same key: by it a lost leader of the NATS servers is replaced at once. */
  readonly system?: string;
  readonly expiresAt: number;
  /** Where the cluster's NATS is reached now. */
  readonly servers?: readonly string[];
  /** Of a host that is to sign. */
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
      // Asked for again and again until somebody answers.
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
    // Who has joined by this token with this key asks again, since the answer was lost.
    const again = former?.publicKey === publicKey && former.token === id;
    const { credentialMs, signs } = checkToken(kept && tokenOf(kept.record), role, clock.now(), again);
    const node =
      role === 'node' ? await readKept(bucket, { plural: 'nodes', namespace: '', name }) : undefined;
    // One whose credential was revoked cannot be that node any more, even if it was heard a moment ago.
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
    // Another machine had the name: its disk may hold a credential that is good, and would be for this one's pods.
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

  /** The first host has never joined, and lives. Throws ALREADY_EXISTS. */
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

  /** Counts one use; nobody joins beyond what the token is for, however many ask at once. */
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
