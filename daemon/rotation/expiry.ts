// Finds the certificates and credentials that expire soon. Key holders log them daily, and `troupe doctor` and
// `troupe keys list` print them.
import { CREDENTIALS, credentialFromRecord } from '../../actors/access/credentials.ts';
import { memberOf } from '../../actors/cluster/joining/member.ts';
import { listPlainRecords } from '../../actors/runtime/index.ts';
import type { Bucket } from '../../messaging/ports.ts';
import { timestamp } from '../../schemas/time.ts';
import { type Check, warning } from '../checks/check.ts';
import type { Validity } from '../nats-server/pem.ts';

const DAY_MS = 86_400_000;
const MAX_NOTICE_MS = 90 * DAY_MS;
/** A computer's expired credential is reported for this long. */
const KEEP_EXPIRED_MS = 7 * DAY_MS;

/** True in the last fifth of the lifetime, but at most 90 days ahead. Automatic renewals are due before that. */
export function expiresSoon({ issuedAt, expiresAt }: Validity, now: number): boolean {
  return expiresAt - now < Math.min((expiresAt - issuedAt) / 5, MAX_NOTICE_MS);
}

function check(what: string, validity: Validity | undefined, now: number, fix: string): Check[] {
  if (!validity || !expiresSoon(validity, now)) return [];
  const { expiresAt } = validity;
  return [
    warning('expiry', `${what} ${expiresAt > now ? 'expires' : 'expired'} at ${timestamp(expiresAt)}`, fix),
  ];
}

interface HolderCertificates {
  readonly host: string;
  readonly natsCa?: Validity;
  readonly serverCertificate?: Validity;
}

export function certificateWarnings(holders: readonly HolderCertificates[], now: number): Check[] {
  const natsCa = holders.find((holder) => holder.natsCa)?.natsCa;
  return [
    ...check('the NATS certificate authority', natsCa, now, 'troupe keys rotate nats-ca'),
    ...holders.flatMap(({ host, serverCertificate }) =>
      check(
        `the NATS server certificate of host "${host}"`,
        serverCertificate,
        now,
        'restart Troupe on that machine',
      ),
    ),
  ];
}

/** Leaves out a user's credential if that user has another that is valid for longer. */
export async function credentialWarnings(bucket: Bucket, now: number): Promise<Check[]> {
  const computers = (await listPlainRecords(bucket, 'members'))
    .map(memberOf)
    .filter(({ expiresAt }) => expiresAt + KEEP_EXPIRED_MS > now)
    .flatMap(({ role, name, expiresAt, credentialMs }) => {
      const fix = `start the ${role} so that it renews, join it again, or run troupe credential revoke ${role}/${name}`;
      return check(
        `the credential of ${role} "${name}"`,
        { issuedAt: expiresAt - credentialMs, expiresAt },
        now,
        fix,
      );
    });
  const active = (await listPlainRecords(bucket, CREDENTIALS))
    .map(credentialFromRecord)
    .filter(({ isRevoked, expiresAt }) => !isRevoked && expiresAt > now)
    .sort((left, right) => left.expiresAt - right.expiresAt);
  const longest = new Map(active.map((credential) => [credential.username, credential]));
  const users = [...longest.values()].flatMap((one) => {
    const fix = `troupe ${one.service || one.grant ? 'credential' : 'kubeconfig'} create`;
    return check(`the credential of "${one.username}"`, one, now, fix);
  });
  return [...computers, ...users];
}
