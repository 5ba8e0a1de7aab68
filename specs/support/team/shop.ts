// A NATS service with a stream, its images, and callers whose logs show what each change of the cluster has cost.
import { cpSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { computerArchitecture, digestOf } from '../../../lab/registry/image.ts';
import { tarOfDirectory, tarOfFiles } from '../../../lab/registry/tar.ts';
import { addProgram } from '../image-programs.ts';

export const imageName = (release: string) => `localhost/prices:${release}`;

/** Writes `RELEASE.tar` for each release, as `docker save` does. They share the layer with Node.js. */
export async function saveImages(folder: string, releases: readonly string[]): Promise<void> {
  const root = join(folder, 'base');
  addProgram(root, 'node', process.execPath);
  for (const name of ['@nats-io', 'tweetnacl'])
    cpSync(join('node_modules', name), join(root, 'app/node_modules', name), { recursive: true });
  const base = await tarOfDirectory(root);
  const json = (name: string, value: unknown) => ({ name, body: Buffer.from(JSON.stringify(value)) });
  for (const release of releases) {
    const app = await tarOfFiles([
      { name: 'app/shop.mjs', body: readFileSync(join(__dirname, 'shop.mjs')) },
      { name: 'app/release', body: Buffer.from(release) },
    ]);
    const archive = await tarOfFiles([
      { name: 'base.tar', body: base },
      { name: 'app.tar', body: app },
      json('config.json', {
        architecture: computerArchitecture(),
        os: 'linux',
        config: { Env: ['PATH=/usr/bin'], WorkingDir: '/app', Entrypoint: ['node', 'shop.mjs'] },
        rootfs: { type: 'layers', diff_ids: [base, app].map((layer) => digestOf(layer)) },
      }),
      json('manifest.json', [
        { Config: 'config.json', RepoTags: [imageName(release)], Layers: ['base.tar', 'app.tar'] },
      ]),
    ]);
    writeFileSync(join(folder, `${release}.tar`), archive);
  }
}

export const serviceManifest = (release: string) => `apiVersion: jetstream.troupe.dev/v1
kind: NatsStream
metadata: { name: orders }
spec: { name: ORDERS, subjects: [orders.>] }
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: prices
  annotations: { nats.troupe.dev/subscribe: prices.get }
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: caller
  annotations: { nats.troupe.dev/publish: "prices.get, orders.new" }
---
apiVersion: apps/v1
kind: Deployment
metadata: { name: prices }
spec:
  replicas: 2
  selector: { matchLabels: { app: prices } }
  template:
    metadata: { labels: { app: prices } }
    spec:
      serviceAccountName: prices
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: DoNotSchedule
          labelSelector: { matchLabels: { app: prices } }
      readinessGates: [{ conditionType: nats.troupe.dev/subscribed }]
      containers: [{ name: main, image: "${imageName(release)}", args: [prices] }]
`;

/** The caller on a node, with a volume of that node. It logs to `caller-NODE.log` in `folder`. */
export const callerManifest = (node: string, folder: string) => `apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: caller-${node} }
spec: { accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } } }
---
apiVersion: v1
kind: Pod
metadata: { name: caller-${node} }
spec:
  serviceAccountName: caller
  nodeSelector: { kubernetes.io/hostname: ${node} }
  volumes:
    - { name: out, hostPath: { path: "${folder}" } }
    - { name: data, persistentVolumeClaim: { claimName: caller-${node} } }
  containers:
    - name: main
      image: ${imageName('v1')}
      args: [caller]
      volumeMounts: [{ name: out, mountPath: /out }, { name: data, mountPath: /data }]
`;

export interface Entry {
  readonly at: number;
  readonly kind: 'reply' | 'ack' | 'failed reply' | 'failed ack' | 'disconnect';
  readonly value?: any;
}

export function callerLog(node: string, folder: string): Entry[] {
  const path = join(folder, `caller-${node}.log`);
  const lines = existsSync(path) ? readFileSync(path, 'utf8').split('\n').slice(0, -1) : [];
  return lines.map((line) => JSON.parse(line));
}

/** The worst of all callers. */
export interface Cost {
  /** The longest time between two replies of the service, and between two acknowledgements of the stream. */
  readonly replyGapMs: number;
  readonly ackGapMs: number;
  readonly disconnects: number;
  readonly failures: readonly string[];
}

export function costSince(since: number, logs: readonly Entry[][]): Cost {
  const gaps = (kind: string) =>
    logs.flatMap((log) => {
      const times = log.filter((entry) => entry.kind === kind).map(({ at }) => at);
      return times.slice(1).flatMap((at, index) => (at >= since ? at - times[index]! : []));
    });
  const recent = logs.map((log) => log.filter(({ at }) => at >= since));
  const failed = recent.flat().filter(({ kind }) => kind.startsWith('failed'));
  return {
    replyGapMs: Math.max(...gaps('reply')),
    ackGapMs: Math.max(...gaps('ack')),
    disconnects: Math.max(...recent.map((log) => log.filter(({ kind }) => kind === 'disconnect').length)),
    failures: [...new Set(failed.map(({ kind, value }) => `${kind}: ${value}`))],
  };
}
