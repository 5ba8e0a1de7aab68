// The kubeconfigs of a cluster: the administrator's, with a client certificate, and a user's, with a token.
import { createPrivateKey } from 'node:crypto';
import { stringify } from 'yaml';
import { NATS_EXTENSION } from '../../messaging/access.ts';
import { parseDocuments } from '../../schemas/manifest.ts';
import type { NatsExtension } from '../user-context.ts';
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

interface ClusterEntry {
  readonly name: string;
  readonly cluster: { readonly server: string };
}

export function clusterEntryOf(adminText: string): ClusterEntry {
  return (parseDocuments(adminText, 'the kubeconfig')[0]!.value as { clusters: [ClusterEntry] }).clusters[0];
}

interface TokenUser {
  readonly username: string;
  readonly token: string;
  readonly namespace?: string;
  readonly nats?: NatsExtension;
}

/** The extension is the user's, because a merge with the administrator's kubeconfig keeps only one cluster entry. */
export function tokenKubeconfig(
  cluster: ClusterEntry,
  { username, token, namespace, nats }: TokenUser,
): string {
  const extensions = nats && [{ name: NATS_EXTENSION, extension: nats }];
  const name = `${username}@${cluster.name}`;
  return stringify(
    {
      apiVersion: 'v1',
      kind: 'Config',
      'current-context': name,
      contexts: [{ name, context: { cluster: cluster.name, user: name, namespace } }],
      clusters: [cluster],
      users: [{ name, user: { token, extensions } }],
    },
    { lineWidth: 0, version: '1.1' },
  );
}
