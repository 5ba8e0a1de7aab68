// Publishes the ConfigMap from which extension API servers and controllers learn how to authenticate requests.
import type { Client } from '../../client/index.ts';
import { type ApiCertificates, PROXY_NAME } from './certificates.ts';

export async function publishAuthentication(
  client: Client,
  { authority, proxyAuthority }: ApiCertificates,
): Promise<void> {
  const id = { plural: 'configmaps', namespace: 'kube-system', name: 'extension-apiserver-authentication' };
  const data = {
    'client-ca-file': authority,
    'requestheader-client-ca-file': proxyAuthority,
    'requestheader-allowed-names': JSON.stringify([PROXY_NAME]),
    'requestheader-username-headers': '["X-Remote-User"]',
    'requestheader-group-headers': '["X-Remote-Group"]',
    'requestheader-extra-headers-prefix': '["X-Remote-Extra-"]',
  };
  const options = { serverSide: true, force: true, fieldManager: 'troupe-gateway' };
  await client.raw.ask('apply', id, { body: { apiVersion: 'v1', kind: 'ConfigMap', data }, options });
}
