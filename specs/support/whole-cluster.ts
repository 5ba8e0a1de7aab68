// One interface for the clusters of `troupe up` and of `startCluster`, and an application that uses most of a cluster.
import { execFileSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import type { Client, ClusterOptions } from '../../index.ts';
import type { SimulatedNode } from '../../library/simulated-node.ts';
import { kubectl } from './kubectl.ts';
import { leftovers, startMirror, startRealCluster, troupe } from './real-cluster.ts';
import { testedLibrary } from './tested-package.ts';

type Runtime = 'simulated' | 'containerd';

export interface WholeCluster {
  readonly client: Client & { readonly nodes?: readonly SimulatedNode[] };
  /** Stops every process and container, and starts again from the directory. */
  restart(): Promise<void>;
  /** Resolves to a description of each leftover. */
  remove(): Promise<string[]>;
}

/** No other spec uses these ranges, so no other cluster on this machine has rules for them. */
const [NETWORK, NODE_PORTS, POOL] = ['10.113.0.0/24', '32400-32450', '192.0.2.208/29'];

export async function startWithUp(runtime: Runtime): Promise<WholeCluster> {
  const flags = [
    '--service-cluster-ip-range',
    NETWORK,
    '--service-node-port-range',
    NODE_PORTS,
    '--load-balancer-pool',
    POOL,
  ];
  const cluster = await startRealCluster({ runtime, flags });
  return {
    client: cluster.client,
    async restart() {
      expect(await troupe(['stop', '--directory', cluster.directory])).toMatchObject({ code: 0 });
      expect(await cluster.up()).toMatchObject({ code: 0 });
    },
    async remove() {
      await troupe(['down', '--yes', '--volumes', '--directory', cluster.directory]);
      return cluster.remove();
    },
  };
}

export async function startWithLibrary(runtime: Runtime): Promise<WholeCluster> {
  const { startCluster } = await testedLibrary();
  const directory = await mkdtemp('/tmp/troupe-spec-');
  const mirror = runtime === 'containerd' ? await startMirror() : undefined;
  const options: ClusterOptions = {
    runtime,
    directory,
    nats: 'embedded',
    api: true,
    defaultStorageClass: true,
    services: { network: NETWORK, nodePorts: NODE_PORTS },
    loadBalancerPool: POOL,
    ...(mirror
      ? { registryMirrors: { _default: mirror.url } }
      : { images: { busybox: { run: ({ name }) => (name === 'job' ? { exitAfterMs: 100 } : {}) } } }),
  };
  const cluster = {
    client: await startCluster(options),
    async restart(): Promise<void> {
      await cluster.client.close();
      cluster.client = await startCluster(options);
    },
    async remove(): Promise<string[]> {
      await cluster.client.close();
      await mirror?.stop();
      await (mirror
        ? troupe(['down', '--yes', '--volumes', '--directory', directory])
        : rm(directory, { recursive: true }));
      return leftovers(directory);
    },
  };
  return cluster;
}

/** The pod `tool` has the configuration, the claims and this machine's kubectl. */
export function application(namespace: string): string {
  const program = execFileSync('which', [kubectl], { encoding: 'utf8' }).trim();
  const object = (apiVersion: string, kind: string, name: string, rest: string) =>
    `{ apiVersion: ${apiVersion}, kind: ${kind}, metadata: { name: ${name}, namespace: ${namespace} }, ${rest} }`;
  const claim = 'accessModes: [ReadWriteOnce], resources: { requests: { storage: 1Mi } }';
  return [
    `{ apiVersion: v1, kind: Namespace, metadata: { name: ${namespace} } }`,
    `{ apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: { name: retain }, reclaimPolicy: Retain,
       provisioner: troupe.dev/local-path, volumeBindingMode: WaitForFirstConsumer }`,
    object('v1', 'ConfigMap', 'settings', 'data: { COLOR: blue }'),
    object('v1', 'Secret', 'login', 'stringData: { user: ada }'),
    object('v1', 'PersistentVolumeClaim', 'plain', `spec: { ${claim} }`),
    object('v1', 'PersistentVolumeClaim', 'kept', `spec: { ${claim}, storageClassName: retain }`),
    ...['ClusterIP', 'NodePort', 'LoadBalancer'].map((type) =>
      object(
        'v1',
        'Service',
        type.toLowerCase(),
        `spec: { type: ${type}, selector: { app: web }, ports: [{ port: 80 }] }`,
      ),
    ),
    object(
      'v1',
      'Service',
      'externalname',
      `spec: { type: ExternalName, externalName: clusterip.${namespace}.svc.cluster.local }`,
    ),
    object(
      'apps/v1',
      'Deployment',
      'web',
      `spec: { selector: { matchLabels: { app: web } }, template: {
        metadata: { labels: { app: web, version: one } },
        spec: { terminationGracePeriodSeconds: 1, containers: [{
          name: main, image: busybox, command: [sh, -c, 'echo $VERSION > /index.html; exec httpd -f -h /'],
          env: [{ name: VERSION, valueFrom: { fieldRef: { fieldPath: "metadata.labels['version']" } } }] }] } } }`,
    ),
    object(
      'batch/v1',
      'Job',
      'once',
      `spec: { template: { spec: { restartPolicy: Never, containers: [{ name: job, image: busybox, command: ['true'] }] } } }`,
    ),
    object(
      'v1',
      'Pod',
      'tool',
      `spec: { terminationGracePeriodSeconds: 1,
        containers: [{
          name: main, image: busybox, envFrom: [{ configMapRef: { name: settings } }],
          command: [sh, -c, 'echo started | tee -a /plain/starts /kept/starts; exec sleep 3600'],
          volumeMounts: [
            { name: login, mountPath: /login }, { name: plain, mountPath: /plain }, { name: kept, mountPath: /kept },
            { name: kubectl, mountPath: /bin/kubectl, readOnly: true },
            { name: lib, mountPath: /lib, readOnly: true }, { name: lib64, mountPath: /lib64, readOnly: true }] }],
        volumes: [
          { name: login, secret: { secretName: login } },
          { name: plain, persistentVolumeClaim: { claimName: plain } },
          { name: kept, persistentVolumeClaim: { claimName: kept } },
          { name: kubectl, hostPath: { path: '${program}' } },
          { name: lib, hostPath: { path: /lib } }, { name: lib64, hostPath: { path: /lib64 } }] }`,
    ),
  ].join('\n---\n');
}
