// The Secret kind: confidential key-value data. Its values are never quoted in errors, Events or dead letters
// (`confidential`, `redact`). `stringData` is merged into `data` on every write.

import { base64, bytesOfBase64, fromBase64, toBase64 } from './base64.ts';
import { SECRET_COLUMNS } from './columns/core.ts';
import { checkImmutable, checkKey, MAX_CONFIG_BYTES } from './config-map.ts';
import { type Findings, REDACTED } from './findings.ts';
import { isPlainObject } from './json.ts';
import type { Kind } from './kind.ts';
import { meta } from './meta.ts';
import { type KubeObject, objectMeta } from './object.ts';
import { flag, text } from './scalars.ts';
import { map, struct } from './shape.ts';

export interface Secret extends KubeObject {
  /** Values in base64. */
  readonly data?: Record<string, string>;
  readonly stringData?: Record<string, string>;
  readonly type?: string;
  readonly immutable?: boolean;
}

/** The types that Kubernetes defines. Any other type is allowed too. */
export const SECRET_TYPE = {
  opaque: 'Opaque',
  token: 'kubernetes.io/service-account-token',
  dockerConfig: 'kubernetes.io/dockercfg',
  dockerConfigJson: 'kubernetes.io/dockerconfigjson',
  basic: 'kubernetes.io/basic-auth',
  ssh: 'kubernetes.io/ssh-auth',
  tls: 'kubernetes.io/tls',
} as const;

const SERVICE_ACCOUNT = 'kubernetes.io/service-account.name';

const secret = struct(
  'Secret',
  { apiVersion: meta(text, 'Always v1.'), kind: meta(text, 'Always Secret.'), metadata: objectMeta },
  {
    data: meta(map(base64), 'Values by key, in base64.'),
    stringData: meta(map(text), 'Write-only string values; merged into data, overriding existing keys.'),
    type: meta(text, { description: 'Type of the secret data.', default: SECRET_TYPE.opaque }),
    immutable: meta(flag, 'If true, the values cannot be changed.'),
  },
);

export const secretKind: Kind<'secrets', Secret> = {
  kind: 'Secret',
  apiVersion: 'v1',
  plural: 'secrets',
  hasLargeValues: true,
  singular: 'secret',
  shortNames: [],
  namespaced: true,
  categories: [],
  columns: SECRET_COLUMNS,
  status: 'none',
  codec: meta(secret, 'Sensitive data, such as passwords.'),
  selectableFields: ['type'],
  confidential: ['data', 'stringData', 'metadata.annotations'],
  redact,
  defaults: mergeStringData,
  rules: checkSecret,
  updateRules: checkUpdate,
};

function mergeStringData({ stringData, ...object }: Secret): Secret {
  const texts = Object.entries(stringData ?? {}).map(([key, value]) => [key, toBase64(value)]);
  const data = { ...object.data, ...Object.fromEntries(texts) };
  const hasData = object.data !== undefined || texts.length > 0;
  return { ...object, ...(hasData ? { data } : {}), type: object.type || SECRET_TYPE.opaque };
}

/** Returns the Secret with its keys but without their values, for logging. The input may be unvalidated. */
function redact({ stringData, ...object }: KubeObject): KubeObject {
  const keys = [object.data, stringData].flatMap((one) =>
    isPlainObject(one) ? Object.keys(one).filter((key) => one[key] !== null) : [],
  );
  const data = Object.fromEntries(keys.map((key) => [key, '']));
  return keys.length > 0 ? { ...object, data } : object;
}

function checkSecret({ data = {}, type = '', metadata }: Secret, findings: Findings): void {
  let sizeBytes = 0;
  for (const [key, value] of Object.entries(data)) {
    checkKey('data', key, findings);
    sizeBytes += bytesOfBase64(value);
  }
  if (sizeBytes > MAX_CONFIG_BYTES) findings.tooLong('data', MAX_CONFIG_BYTES);
  const requireKeys = (...keys: string[]) => {
    for (const key of keys) if (!Object.hasOwn(data, key)) findings.required(`data[${key}]`);
  };
  switch (type) {
    case SECRET_TYPE.token:
      if (!metadata.annotations?.[SERVICE_ACCOUNT]) {
        findings.required(`metadata.annotations[${SERVICE_ACCOUNT}]`);
      }
      break;
    case SECRET_TYPE.dockerConfig:
      checkJson(data, '.dockercfg', findings);
      break;
    case SECRET_TYPE.dockerConfigJson:
      checkJson(data, '.dockerconfigjson', findings);
      break;
    case SECRET_TYPE.basic:
      if (!Object.hasOwn(data, 'username') && !Object.hasOwn(data, 'password'))
        requireKeys('username', 'password');
      break;
    case SECRET_TYPE.ssh:
      if (!data['ssh-privatekey']) findings.required('data[ssh-privatekey]');
      break;
    case SECRET_TYPE.tls:
      requireKeys('tls.crt', 'tls.key');
  }
}

/** Does not report the JSON parser's error message, because it would quote the value. */
function checkJson(data: Readonly<Record<string, string>>, key: string, findings: Findings): void {
  const field = `data[${key}]`;
  if (!Object.hasOwn(data, key)) {
    findings.required(field);
    return;
  }
  let value: unknown;
  try {
    value = JSON.parse(new TextDecoder().decode(fromBase64(data[key]!)));
  } catch {
    findings.invalid(field, REDACTED, 'must be well-formed JSON');
    return;
  }
  if (!isPlainObject(value)) findings.invalid(field, REDACTED, 'must be a JSON object');
}

function checkUpdate(before: Secret, after: Secret, findings: Findings): void {
  if (before.type !== after.type) findings.invalid('type', after.type, 'field is immutable');
  checkImmutable(before, after, ['data'], findings);
}
