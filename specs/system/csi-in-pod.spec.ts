// A CSI driver that mounts from a privileged pod, as third-party drivers do. Its gRPC server runs in this process
// and executes `mount` in the pod.
import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { Server } from '@grpc/grpc-js';
import { csiServices } from '../../drivers/storage/csi/driver.ts';
import { type Message, serve } from '../../examples/csi-loop/server.ts';
import { mount, mountsBelow, unmount } from '../../messaging/system/mounts.ts';
import type { KubeObject } from '../../schemas/object.ts';
import { OCI_RUNTIMES } from '../support/containerd-2.ts';
import { waitLimit } from '../support/load.ts';
import { type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';

const DRIVER = 'in-pod.example.com';
const WITHIN_MS = 60_000;
const WITHIN = waitLimit(WITHIN_MS);
const IMAGE = { name: 'main', image: 'busybox', imagePullPolicy: 'IfNotPresent' };

let cluster: RealCluster;
let server: Server;
let volumes: string;
let disk: string;
/** The pod in which the driver mounts. */
let plugin: string;
let parameters: Message;

async function exec(pod: string, script: string): Promise<string> {
  const { code, stdout, stderr } = await cluster.troupe('exec', pod, '--', 'sh', '-c', script);
  if (code !== 0) throw new Error(stderr);
  return stdout;
}

const create = (kind: string, name: string, rest: object, apiVersion = 'v1') =>
  cluster.client.create({ apiVersion, kind, metadata: { name }, ...rest } as KubeObject);
const running = (name: string) =>
  cluster.client.pod(name).until(({ status }) => status?.phase === 'Running', WITHIN);

async function remove(name: string): Promise<void> {
  await cluster.client.pod(name).delete();
  await cluster.client.pod(name).untilGone(WITHIN);
}

async function startPlugin(
  name: string,
  mountPropagation: string,
  runtimeClassName?: string,
  path = volumes,
): Promise<void> {
  const volumeMounts = [
    { name: 'pods', mountPath: path, mountPropagation },
    { name: 'disk', mountPath: '/disk' },
  ];
  const spec = {
    runtimeClassName,
    terminationGracePeriodSeconds: 1,
    volumes: [
      { name: 'pods', hostPath: { path } },
      { name: 'disk', hostPath: { path: disk } },
    ],
    containers: [
      { ...IMAGE, command: ['sleep', '600'], securityContext: { privileged: true }, volumeMounts },
    ],
  };
  await create('Pod', name, { spec });
  await running(name);
  plugin = name;
}

function createApp(
  name: string,
  source: object = { persistentVolumeClaim: { claimName: 'data' } },
): Promise<unknown> {
  const volumeMounts = [
    { name: 'data', mountPath: '/all' },
    { name: 'data', mountPath: '/db', subPath: 'db' },
  ];
  const spec = {
    terminationGracePeriodSeconds: 1,
    securityContext: { fsGroup: 2000 },
    volumes: [{ name: 'data', ...source }],
    containers: [{ ...IMAGE, command: ['sleep', '600'], volumeMounts }],
  };
  return create('Pod', name, { spec });
}

function serveDriver(socket: string, name = DRIVER): Promise<Server> {
  const { csi, pluginregistration } = csiServices();
  const none = () => ({});
  const inPlugin = (script: string) => exec(plugin, script).then(none);
  const registration = {
    getInfo: () => ({ type: 'CSIPlugin', name }),
    notifyRegistrationStatus: none,
  };
  const identity = {
    getPluginInfo: () => ({ name }),
    getPluginCapabilities: () => ({ capabilities: [{ service: { type: 'CONTROLLER_SERVICE' } }] }),
  };
  const controller = {
    controllerGetCapabilities: () => ({ capabilities: [{ rpc: { type: 'CREATE_DELETE_VOLUME' } }] }),
    createVolume(request: Message) {
      parameters = request.parameters;
      return { volume: { volumeId: request.name } };
    },
  };
  const node = {
    nodeGetInfo: () => ({ nodeId: 'n1' }),
    nodeGetCapabilities: none,
    nodePublishVolume: ({ targetPath: at }: Message) =>
      inPlugin(`mkdir -p ${at}; grep -q ' ${at} ' /proc/mounts || mount --bind /disk ${at}`),
    nodeUnpublishVolume: ({ targetPath: at }: Message) => inPlugin(`umount ${at}; rm -rf ${at}`),
  };
  return serve(socket, [
    [pluginregistration.Registration, registration],
    [csi.v1.Identity, identity],
    [csi.v1.Controller, controller],
    [csi.v1.Node, node],
  ]);
}

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
  volumes = join(cluster.directory, 'node/volumes');
  disk = await mkdtemp('/tmp/troupe-driver-');
  server = await serveDriver(join(cluster.directory, 'node/plugins_registry/driver.sock'));
  await create('StorageClass', 'in-pod', { provisioner: DRIVER }, 'storage.k8s.io/v1');
  const resources = { requests: { storage: '1Mi' } };
  const spec = { storageClassName: 'in-pod', accessModes: ['ReadWriteOnce'], resources };
  await create('PersistentVolumeClaim', 'data', { spec });
}, 90_000);

afterAll(async () => {
  server?.forceShutdown();
  const left = await cluster?.remove();
  if (disk) await rm(disk, { recursive: true });
  expect(left).toEqual([]);
}, 60_000);

test('a pod does not start while its volume is not mounted on the node', async () => {
  await startPlugin('private', 'None');
  await createApp('early');
  const event = /FailedMount .*CSI driver in-pod.example.com reported success, but nothing is mounted at/;
  const hasEvent = async () => event.test((await cluster.troupe('describe', 'pod', 'early')).stdout);
  await until('the pod has the Event', async () => (await hasEvent()) || undefined, WITHIN_MS);
  expect((await cluster.client.pod('early').get()).status?.phase).toBe('Pending');
  await remove('early');
  await remove('private');
}, 120_000);

test('CreateVolume gets the names of the claim and the volume', () => {
  expect(parameters).toEqual({
    'csi.storage.k8s.io/pvc/name': 'data',
    'csi.storage.k8s.io/pvc/namespace': 'default',
    'csi.storage.k8s.io/pv/name': expect.stringMatching(/^pvc-/),
  });
});

test.each(OCI_RUNTIMES)(
  '%s: subPath and fsGroup apply to the volume, and its mount outlives the driver pod',
  async (runtime) => {
    await startPlugin(`${runtime}-1`, 'Bidirectional', runtime);
    await createApp('app');
    await running('app');
    const mounts = await mountsBelow(volumes);
    await startPlugin(`${runtime}-2`, 'Bidirectional', runtime);
    await remove(`${runtime}-1`);
    expect(await mountsBelow(volumes)).toEqual(expect.arrayContaining(mounts));
    expect(await exec('app', `echo ${runtime} > /db/row; stat -c %g /all`)).toBe('2000\n');
    await remove('app');
    expect(await readFile(join(disk, 'db/row'), 'utf8')).toBe(`${runtime}\n`);
    expect(await mountsBelow(join(volumes, 'claims'))).toEqual([]);
  },
  120_000,
);

test("a driver that was deployed for kubelet mounts at kubelet's path, inside the node's own directory", async () => {
  const driver = 'kubelet.example.com';
  const previous = plugin;
  const second = await serveDriver(join(volumes, 'plugins_registry/driver.sock'), driver);
  try {
    await startPlugin('for-kubelet', 'Bidirectional', undefined, '/var/lib/kubelet/pods');
    await createApp('inline', { csi: { driver } });
    const { metadata } = await running('inline');
    const target = `pods/${metadata.uid}/volumes/kubernetes.io~csi/data/mount`;
    expect(await exec('inline', 'cat /db/row')).toBe('runc\n');
    expect(await exec(plugin, `cat /var/lib/kubelet/${target}/db/row`)).toBe('runc\n');
    expect(await mountsBelow(volumes)).toContain(join(volumes, target));
    expect(existsSync(`/var/lib/kubelet/pods/${metadata.uid}`)).toBe(false);
    const { items } = await cluster.client.resource('csinodes').list();
    expect(items[0]?.spec?.drivers?.map(({ name }) => name)).toEqual([DRIVER, driver]);
    await remove('inline');
    expect(await readFile(join(disk, 'db/row'), 'utf8')).toBe('runc\n');
  } finally {
    second.forceShutdown();
    plugin = previous;
  }
}, 120_000);

test("a pod finds its log and its emptyDir at kubelet's paths", async () => {
  const paths = ['/var/log/pods', '/var/log/containers', '/var/lib/kubelet/pods'];
  const hostPaths = paths.map((path, index) => ({
    name: `v${index}`,
    hostPath: { path, type: 'Directory' },
  }));
  const volumeMounts = [
    { name: 'scratch', mountPath: '/scratch' },
    ...hostPaths.map(({ name, hostPath }) => ({ name, mountPath: hostPath.path, readOnly: true })),
  ];
  const command = ['sh', '-c', 'echo found | tee /scratch/file; exec sleep 600'];
  const spec = {
    terminationGracePeriodSeconds: 1,
    volumes: [{ name: 'scratch', emptyDir: {} }, ...hostPaths],
    containers: [{ ...IMAGE, command, volumeMounts }],
  };
  await create('Pod', 'collector', { spec });
  const { uid } = (await running('collector')).metadata;
  for (const file of [
    `/var/log/pods/default_collector_${uid}/main/0.log`,
    '/var/log/containers/collector_default_main-*.log',
    `/var/lib/kubelet/pods/${uid}/volumes/kubernetes.io~empty-dir/scratch/file`,
  ]) {
    const read = () => exec('collector', `grep -c found ${file}`).catch(() => undefined);
    expect(await until(`${file} has the line`, read, WITHIN_MS)).toBe('1\n');
  }
  await remove('collector');
  const links = async () => (await readdir(join(cluster.directory, 'node/agent/log-links'))).join();
  await until(
    'its link is removed',
    async () => !(await links()).includes('collector') || undefined,
    WITHIN_MS,
  );
}, 120_000);

test('a pod whose inline volume names a missing driver can be deleted', async () => {
  await createApp('typo', { csi: { driver: 'absent.example.com' } });
  const hasEvent = async () =>
    /FailedMount .*not found in the list/.test((await cluster.troupe('describe', 'pod', 'typo')).stdout);
  await until('the pod has the Event', async () => (await hasEvent()) || undefined, WITHIN_MS);
  await remove('typo');
  expect(await readdir(join(cluster.directory, 'node/agent/storage'))).toEqual([]);
}, 120_000);

test('down deletes no data on a published volume or below a mount inside a local volume', async () => {
  await createApp('last');
  await running('last');
  const point = join(cluster.directory, 'node/persistent/local-path/pvc-1/mounted');
  await mkdir(point, { recursive: true });
  await mount('-t', 'tmpfs', 'tmpfs', point);
  try {
    await writeFile(join(point, 'file'), 'kept');
    const { code, stderr } = await troupe(['down', '--yes', '--volumes', '--directory', cluster.directory]);
    expect([code, stderr]).toEqual([1, expect.stringContaining(`${point} is still mounted`)]);
    expect(await readFile(join(point, 'file'), 'utf8')).toBe('kept');
    expect(await readFile(join(disk, 'db/row'), 'utf8')).toBe('runc\n');
  } finally {
    await unmount(point);
    await rm(join(point, '..'), { recursive: true });
  }
}, 120_000);
