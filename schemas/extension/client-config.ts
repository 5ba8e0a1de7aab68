// How to reach a webhook: by URL or through a Service.
import type * as t from 'io-ts';
import { base64 } from '../base64.ts';
import type { Findings } from '../findings.ts';
import { meta } from '../meta.ts';
import { labelErrors, portNumberErrors } from '../names.ts';
import { int32, text } from '../scalars.ts';
import { struct } from '../shape.ts';

export const HTTPS_PORT = 443;
/** Versions of AdmissionReview and ConversionReview. They have the same fields. */
export const REVIEW_VERSIONS: readonly string[] = ['v1', 'v1beta1'];

export const caBundle = meta(base64, "PEM certificates that verify the server. Default: the system's.");

const service = struct(
  'ServiceReference',
  { name: meta(text, 'Name of the Service.'), namespace: meta(text, 'Its namespace.') },
  {
    path: meta(text, 'The path of each request.'),
    port: meta(int32, 'A port of the Service. Default: 443.'),
  },
);

export const clientConfig = struct(
  'WebhookClientConfig',
  {},
  {
    caBundle,
    service: meta(service, 'A Service in the cluster, instead of url.'),
    url: meta(text, 'An https URL that every host can reach.'),
  },
);

export type ClientConfig = t.TypeOf<typeof clientConfig>;

export function checkClientConfig({ url, service }: ClientConfig, path: string, findings: Findings): void {
  if ((url === undefined) === (service === undefined))
    findings.required(path, 'exactly one of url or service is required');
  if (url !== undefined) checkUrl(url, `${path}.url`, findings);
  if (!service) return;
  for (const field of ['name', 'namespace'] as const) {
    if (service[field])
      findings.invalidEach(`${path}.service.${field}`, service[field], labelErrors(service[field]));
  }
  findings.invalidEach(`${path}.service.port`, service.port, portNumberErrors(service.port ?? HTTPS_PORT));
  if (service.path && !/^\/[\w./~-]*$/.test(service.path))
    findings.invalid(`${path}.service.path`, service.path, "must be a URL path that starts with a '/'");
}

function checkUrl(given: string, path: string, findings: Findings): void {
  const form = 'desired format: https://host[/path]';
  if (!URL.canParse(given)) {
    findings.required(path, `url must be a valid URL; ${form}`);
    return;
  }
  const { protocol, username, password, search, hash } = new URL(given);
  if (protocol !== 'https:')
    findings.invalid(path, protocol.slice(0, -1), `'https' is the only allowed URL scheme; ${form}`);
  if (username || password) findings.invalid(path, username, 'user information is not permitted in the URL');
  if (search) findings.invalid(path, search.slice(1), 'query parameters are not permitted in the URL');
  if (hash) findings.invalid(path, hash.slice(1), 'fragments are not permitted in the URL');
}

export function checkReviewVersions(
  versions: readonly string[] | undefined,
  path: string,
  findings: Findings,
): void {
  if (versions?.some((version) => REVIEW_VERSIONS.includes(version))) return;
  findings.invalid(path, versions ?? [], `must include at least one of ${REVIEW_VERSIONS.join(', ')}`);
}
