// Keeps Secret values and credentials out of audit events, whatever the policy says.
import type { Attributes } from '../../../schemas/access/attributes.ts';
import { isPlainObject } from '../../../schemas/json.ts';

export const REDACTED = '[redacted]';

const CONFIDENTIAL_KINDS: readonly unknown[] = ['Secret', 'SecretList', 'TokenRequest', 'TokenReview'];
/** A reference to a Secret has its kind, but none of these fields. */
const CONTENT_FIELDS = ['data', 'stringData', 'metadata', 'items', 'spec', 'status'];
/** The same objects as JSON or YAML text, such as in a last-applied annotation. */
const KIND_IN_TEXT = /kind[\\"'\s]{0,16}:[\\"'\s]{0,16}(Secret(List)?|TokenRe(quest|view))\b/;
const CONTENT_IN_TEXT = /(data|Data|token)[\\"'\s]{0,16}:/;

/** Each alternative consumes its whole run of characters, so matching takes linear time. */
const CREDENTIAL = new RegExp(
  [
    /troupe_[0-9a-f]{12}_\w+/, // An issued token
    /troupe1\.[\w-]{16,}/, // A join token
    /eyJ[\w-]+(\.[\w-]+){0,4}/, // A JSON Web Token, if it has dots
    /\bS[OAUX][A-Z2-7]{56}\b/, // An NKey seed
    /-----BEGIN [A-Z ]{0,20}PRIVATE KEY-----[\w\s+/=\\:,-]*/,
  ]
    .map(({ source }) => source)
    .join('|'),
  'g',
);

/** The query parameters of the Kubernetes and NATS APIs. Any other may be a password for a proxied server. */
const API_PARAMETERS = new Set(
  (
    'allowWatchBookmarks asOf command container continue dryRun exclude fieldManager fieldSelector fieldValidation ' +
    'follow force gracePeriodSeconds hash image includeObject labelSelector limit limitBytes orphanDependents ' +
    'patchType port ports pretty previous propagationPolicy resourceVersion resourceVersionMatch sendInitialEvents ' +
    'serverSide since sinceSeconds sinceTime stderr stdin stdout tailLines timeout timeoutSeconds timestamps tty ' +
    'verbose watch'
  ).split(' '),
);
const PUBLIC_SELECTOR = /^(metadata\.name(space)?|type)[=!]/;

const MAX_DEPTH = 200;

/** True if the bodies and error messages of the request can contain Secret values or tokens. */
export function isConfidential({ resource, subresource }: Attributes): boolean {
  return resource === 'secrets' || resource === 'tokenreviews' || subresource === 'token';
}

export function redactText(text: string): string {
  if (KIND_IN_TEXT.test(text) && CONTENT_IN_TEXT.test(text)) return REDACTED;
  // Base64 of JSON without a signature, such as a continue token, is no credential.
  return text.replace(CREDENTIAL, (found) => (/^eyJ[^.]*$/.test(found) ? found : REDACTED));
}

/** Parameters that need no redaction keep their spelling. */
export function redactUri(uri: string, request: Attributes): string {
  const at = uri.indexOf('?');
  if (at < 0) return redactText(uri);
  const redactParameter = (text: string): string => {
    const [name = '', value = ''] = [...new URLSearchParams(text)][0] ?? [];
    const isKnown = request.subresource !== 'proxy' && API_PARAMETERS.has(name);
    const selectsValue =
      name === 'fieldSelector' &&
      isConfidential(request) &&
      !value.split(',').every((term) => PUBLIC_SELECTOR.test(term));
    const shown = value !== '' && (!isKnown || selectsValue) ? REDACTED : redactText(value);
    return shown === value
      ? redactText(text)
      : `${redactText(text.split('=', 1)[0]!)}=${encodeURIComponent(shown)}`;
  };
  return `${redactText(uri.slice(0, at))}?${uri
    .slice(at + 1)
    .split('&')
    .map(redactParameter)
    .join('&')}`;
}

export interface RedactedBody {
  /** Undefined if the body exceeds the limit. */
  readonly value: unknown;
  /** True if the body has a Secret or a credential in it, or may have. */
  readonly isConfidential: boolean;
}

/** Copies a JSON value without its Secrets and credentials. Stops after about `maxCharacters`. */
export function redactBody(body: unknown, maxCharacters: number): RedactedBody {
  let left = maxCharacters;
  let wasRedacted = false;
  const copyText = (text: string): string => {
    left -= text.length;
    const shown = left < 0 ? '' : redactText(text);
    wasRedacted ||= shown !== text;
    return shown;
  };
  const copy = (value: unknown, depth: number): unknown => {
    left = depth > MAX_DEPTH ? -1 : left - 4;
    if (left < 0) return undefined;
    if (typeof value === 'string') return copyText(value);
    if (Array.isArray(value)) return value.map((item) => copy(item, depth + 1));
    if (!isPlainObject(value)) return value;
    const isSecret = CONFIDENTIAL_KINDS.includes(value.kind) && CONTENT_FIELDS.some((name) => name in value);
    wasRedacted ||= isSecret;
    const fields = Object.entries(isSecret ? identityOf(value) : value);
    return Object.fromEntries(fields.map(([name, field]) => [copyText(name), copy(field, depth + 1)]));
  };
  const value = copy(body, 0);
  return left < 0 ? { value: undefined, isConfidential: true } : { value, isConfidential: wasRedacted };
}

function identityOf({ apiVersion, kind, metadata }: Record<string, unknown>): object {
  const { name, namespace } = isPlainObject(metadata) ? metadata : ({} as Record<string, unknown>);
  return { apiVersion, kind, metadata: { name, namespace } };
}
