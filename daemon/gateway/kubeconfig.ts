// The kubeconfig of a cluster: where its HTTPS API is, and who asks. Whoever can read it is an administrator.
import { stringify } from 'yaml';
import type { ApiCertificates } from './certificates.ts';

/** Names in it are the cluster's own, so that several can be merged. */
export function kubeconfigText(cluster: string, server: string, certificates: ApiCertificates): string {
  const { authority, administrator } = certificates;
  const name = `troupe-${cluster}`;
  const user = `${name}-admin`;
  const base64 = (text: string) => Buffer.from(text).toString('base64');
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
            'client-key-data': base64(administrator.key),
          },
        },
      ],
    },
    { lineWidth: 0 },
  );
}
