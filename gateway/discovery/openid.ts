// OpenID discovery of the ServiceAccount issuer, with which other services verify tokens without a TokenReview.

import type { Client } from '../../client/index.ts';
import { ACCESS_VERB, type IssuerKeys } from '../../messaging/access.ts';
import type { JsonResponse } from '../responses.ts';

export const CONFIGURATION_PATH = '/.well-known/openid-configuration';
export const KEYS_PATH = '/openid/v1/jwks';

const headers = { 'Cache-Control': 'public, max-age=3600' };

export async function openidConfiguration(client: Client): Promise<JsonResponse> {
  const { issuer, keys } = await readKeys(client);
  const value = {
    issuer,
    jwks_uri: `${issuer}${KEYS_PATH}`,
    response_types_supported: ['id_token'],
    subject_types_supported: ['public'],
    id_token_signing_alg_values_supported: keys.map(({ alg }) => alg),
  };
  return { value, headers };
}

export async function openidKeys(client: Client): Promise<JsonResponse> {
  return { value: { keys: (await readKeys(client)).keys }, type: 'application/jwk-set+json', headers };
}

async function readKeys({ raw }: Client): Promise<IssuerKeys> {
  return (await raw.ask(ACCESS_VERB, { plural: 'keys', namespace: '', name: '' }, { body: {} }))
    .value as IssuerKeys;
}
