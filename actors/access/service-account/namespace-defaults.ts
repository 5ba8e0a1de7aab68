// The objects that every namespace creates and restores: the `default` ServiceAccount and the ConfigMap
// `kube-root-ca.crt`.
import { keyOf } from '../../../messaging/identity.ts';
import { configMapKind } from '../../../schemas/config-map.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { DEFAULT_ACCOUNT, ROOT_CA, serviceAccountKind } from '../../../schemas/service-account.ts';
import { createObject, type Watch, type Write } from '../../resources/index.ts';
import type { View } from '../../runtime/index.ts';
import { ROOT_CA_RECORD, rootCaOf } from './root-ca.ts';

export const DEFAULTS_WATCHES: readonly Watch<KubeObject>[] = [
  {
    kind: serviceAccountKind,
    references: ({ metadata }) => [{ namespace: metadata.name, name: DEFAULT_ACCOUNT }],
  },
  { kind: configMapKind, references: ({ metadata }) => [{ namespace: metadata.name, name: ROOT_CA }] },
  {
    source: ({ view }, notify) =>
      view.onChange(() => {
        for (const { key } of view.all('namespaces')) notify(key);
      }, [ROOT_CA_RECORD.plural]),
  },
];

export function defaultAccount(namespace: string): KubeObject {
  return { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: DEFAULT_ACCOUNT, namespace } };
}

export function missingDefaults(namespace: string, view: View): Write[] {
  const account = createObject(serviceAccountKind, defaultAccount(namespace));
  return [...(view.get(account.key) ? [] : [account]), ...rootCaWrites(namespace, view)];
}

function rootCaWrites(namespace: string, view: View): Write[] {
  const certificate = rootCaOf(view);
  const metadata = { name: ROOT_CA, namespace };
  const key = keyOf({ plural: configMapKind.plural, namespace, name: ROOT_CA });
  const stored = view.get(key)?.record.object;
  if (certificate === undefined || stored?.immutable || stored?.data?.['ca.crt'] === certificate) return [];
  const data = { 'ca.crt': certificate };
  if (stored) return [{ key, type: 'object.patch', body: { data } }];
  return [createObject(configMapKind, { apiVersion: 'v1', kind: 'ConfigMap', metadata, data })];
}
