// The requests that a CSI driver receives over a real socket: secrets, their redaction in errors, and inline volumes.
import { mkdir, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Server } from '@grpc/grpc-js';
import { inlineVolumeOf } from '../../../../actors/node/agent/storage/claims.ts';
import { podAttributes } from '../../../../actors/node/agent/storage/driver-settings.ts';
import type { NodeVolume } from '../../../../actors/node/ports/storage.ts';
import { VolumeProblem } from '../../../../actors/node/ports/volumes.ts';
import { type CsiDriver, csiServices, registerCsiPlugin } from '../../../../drivers/storage/csi/driver.ts';
import { DriverSecrets } from '../../../../drivers/storage/csi/secrets.ts';
import { CsiVolumes } from '../../../../drivers/storage/csi/volumes.ts';
import { type Message, type RpcHandlers, serve } from '../../../../examples/csi-loop/server.ts';
import { systemClock } from '../../../../messaging/system/index.ts';
import { aPod } from '../../../support/fake-host.ts';

const CALLS = {
  Controller: [
    'createVolume',
    'deleteVolume',
    'controllerPublishVolume',
    'controllerUnpublishVolume',
    'controllerExpandVolume',
  ],
  Node: [
    'nodeStageVolume',
    'nodeUnstageVolume',
    'nodePublishVolume',
    'nodeUnpublishVolume',
    'nodeExpandVolume',
  ],
};

let root: string;
let server: Server;
let driver: CsiDriver;
/** The driver's current capabilities. */
let currentCapabilities: CsiDriver['capabilities'];
let volumes: CsiVolumes;
/** The calls that the driver received, in order. */
let requests: [string, Message][];
let nodeExpansionRequired = false;
let refusal: string | undefined;
/** The volume that CreateVolume returns. */
let created: Message | undefined;
/** The node that the driver has published the volume to. */
let holder: string | undefined;
/** Secrets in the namespace `default`, by name. */
let secrets: Record<string, string>;

const capabilities = (...types: string[]) => ({ capabilities: types.map((type) => ({ rpc: { type } })) });

function recording(names: readonly string[]): RpcHandlers {
  const handler = (name: string) => (request: Message) => {
    requests.push([name, request]);
    if (refusal !== undefined) throw new VolumeProblem(refusal);
    if (name === 'controllerUnpublishVolume' && request.nodeId === holder) holder = undefined;
    const isHeld = holder !== undefined && ['controllerPublishVolume', 'deleteVolume'].includes(name);
    if (isHeld) throw new VolumeProblem(`published at ${holder}`);
    if (name === 'controllerExpandVolume') return { capacityBytes: 128, nodeExpansionRequired };
    return name === 'createVolume' ? { volume: created } : {};
  };
  return Object.fromEntries(names.map((name) => [name, handler(name)]));
}

beforeAll(async () => {
  root = await mkdtemp(join(tmpdir(), 'troupe-csi-calls-'));
  const endpoint = join(root, 'driver.sock');
  const { csi, pluginregistration } = csiServices();
  const service = { service: { type: 'CONTROLLER_SERVICE' } };
  const identity = {
    getPluginInfo: () => ({ name: 'd' }),
    getPluginCapabilities: () => ({ capabilities: [service, { volumeExpansion: { type: 'OFFLINE' } }] }),
  };
  const controller = {
    ...recording(CALLS.Controller),
    controllerGetCapabilities: () => capabilities('CREATE_DELETE_VOLUME', 'PUBLISH_UNPUBLISH_VOLUME'),
  };
  const node = {
    ...recording(CALLS.Node),
    nodeGetInfo: () => ({ nodeId: 'n1', maxVolumesPerNode: 7 }),
    nodeGetCapabilities: () => capabilities('STAGE_UNSTAGE_VOLUME', 'EXPAND_VOLUME', 'GET_VOLUME_STATS'),
    nodeGetVolumeStats: () => ({
      usage: [
        { unit: 'INODES', used: 3, available: 7, total: 10 },
        { unit: 'BYTES', used: 4_096, total: 8_192 },
      ],
    }),
  };
  const registration = {
    getInfo: () => ({ type: 'CSIPlugin', name: 'd', endpoint }),
    notifyRegistrationStatus: () => ({}),
  };
  server = await serve(endpoint, [
    [csi.v1.Identity, identity],
    [csi.v1.Controller, controller],
    [csi.v1.Node, node],
    [pluginregistration.Registration, registration],
  ]);
  driver = (await registerCsiPlugin(endpoint, systemClock()))!;
});

afterAll(async () => {
  driver.close();
  server.forceShutdown();
  await rm(root, { recursive: true });
});

beforeEach(() => {
  requests = [];
  refusal = undefined;
  created = { volumeId: 'v' };
  holder = undefined;
  secrets = {};
  const reader = new DriverSecrets();
  reader.readFrom({
    async get({ name, namespace }) {
      const data = { word: Buffer.from(secrets[name] ?? '').toString('base64') };
      const exists = namespace === 'default' && name in secrets;
      return exists ? { apiVersion: 'v1', kind: 'Secret', metadata: { name }, data } : undefined;
    },
  });
  currentCapabilities = driver.capabilities;
  volumes = new CsiVolumes(() => ({ ...driver, capabilities: currentCapabilities }), reader);
});

const reference = (name: string) => ({ name, namespace: 'default' });
const callSummary = () => requests.map(([name, request]) => `${name} ${request.secrets?.word ?? ''}`.trim());
const paths = () => ({ staged: join(root, 'staged'), target: join(root, 'target') });

const volume: NodeVolume = {
  name: 'pv',
  source: {
    csi: {
      driver: 'd',
      volumeHandle: 'v',
      controllerPublishSecretRef: reference('attacher'),
      nodeStageSecretRef: reference('stager'),
      nodePublishSecretRef: reference('publisher'),
      nodeExpandSecretRef: reference('grower'),
    },
  },
  nodeExpansionBytes: 50,
  isBlock: false,
  mountOptions: [],
  accessModes: ['ReadWriteOnce'],
};

test('passes each call the Secret that the volume references for it', async () => {
  for (const name of ['attacher', 'stager', 'publisher', 'grower']) secrets[name] = `word-of-${name}`;
  await volumes.stage(volume, paths());
  await volumes.publish(volume, paths(), { isReadOnly: false });
  await volumes.unpublish(volume, paths());
  // If the Secret can no longer be read, the volume is detached without it.
  delete secrets.attacher;
  await volumes.unstage(volume, paths());
  expect(callSummary()).toEqual([
    'controllerPublishVolume word-of-attacher',
    'nodeStageVolume word-of-stager',
    'nodeExpandVolume word-of-grower',
    'nodePublishVolume word-of-publisher',
    'nodeUnpublishVolume',
    'nodeUnstageVolume',
    'controllerUnpublishVolume',
  ]);
});

test('expands the file system at the staging path, or at the target path if the driver does not stage', async () => {
  const plain = { ...volume, source: { csi: { driver: 'd', volumeHandle: 'v' } } };
  const { source } = plain;
  const at = paths();
  const expandAt = (where: Parameters<typeof volumes.expand>[1]) =>
    volumes.expand({ name: 'pv', provisioner: 'd', source, sizeBytes: 100 }, where);
  /** Returns the path and size of each NodeExpandVolume call since the last check. */
  const expansions = () => {
    const calls = requests.filter(([name]) => name === 'nodeExpandVolume');
    requests = [];
    return calls.map(([, { volumePath, stagingTargetPath, capacityRange }]) => [
      volumePath,
      stagingTargetPath,
      capacityRange?.requiredBytes,
    ]);
  };
  await volumes.stage(plain, at);
  await volumes.publish(plain, at, { isReadOnly: false });
  expect(expansions()).toEqual([[at.staged, at.staged, 50]]);
  await expandAt(at);
  expect(expansions()).toEqual([[at.staged, at.staged, 100]]);

  currentCapabilities = new Set(
    [...driver.capabilities].filter((one) => one !== 'node/STAGE_UNSTAGE_VOLUME'),
  );
  await volumes.stage(plain, at);
  expect(expansions()).toEqual([]);
  await volumes.publish(plain, at, { isReadOnly: false });
  expect(expansions()).toEqual([[at.target, '', 50]]);
  await volumes.publish(plain, at, { isReadOnly: true });
  expect(expansions()).toEqual([]);
  await mkdir(at.target);
  await expandAt(at);
  expect(expansions()).toEqual([[at.target, '', 100]]);
  await expandAt({ staged: at.staged });
  expect(expansions()).toEqual([]);
});

test('detaches a volume only from the machines that are reported as lost', async () => {
  const { source } = { source: { csi: { driver: 'd', volumeHandle: 'v' } } };
  holder = 'other';
  await expect(volumes.stage({ ...volume, source }, paths())).rejects.toThrow(
    'controllerPublishVolume: published at other',
  );
  const removal = { name: 'pv', provisioner: 'd', source };
  await expect(volumes.unprovision(removal)).rejects.toThrow('deleteVolume: published at other');
  expect(callSummary()).toEqual(['controllerPublishVolume', 'deleteVolume']);
  requests = [];
  await volumes.unprovision({
    ...removal,
    lostMachines: ['lost', 'other'],
    attachSecrets: { word: 'of-attacher' },
  });
  expect(callSummary()).toEqual([
    'controllerUnpublishVolume of-attacher',
    'controllerUnpublishVolume of-attacher',
    'deleteVolume',
  ]);
  expect(requests.map(([name, { nodeId }]) => [name, nodeId])).toEqual([
    ['controllerUnpublishVolume', 'lost'],
    ['controllerUnpublishVolume', 'other'],
    ['deleteVolume', undefined],
  ]);
});

test('reads volume usage from NodeGetVolumeStats', async () => {
  expect(await volumes.stats(volume, paths().target)).toEqual({
    capacityBytes: 8_192,
    availableBytes: 0,
    usedBytes: 4_096,
    inodes: 10,
    inodesFree: 7,
    inodesUsed: 3,
  });
});

test('reports a missing Secret without calling the driver', async () => {
  await expect(volumes.publish(volume, paths(), { isReadOnly: false })).rejects.toThrow(
    'fetching NodePublishSecretRef default/publisher failed: secrets "publisher" not found',
  );
  expect(requests).toEqual([]);
});

const provisionRequest = {
  name: 'pvc-1',
  provisioner: 'd',
  parameters: { 'csi.storage.k8s.io/provisioner-secret-name': 'maker', type: 'ssd' },
  sizeBytes: 100,
  accessModes: ['ReadWriteOnce'],
  volumeMode: 'Filesystem' as const,
  secrets: { word: 'correct-horse' },
};

test('deletes a volume that is too small, and fails with a retryable error if it has no ID', async () => {
  created = { volumeId: 'v', capacityBytes: 99 };
  await expect(volumes.provision(provisionRequest)).rejects.toThrow(
    'created volume capacity 99 less than requested capacity 100',
  );
  expect(callSummary()).toEqual(['createVolume correct-horse', 'deleteVolume correct-horse']);
  created = undefined;
  const nameless = { code: 'INTERNAL', message: 'createVolume: the driver returned no volume ID' };
  await expect(volumes.provision(provisionRequest)).rejects.toMatchObject(nameless);
});

test('uses the topology that the driver reports, or none', async () => {
  expect(await volumes.provision(provisionRequest)).toMatchObject({ done: true, isOnNode: false });
  const zones = ['a', 'b'].map((zone) => ({ 'example.com/zone': zone }));
  created = { volumeId: 'v', accessibleTopology: [...zones, {}].map((segments) => ({ segments })) };
  expect(await volumes.provision(provisionRequest)).toMatchObject({ isOnNode: false, topology: zones });
});

test('redacts secrets from driver errors', async () => {
  refusal = 'login with correct-horse failed';
  await expect(volumes.provision(provisionRequest)).rejects.toThrow(
    /^createVolume: login with \[hidden\] failed$/,
  );
  expect(requests[0]![1]).toMatchObject({ parameters: { type: 'ssd' }, secrets: { word: 'correct-horse' } });
});

test('CreateVolume gets the names of the claim and the volume, and no other reserved parameter', async () => {
  const parameters = { ...provisionRequest.parameters, 'csi.storage.k8s.io/pvc/name': 'other' };
  await volumes.provision({ ...provisionRequest, parameters, claim: { name: 'data', namespace: 'shop' } });
  expect(requests[0]![1].parameters).toEqual({
    type: 'ssd',
    'csi.storage.k8s.io/pv/name': 'pvc-1',
    'csi.storage.k8s.io/pvc/name': 'data',
    'csi.storage.k8s.io/pvc/namespace': 'shop',
  });
});

test('publishes an inline ephemeral volume with pod info, without staging or attaching it', async () => {
  secrets.login = 'word';
  const csi = { driver: 'd', volumeAttributes: { size: '1Mi' }, nodePublishSecretRef: { name: 'login' } };
  const inline = inlineVolumeOf(aPod('web'), { name: 'scratch', csi })!;
  await volumes.stage(inline, paths());
  await volumes.publish(inline, paths(), {
    isReadOnly: true,
    attributes: podAttributes(aPod('web'), inline),
  });
  await volumes.unpublish(inline, paths());
  await volumes.unstage(inline, paths());
  expect(callSummary()).toEqual(['nodePublishVolume word', 'nodeUnpublishVolume']);
  expect(requests[0]![1]).toMatchObject({
    volumeId: 'uid-web-scratch',
    stagingTargetPath: '',
    readonly: true,
    volumeContext: {
      size: '1Mi',
      'csi.storage.k8s.io/ephemeral': 'true',
      'csi.storage.k8s.io/pod.name': 'web',
      'csi.storage.k8s.io/pod.namespace': 'default',
      'csi.storage.k8s.io/pod.uid': 'uid-web',
      'csi.storage.k8s.io/serviceAccount.name': 'default',
    },
  });
});

test('does not attach a volume whose CSIDriver has attachRequired: false', async () => {
  const csi = { driver: 'd', volumeHandle: 'v' };
  const plain = {
    ...volume,
    source: { csi },
    nodeExpansionBytes: undefined,
    driverSettings: { attachRequired: false },
  };
  await volumes.stage(plain, paths());
  await volumes.unstage(plain, paths());
  expect(callSummary()).toEqual(['nodeStageVolume', 'nodeUnstageVolume']);
});

test('redacts ServiceAccount tokens in errors', async () => {
  refusal = 'header.claims.signature has expired';
  const inline = inlineVolumeOf(aPod('web'), { name: 'scratch', csi: { driver: 'd' } })!;
  const attributes = {
    'csi.storage.k8s.io/serviceAccount.tokens': '{"vault":{"token":"header.claims.signature"}}',
  };
  const published = volumes.publish(inline, paths(), { isReadOnly: true, attributes });
  await expect(published).rejects.toThrow(/^nodePublishVolume: (?!header).* has expired$/);
});

describe('driver capabilities', () => {
  const csi = { driver: 'd', volumeHandle: 'v' };
  const plain = { ...volume, source: { csi }, nodeExpansionBytes: undefined };
  const expansion = { name: 'pv', provisioner: 'd', source: { csi }, sizeBytes: 100 };
  beforeEach(() => {
    currentCapabilities = new Set([...currentCapabilities, 'controller/EXPAND_VOLUME']);
  });

  test('the volume limit comes from NodeGetInfo', () => {
    expect(driver.maxVolumes).toBe(7);
  });

  test('an ordinary mount does not expand the volume', async () => {
    await volumes.stage(plain, paths());
    await volumes.publish(plain, paths(), { isReadOnly: false });
    expect(callSummary()).toEqual(['controllerPublishVolume', 'nodeStageVolume', 'nodePublishVolume']);
  });

  test.each([true, false])('a read-only attach requires PUBLISH_READONLY: %s', async (isSupported) => {
    if (isSupported) currentCapabilities = new Set([...currentCapabilities, 'controller/PUBLISH_READONLY']);
    const readOnly = { ...plain, source: { csi: { ...csi, readOnly: true } } };
    await volumes.stage(readOnly, paths());
    await volumes.publish(readOnly, paths(), { isReadOnly: false });
    expect(requests.map(([, request]) => request.readonly)).toEqual([isSupported, undefined, true]);
  });

  test.each([true, false])(
    'expands on the node only if node_expansion_required is set: %s',
    async (isRequired) => {
      nodeExpansionRequired = isRequired;
      const answer = await volumes.expand(expansion, { staged: root });
      expect(answer).toEqual({
        done: true,
        capacityBytes: 128,
        ...(isRequired && { isExpandedOnNode: true }),
      });
      expect(requests.map(([, request]) => request.capacityRange.requiredBytes)).toEqual(
        isRequired ? [100, 128] : [100],
      );
      const unmounted = await volumes.expand(expansion, { staged: join(root, 'absent') });
      expect(unmounted.isNodeExpansionDeferred ?? false).toBe(isRequired);
    },
  );

  test('a driver with only offline expansion gets no ControllerExpandVolume call while the volume is attached', async () => {
    const attached = { ...expansion, isAttached: true };
    await expect(volumes.expand(attached, { staged: root })).rejects.toThrow('only offline expansion');
    await volumes.expand({ ...attached, deferredBytes: 128 }, { staged: root });
    expect(callSummary()).toEqual(['nodeExpandVolume']);
  });

  test('an expansion that the mount has done is finished, although the driver refuses a volume in use', async () => {
    const pending = { ...expansion, deferredBytes: 128 };
    const at = paths();
    await volumes.stage({ ...plain, name: expansion.name, nodeExpansionBytes: 128 }, at);
    refusal = 'the volume is in use';
    expect(await volumes.expand(pending, at)).toMatchObject({ done: true, isExpandedOnNode: true });
    expect(await volumes.expand({ ...pending, deferredBytes: 256 }, at)).toMatchObject({
      done: false,
      isInUse: true,
    });
  });

  test('a read-only volume is not expanded on the node', async () => {
    const source = { csi: { ...csi, readOnly: true } };
    const answer = await volumes.expand({ ...expansion, source, deferredBytes: 128 }, { staged: root });
    expect([answer.isNodeExpansionDeferred, requests]).toEqual([true, []]);
  });

  test('a block volume is expanded at its device', async () => {
    const block = { ...plain, isBlock: true, nodeExpansionBytes: 128 };
    const at = paths();
    await volumes.stage(block, at);
    await volumes.publish(block, at, { isReadOnly: false });
    expect(callSummary().slice(2)).toEqual(['nodePublishVolume', 'nodeExpandVolume']);
    expect(requests[3]![1]).toMatchObject({
      volumePath: at.target,
      stagingTargetPath: at.staged,
      volumeCapability: { accessType: 'block' },
    });
  });

  test('expansion fails if the driver does not support it', async () => {
    currentCapabilities = new Set();
    await expect(volumes.expand(expansion, paths())).rejects.toThrow('does not support volume expansion');
  });
});
