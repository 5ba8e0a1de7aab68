// Provisioning by the example NATS micro service. A StorageClass names it, and no node needs to know about it.
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { serveVolumes } from '../../../examples/nats-volumes.ts';
import { encode } from '../../../messaging/envelope.ts';
import { claim, podUsing, StorageWorld, storageClass } from '../../support/storage-world.ts';

let world: StorageWorld;
let directory: string;
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-shared-'));
  world = new StorageWorld();
  await world.host('h1');
  await world.storageNode('n1');
});
afterEach(() => rmSync(directory, { recursive: true }));

const serve = () =>
  world.clock.until(serveVolumes(world.network.bus('maker'), world.cluster, 'shared', directory));
const shared = (more: object = {}) =>
  storageClass('shared', { provisioner: 'nats.troupe.dev/shared', allowVolumeExpansion: true, ...more });
const web = (more: object = {}) =>
  claim('web', '1Gi', { storageClassName: 'shared', accessModes: ['ReadWriteMany'], ...more });

test('a NATS provisioner creates, expands and deletes volumes for pods on any node', async () => {
  await serve();
  await world.create(shared({ volumeBindingMode: 'WaitForFirstConsumer' }));
  await world.create(web());
  expect(await world.stateOf('web')).toBe('Pending ');
  await world.create(podUsing('user', ['web']));
  const { volumeName = '' } = (await world.claim('web')).spec!;
  expect(readdirSync(directory)).toEqual([volumeName]);
  const { spec } = await world.volume(volumeName);
  expect(spec).toMatchObject({
    hostPath: { path: join(directory, volumeName) },
    capacity: { storage: '1Gi' },
  });
  expect(spec?.nodeAffinity).toBeUndefined();
  const larger = { spec: { resources: { requests: { storage: '2Gi' } } } };
  await world.patch('persistentvolumeclaims', 'web', larger);
  expect((await world.claim('web')).status?.capacity).toEqual({ storage: '2Gi' });
  await world.remove('pods', 'user');
  await world.remove('persistentvolumeclaims', 'web');
  await world.advanceSeconds(5);
  expect([await world.volume(volumeName), readdirSync(directory)]).toEqual([undefined, []]);
});

test('while no provisioner responds, a claim waits with an Event and can be deleted', async () => {
  await world.create(shared());
  await world.create(web());
  expect((await world.eventsOf('web')).at(-1)).toMatch(
    /^ProvisioningFailed: .*"shared": .*storage\.shared\.provision/,
  );
  await world.remove('persistentvolumeclaims', 'web');
  expect(await world.claim('web')).toBeUndefined();
  await world.create(web());
  await serve();
  await world.advanceSeconds(10);
  expect(await world.stateOf('web')).toMatch(/^Bound /);
});

test.each([
  [
    'a malformed response',
    { made: 'yes' },
    {},
    'invalid response from "nats.troupe.dev/shared" to provision',
  ],
  [
    'an invalid volume',
    { done: true, capacityBytes: 1, source: {}, isOnNode: false },
    {},
    'spec: Required value: must specify a volume type',
  ],
  ['an error', {}, { 'Nats-Service-Error': 'the disk is full' }, 'the disk is full'],
])('records an Event when the provisioner replies with %s', async (_what, reply, headers, why) => {
  const subject = `troupe.${world.cluster}.storage.shared.provision`;
  world.network.bus('maker').subscribe(subject, (message) => message.respond(encode(reply), headers));
  await world.create(shared());
  await world.create(web());
  await world.advanceSeconds(30);
  expect((await world.eventsOf('web')).join('\n')).toContain(why);
  expect(await world.stateOf('web')).toBe('Pending ');
});
