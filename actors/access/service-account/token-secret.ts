// Fills in Secrets of the type `kubernetes.io/service-account-token`. The token is bound to the Secret and does not
// expire, and it is replaced when the signing key is rotated. The account becomes an owner of the Secret, so that
// deleting the account deletes it.
import { keyOf } from '../../../messaging/identity.ts';
import { configMapKind } from '../../../schemas/config-map.ts';
import { hasCode } from '../../../schemas/errors.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { SECRET_TYPE, type Secret } from '../../../schemas/secret.ts';
import { ROOT_CA, serviceAccountKind } from '../../../schemas/service-account.ts';
import type { EffectScope } from '../../machines/index.ts';
import type { Watch } from '../../resources/index.ts';
import { objectBucket, type View } from '../../runtime/index.ts';
import { rootCaOf } from './root-ca.ts';
import { keyIdOf, SIGNING_KEY_RECORD, storedSigningKey } from './signing-key.ts';
import { ISSUER, nameAndUid, signToken } from './tokens.ts';

const ACCOUNT_NAME = 'kubernetes.io/service-account.name';
const ACCOUNT_UID = 'kubernetes.io/service-account.uid';

const needsToken = ({ type, data, immutable }: Secret): boolean =>
  type === SECRET_TYPE.token && !data?.token && !immutable;
const accountName = ({ metadata }: Secret): string => metadata.annotations?.[ACCOUNT_NAME] ?? '';

export const TOKEN_SECRET_WATCHES: readonly Watch<Secret>[] = [
  { kind: serviceAccountKind, references: (secret) => (needsToken(secret) ? [accountName(secret)] : []) },
  { kind: configMapKind, references: (secret) => (needsToken(secret) ? [ROOT_CA] : []) },
  {
    source: ({ view }, notify) =>
      view.onChange(() => {
        for (const { key, record } of view.all('secrets')) if (isOutdated(record.object, view)) notify(key);
      }, [SIGNING_KEY_RECORD.plural]),
  },
];

/** True if this is a token Secret whose token was signed by that key. */
export function hasTokenOfKey({ type, data }: Secret, keyId: string | undefined): boolean {
  if (type !== SECRET_TYPE.token || !data?.token || keyId === undefined) return false;
  return keyIdOf(Buffer.from(data.token, 'base64').toString()) === keyId;
}

function isOutdated(secret: Secret, view: View): boolean {
  return !secret.immutable && hasTokenOfKey(secret, storedSigningKey(view)?.previousId);
}

/** Returns the account to issue the Secret's token for, or undefined if the Secret cannot be filled in now. */
export function accountForToken(secret: Secret, view: View): KubeObject | undefined {
  const isDue = needsToken(secret) || isOutdated(secret, view);
  if (!isDue || secret.metadata.deletionTimestamp || rootCaOf(view) === undefined) return undefined;
  const { namespace = '', annotations } = secret.metadata;
  const account = view.get(keyOf({ plural: 'serviceaccounts', namespace, name: accountName(secret) }))?.record
    .object;
  const uid = annotations?.[ACCOUNT_UID];
  return !uid || uid === account?.metadata.uid ? account : undefined;
}

export async function fillToken(_params: unknown, scope: EffectScope): Promise<undefined> {
  const { self, view, world, cluster } = scope;
  const entry = view.get(keyOf(self));
  const account = entry && accountForToken(entry.record.object, view);
  if (!account) return;
  const secret = entry.record.object;
  const bucket = await objectBucket({ world, cluster });
  const binding = {
    namespace: self.namespace,
    serviceaccount: nameAndUid(account),
    secret: nameAndUid(secret),
  };
  const token = await signToken({ view, bucket, world }, binding, [ISSUER]);
  const others = (secret.metadata.ownerReferences ?? []).filter(({ uid }) => uid !== account.metadata.uid);
  const body = {
    metadata: {
      annotations: { [ACCOUNT_UID]: account.metadata.uid },
      ownerReferences: [...others, { apiVersion: 'v1', kind: 'ServiceAccount', ...nameAndUid(account) }],
    },
    stringData: { token, namespace: self.namespace, 'ca.crt': rootCaOf(view) },
  };
  try {
    await scope.ask(
      self,
      { type: 'object.patch', body },
      { options: { resourceVersion: String(entry.revision) } },
    );
  } catch (error) {
    if (!hasCode(error, 'CONFLICT', 'NOT_FOUND')) throw error;
  }
}
