// A small application for the dashboard's specs and screenshot, on simulated nodes.
import type { Client, ClusterOptions } from 'troupe';

export const SHOP_IMAGES: ClusterOptions['images'] = {
  'web:1': { run: { log: ['listening on :8080', '<img src=x onerror="document.title=1">'] } },
  'mailer:1': { exists: false },
};

function template(app: string, more: object = {}) {
  return { metadata: { labels: { app } }, spec: { containers: [{ name: app, image: `${app}:1`, ...more }] } };
}

function workload(kind: string, name: string, replicas: number, more: object = {}) {
  const spec = { replicas, selector: { matchLabels: { app: name } }, template: template(name), ...more };
  return { apiVersion: 'apps/v1', kind, metadata: { name, labels: { app: name } }, spec };
}

export const deployment = (name: string, replicas: number) => workload('Deployment', name, replicas);

const service = (name: string) => ({
  ...{ apiVersion: 'v1', kind: 'Service', metadata: { name } },
  spec: { selector: { app: name }, ports: [{ port: 80 }] },
});

export async function openShop(client: Client): Promise<void> {
  const claim = { accessModes: ['ReadWriteOnce'], resources: { requests: { storage: '1Gi' } } };
  const storage = {
    accessModes: claim.accessModes,
    capacity: { storage: '1Gi' },
    hostPath: { path: '/data' },
  };
  const objects = [
    { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } },
    { apiVersion: 'v1', kind: 'PersistentVolume', metadata: { name: 'disk-1' }, spec: storage },
    ...['web', 'api', 'db'].map(service),
    deployment('web', 3),
    deployment('api', 18),
    deployment('mailer', 1),
    workload('StatefulSet', 'db', 1, {
      serviceName: 'db',
      volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: claim }],
    }),
    workload('Deployment', 'reports', 1, {
      template: template('reports', { resources: { requests: { cpu: '64' } } }),
    }),
  ];
  await client.apply(objects as never, { namespace: 'shop' });
}
