// What the request handlers of a signing host depend on.
import type { Member } from '../../../messaging/permissions.ts';
import type { Bucket, Bus, Clock, Trace } from '../../../messaging/ports.ts';
import type { Subjects } from '../../../messaging/subjects.ts';
import type { PublishRevocations } from './revoker.ts';

/** Signs a member's credential for its public key. */
export type SignCredential = (member: Member, publicKey: string, expiresAt: number) => Promise<string>;

/** Dependencies of the request handlers on a signing host. */
export interface SigningOptions {
  /** Name of this host. */
  readonly host: string;
  readonly subjects: Subjects;
  readonly bus: Bus;
  readonly bucket: Bucket;
  readonly clock: Clock;
  readonly trace: Trace;
  readonly sign: SignCredential;
  readonly publishRevocations: PublishRevocations;
  /** Addresses of the NATS servers. */
  readonly servers: readonly string[];
  /** Overrides `servers` on a member, whose peers change. */
  readonly memberServers?: () => readonly string[] | undefined;
}

export const serversOf = ({ servers, memberServers }: SigningOptions): readonly string[] =>
  memberServers?.() ?? servers;
