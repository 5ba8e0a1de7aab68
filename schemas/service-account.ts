// The ServiceAccount kind, which gives pods an identity in the API, and the TokenRequest of its `token` subresource.
import type * as t from 'io-ts';
import { age, name } from './columns/column.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { type KubeObject, objectMeta } from './object.ts';
import { localObjectReference, objectReference } from './references.ts';
import { flag, int64, text } from './scalars.ts';
import { list, struct } from './shape.ts';

/** Every namespace has this account. Pods that name none use it. */
export const DEFAULT_ACCOUNT = 'default';
/** The ConfigMap in every namespace that holds the API's certificate authority. */
export const ROOT_CA = 'kube-root-ca.crt';

export interface ServiceAccount extends KubeObject {
  readonly secrets?: t.TypeOf<typeof objectReference>[];
  readonly imagePullSecrets?: { name?: string }[];
  readonly automountServiceAccountToken?: boolean;
}

const serviceAccount = struct(
  'ServiceAccount',
  { apiVersion: meta(text, 'Always v1.'), kind: meta(text, 'Always ServiceAccount.'), metadata: objectMeta },
  {
    secrets: meta(list(objectReference), {
      description: 'Secrets that belong to the account. Informational.',
      listType: 'map',
      mergeKey: 'name',
    }),
    imagePullSecrets: meta(list(localObjectReference), {
      description: 'Pull secrets for new pods of this account that list none.',
      listType: 'atomic',
    }),
    automountServiceAccountToken: meta(flag, 'Whether new pods get an API token. A pod can override it.'),
  },
);

export const serviceAccountKind: Kind<'serviceaccounts', ServiceAccount> = {
  kind: 'ServiceAccount',
  apiVersion: 'v1',
  plural: 'serviceaccounts',
  singular: 'serviceaccount',
  shortNames: ['sa'],
  namespaced: true,
  categories: [],
  columns: [name, age],
  status: 'none',
  codec: meta(serviceAccount, 'An identity for the processes in pods.'),
};

const boundObjectReference = struct(
  'BoundObjectReference',
  {},
  { apiVersion: text, kind: meta(text, 'Pod, Secret or Node.'), name: text, uid: text },
);

export const tokenRequestSpec = struct(
  'TokenRequestSpec',
  {},
  {
    audiences: meta(list(text), "The intended recipients. Default: this cluster's API."),
    expirationSeconds: meta(int64, 'Lifetime of the token, at least 600. Default: 3600.'),
    boundObjectRef: meta(boundObjectReference, 'The token is valid only while this object exists.'),
  },
);

export type TokenRequestSpec = t.TypeOf<typeof tokenRequestSpec>;

export interface TokenRequest {
  readonly apiVersion: 'authentication.k8s.io/v1';
  readonly kind: 'TokenRequest';
  readonly metadata: KubeObject['metadata'];
  readonly spec: TokenRequestSpec;
  readonly status: { readonly token: string; readonly expirationTimestamp: string };
}
