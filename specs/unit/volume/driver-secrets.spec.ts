// The Secrets that a StorageClass names for its CSI driver. They are referenced by name, passed to driver calls, and
// stored nowhere else.
import { bucketsOf } from '../../../messaging/subjects.ts';
import type { FakeAgent } from '../../support/fake-agent.ts';
import { claim, StorageWorld, storageClass } from '../../support/storage-world.ts';

const DRIVER = 'csi.example.com';
const PASSWORD = 'correct-horse';
/** Builds a template placeholder such as `pvc.name` in the CSI syntax. */
const placeholder = (name: string) => `$\{${name}}`;
const KEY = placeholder("pvc.annotations['key']");

let world: StorageWorld;
let agent: FakeAgent;
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
  agent = await world.storageNode('n1', DRIVER);
  agent.storage.driver = DRIVER;
});

function classWith(parameters: Record<string, string>) {
  const prefixed = Object.entries(parameters).map(([key, value]) => [`csi.storage.k8s.io/${key}`, value]);
  const more = { provisioner: DRIVER, allowVolumeExpansion: true, parameters: Object.fromEntries(prefixed) };
  return storageClass('fast', more);
}

const secret = (name: string) => ({
  apiVersion: 'v1',
  kind: 'Secret',
  metadata: { name },
  stringData: { password: PASSWORD },
});
const web = (annotations: Record<string, string> = {}) => {
  const pvc = claim('web', '1Gi', { storageClassName: 'fast' });
  return { ...pvc, metadata: { ...pvc.metadata, annotations } };
};

test('passes Secrets to provision, expand and delete calls, and stores only references in the volume', async () => {
  await world.create(secret('maker'));
  await world.create(secret('of-web'));
  await world.create(
    classWith({
      'provisioner-secret-name': 'maker',
      'provisioner-secret-namespace': 'default',
      'controller-expand-secret-name': `of-${placeholder('pvc.name')}`,
      'controller-expand-secret-namespace': placeholder('pvc.namespace'),
      'node-stage-secret-name': `${KEY}-${placeholder('pv.name')}`,
      'node-stage-secret-namespace': placeholder('pvc.namespace'),
    }),
  );
  await world.create(web({ key: 'mine' }));
  const { volumeName = '' } = (await world.claim('web')).spec!;
  const { metadata, spec } = await world.volume(volumeName);
  expect(spec?.csi).toEqual({
    driver: DRIVER,
    volumeHandle: volumeName,
    controllerExpandSecretRef: { name: 'of-web', namespace: 'default' },
    nodeStageSecretRef: { name: `mine-${volumeName}`, namespace: 'default' },
  });
  expect(metadata.annotations).toMatchObject({
    'volume.kubernetes.io/provisioner-deletion-secret-name': 'maker',
    'volume.kubernetes.io/provisioner-deletion-secret-namespace': 'default',
  });
  await world.patch('persistentvolumeclaims', 'web', {
    spec: { resources: { requests: { storage: '2Gi' } } },
  });
  await world.remove('persistentvolumeclaims', 'web');
  expect(await world.volume(volumeName)).toBeUndefined();
  const password = { password: PASSWORD };
  expect(agent.storage.secrets).toEqual({ provision: password, expand: password, unprovision: password });
  const bucket = await world.network.store('reader').bucket(bucketsOf(world.cluster).objects);
  for (const key of [`persistentvolumes._.${volumeName}`, 'persistentvolumeclaims.default.web']) {
    const stored = (await bucket.history(key)).map(({ value }) => new TextDecoder().decode(value)).join();
    expect(stored).toContain(volumeName);
    expect(stored).not.toMatch(new RegExp(`${PASSWORD}|${Buffer.from(PASSWORD).toString('base64')}`));
  }
});

test.each([
  [
    { 'node-stage-secret-name': 's' },
    'node-stage-secret-namespace]: Required value: a Secret reference needs both a name and a namespace',
  ],
  [
    { 'node-publish-secret-name': 's', 'node-publish-secret-namespace': KEY },
    `node-publish-secret-namespace]: Invalid value: "${KEY}": there is no ${KEY}`,
  ],
])(
  'a class with an invalid Secret reference provisions nothing and records an Event: %j',
  async (parameters, why) => {
    await world.create(classWith(parameters));
    await world.create(web({ key: 'kube-system' }));
    expect(
      (await world.eventsOf('web')).filter((event) => !event.startsWith('Provisioning:')).join('\n'),
    ).toBe(
      `ProvisioningFailed: failed to provision volume with StorageClass "fast": parameters[csi.storage.k8s.io/${why}`,
    );
    expect(agent.storage.requests).toEqual([]);
  },
);

test('provisioning waits for a missing Secret', async () => {
  await world.create(
    classWith({ 'provisioner-secret-name': 's', 'provisioner-secret-namespace': 'default' }),
  );
  await world.create(web());
  expect((await world.eventsOf('web')).at(-1)).toMatch(/: secret "default\/s" not found$/);
  await world.create(secret('s'));
  await world.advanceSeconds(5);
  expect(await world.stateOf('web')).toMatch(/^Bound /);
});
