// The objects that the rows send. Each call gives an object another label, so that no write is a no-op.
import { randomBytes } from 'node:crypto';
import { uniqueName } from './row.ts';

const RESOURCES = { requests: { cpu: '10m', memory: '16Mi' } };
/** As in a release of Helm: 500 KB of base64, which a Secret encodes again. */
const RELEASE = btoa(randomBytes(375_000).toString('base64'));

export function range<T>(length: number, make: (index: number) => T): T[] {
  return Array.from({ length }, (_, index) => make(index));
}

function metadataOf(name: string): object {
  return { name, labels: { turn: uniqueName() } };
}

export function configMap(name = uniqueName()): object {
  const data = { colour: 'blue', size: '12', note: 'x'.repeat(200) };
  return { apiVersion: 'v1', kind: 'ConfigMap', metadata: metadataOf(name), data };
}

export function largeSecret(name = uniqueName()): object {
  return { metadata: metadataOf(name), type: 'helm.sh/release.v1', data: { release: RELEASE } };
}

export function pod(spec: object, labels: object = {}): object {
  const containers = [{ name: 'main', image: 'web', ports: [{ containerPort: 80 }], resources: RESOURCES }];
  return { metadata: { name: uniqueName(), labels }, spec: { containers, ...spec } };
}

export function unscheduledPod(): object {
  return pod({ schedulerName: 'none' });
}

/** 7 KB, as a chart renders it. It has no pods. */
export function largeDeployment(name: string): object {
  const probe = { httpGet: { path: '/healthz', port: 8080 }, periodSeconds: 5 };
  const containers = range(3, (index) => ({
    name: `c${index}`,
    image: 'registry.example/shop/web:1.2.3',
    args: range(6, (at) => `--flag-${at}=value`),
    ports: [{ name: `http${index}`, containerPort: 8080 + index }],
    env: range(25, (at) => ({ name: `SETTING_${at}`, value: `some value ${at}` })),
    resources: RESOURCES,
    readinessProbe: probe,
    livenessProbe: probe,
    volumeMounts: range(4, (at) => ({ name: `v${at}`, mountPath: `/mnt/${at}` })),
    securityContext: { runAsNonRoot: true, capabilities: { drop: ['ALL'] } },
  }));
  const volumes = range(4, (at) => ({ name: `v${at}`, configMap: { name: `settings-${at}` } }));
  const labels = { app: name };
  const template = { metadata: { labels }, spec: { containers, volumes } };
  const spec = { replicas: 0, selector: { matchLabels: labels }, template };
  return { apiVersion: 'apps/v1', kind: 'Deployment', metadata: metadataOf(name), spec };
}
