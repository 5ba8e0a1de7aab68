// Key holder records. Each host that has the cluster's keys keeps one, with the credentials that its computer has
// issued to itself. They have no member record and never expire, so this is how they are found and revoked.
import { decodeReply, encode } from '../../../messaging/envelope.ts';
import type { ActorId } from '../../../messaging/identity.ts';
import type { Bucket } from '../../../messaging/ports.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import {
  deletePlainRecord,
  listPlainRecords,
  plainRecord,
  type RecordOf,
  updatePlainRecord,
} from '../../runtime/index.ts';
import { revokedKey, withRevoked } from './revocation.ts';
import type { SigningOptions } from './signing-options.ts';

/** The expiry of a credential that has none. */
export const NEVER = Date.UTC(9999, 0);
/** A holder that misses this is locked out. One that is not running is detected at once. */
const REISSUE_TIMEOUT_MS = 20_000;

export interface SelfIssued {
  readonly role: 'admin' | 'system' | 'host' | 'node';
  readonly name: string;
  readonly publicKey: string;
  /** Epoch milliseconds. */
  readonly issuedAt: number;
}

export type KeyHolderSpec = { readonly host: string; readonly credentials: readonly SelfIssued[] };

declare module '../../../schemas/kind-types.ts' {
  interface PlainKinds {
    keyholders: KubeObject<KeyHolderSpec>;
  }
}

export const keyHolderKey = (name: string): ActorId<'keyholders'> => ({
  plural: 'keyholders',
  namespace: '',
  name,
});

export function keyHolderRecord(spec: KeyHolderSpec): RecordOf<'keyholders'> {
  return plainRecord({ apiVersion: 'troupe.dev/v1', kind: 'KeyHolder', metadata: { name: spec.host }, spec });
}

export async function listKeyHolders(bucket: Bucket): Promise<KeyHolderSpec[]> {
  return (await listPlainRecords(bucket, 'keyholders')).map(({ object }) => object.spec!);
}

export interface SelfIssuedSelector {
  readonly role: string;
  readonly name: string;
  /**
   * Revokes only these public keys, and lets their computers issue new credentials. A retry therefore leaves the new
   * ones valid.
   */
  readonly replace?: readonly string[];
}

/** A host's name also selects the system and administrator credentials of its computer. */
export function selectSelfIssued(
  { host, credentials }: KeyHolderSpec,
  { role, name, replace }: SelfIssuedSelector,
): SelfIssued[] {
  const isHost = role === 'host' && name === host;
  return credentials.filter(
    (one) =>
      (isHost ? one.role !== 'node' : one.role === role && one.name === name) &&
      (replace?.includes(one.publicKey) ?? true),
  );
}

/**
 * Adds the selected credentials to the revocation list, which the caller then publishes. A host that is revoked and
 * does not replace its credentials is no longer a key holder.
 */
export async function revokeSelfIssued(
  options: Pick<SigningOptions, 'bucket' | 'bus' | 'clock' | 'subjects'>,
  selector: SelfIssuedSelector,
): Promise<void> {
  const { bucket, bus, clock, subjects } = options;
  const { role, name, replace } = selector;
  const revoke = async (holder: KeyHolderSpec): Promise<void> => {
    const selected = selectSelfIssued(holder, selector);
    if (selected.length === 0) return;
    for (const { publicKey, issuedAt } of selected) {
      // A computer signs its keys again at each start. One that was offline needs that for the administrator's key.
      const credentialMs = role === 'admin' ? NEVER - issuedAt : 0;
      const revoked = { role, name, publicKey, expiresAt: NEVER, credentialMs };
      await updatePlainRecord(bucket, revokedKey, (before) => withRevoked(before, revoked, clock.now()));
    }
    const subject = subjects.keyHolder(holder.host, 'reissue');
    const reissue = () =>
      bus.request(subject, encode({}), { timeoutMs: REISSUE_TIMEOUT_MS }).then(decodeReply);
    if (replace && (await reissue().catch(() => undefined))) return;
    if (role === 'host' && name === holder.host)
      await deletePlainRecord(bucket, keyHolderKey(name), name).catch((error) => {
        if (!hasCode(error, 'NOT_FOUND')) throw error;
      });
  };
  await Promise.all((await listKeyHolders(bucket)).map(revoke));
}
