// The kubeconfigs of a cluster: the administrator's, with a client certificate, and a user's, with a token.
import { createPrivateKey } from 'node:crypto';
import { stringify } from 'yaml';
import { parseDocuments } from '../../schemas/manifest.ts';
import type { ApiCertificates } from './certificates.ts';

/** Entry names include the cluster's name, so that several kubeconfigs can be merged. */
export function kubeconfigText(cluster: string, server: string, certificates: ApiCertificates): string {
  const { authority, administrator } = certificates;
  const name = `troupe-${cluster}`;
  const user = `${name}-admin`;
  const base64 = (text: string) => Buffer.from(text).toString('base64');
  // fabric8 reads a key's algorithm from its PEM label, and takes every PKCS #8 key for RSA.
  const key = createPrivateKey(administrator.key).export({ type: 'sec1', format: 'pem' }) as string;
  return stringify(
    {
      apiVersion: 'v1',
      kind: 'Config',
      'current-context': name,
      contexts: [{ name, context: { cluster: name, user } }],
      clusters: [{ name, cluster: { server, 'certificate-authority-data': base64(authority) } }],
      users: [
        {
          name: user,
          user: {
            'client-certificate-data': base64(administrator.certificate),
            'client-key-data': base64(key),
          },
        },
      ],
    },
    { lineWidth: 0 },
  );
}

/** A kubeconfig with a bearer token, for the cluster in the administrator's kubeconfig. */
export function tokenKubeconfig(
  adminText: string,
  username: string,
  token: string,
  namespace?: string,
): string {
  const [cluster] = (
    parseDocuments(adminText, 'the kubeconfig')[0]!.value as { clusters: [{ name: string }] }
  ).clusters;
  const name = `${username}@${cluster.name}`;
  return stringify(
    {
      apiVersion: 'v1',
      kind: 'Config',
      'current-context': name,
      contexts: [{ name, context: { cluster: cluster.name, user: name, namespace } }],
      clusters: [cluster],
      users: [{ name, user: { token } }],
    },
    { lineWidth: 0, version: '1.1' },
  );
}
