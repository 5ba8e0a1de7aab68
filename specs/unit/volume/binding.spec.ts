// Binding of claims and volumes by Kubernetes' rules. A volume is bound to one claim only.
import { decodeRecord, encodeRecord } from '../../../actors/runtime/index.ts';
import { decodeReply, encode } from '../../../messaging/envelope.ts';
import { shardOf } from '../../../messaging/identity.ts';
import { bucketsOf, subjectsOf } from '../../../messaging/subjects.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { BINDING_RULES } from '../../support/binding-rules.ts';
import { claim, StorageWorld, volume } from '../../support/storage-world.ts';

let world: StorageWorld;
beforeEach(async () => {
  world = new StorageWorld();
  await world.host('h1');
});

test('a claim binds the smallest sufficient volume, and gets its whole capacity', async () => {
  for (const [name, size] of Object.entries({ a: '10Gi', b: '4Gi', c: '8Gi' }))
    await world.create(volume(name, size));
  await world.create(claim('web', '5Gi'));
  expect(await world.claim('web')).toMatchObject({
    metadata: {
      finalizers: ['kubernetes.io/pvc-protection'],
      annotations: {
        'pv.kubernetes.io/bind-completed': 'yes',
        'pv.kubernetes.io/bound-by-controller': 'yes',
      },
    },
    spec: { volumeName: 'c' },
    status: { phase: 'Bound', capacity: { storage: '8Gi' }, accessModes: ['ReadWriteOnce'] },
  });
  expect(await world.volume('c')).toMatchObject({
    metadata: { finalizers: ['kubernetes.io/pv-protection'] },
    spec: { claimRef: { kind: 'PersistentVolumeClaim', namespace: 'default', name: 'web' } },
    status: { phase: 'Bound' },
  });
  expect((await world.volume('a')).status).toEqual({ phase: 'Available' });
});

test('a claim without a matching volume stays Pending, and binds one that is created later', async () => {
  await world.create(volume('small', '10Gi'));
  await world.create(claim('web', '100Gi'));
  await world.clock.advance(600_000);
  expect(await world.stateOf('web')).toBe('Pending ');
  await world.create(volume('large', '100Gi'));
  expect(await world.stateOf('web')).toBe('Bound large');
});

test.each(BINDING_RULES.map((rule) => [rule.claim.metadata.name, rule] as const))(
  'binding rule: %s',
  async (name, { volumes, claim: pvc, expectedVolume }) => {
    for (const one of volumes) await world.create(one);
    await world.create(pvc);
    const { status, spec } = await world.claim(name);
    expect([status?.phase, status?.phase === 'Bound' ? spec?.volumeName : undefined]).toEqual(
      expectedVolume ? ['Bound', expectedVolume] : ['Pending', undefined],
    );
  },
);

test('a claim with volumeName binds only that volume, or gets an Event with the reason', async () => {
  await world.create(volume('best', '5Gi'));
  await world.create(volume('wished', '50Gi'));
  await world.create(claim('web', '5Gi', { volumeName: 'wished' }));
  expect(await world.stateOf('web')).toBe('Bound wished');
  await world.create(claim('greedy', '6Gi', { volumeName: 'best' }));
  await world.create(claim('late', '5Gi', { volumeName: 'wished' }));
  expect([await world.stateOf('greedy'), await world.stateOf('late')]).toEqual([
    'Pending best',
    'Pending wished',
  ]);
  expect(await world.eventsOf('greedy')).toEqual([
    'VolumeMismatch: Cannot bind to requested volume "best": requested PV is too small',
  ]);
  expect(await world.eventsOf('late')).toEqual([
    'FailedBinding: volume "wished" already bound to a different claim.',
  ]);
});

test('a volume with a claimRef is reserved for that claim, and preferred over a better fit', async () => {
  await world.create(volume('kept', '50Gi', { claimRef: { namespace: 'default', name: 'web' } }));
  await world.create(claim('other', '5Gi'));
  expect(await world.stateOf('other')).toBe('Pending ');
  await world.create(volume('best', '5Gi'));
  expect(await world.stateOf('other')).toBe('Bound best');
  await world.create(claim('web', '5Gi'));
  expect(await world.stateOf('web')).toBe('Bound kept');
});

test('of claims that race for one volume on two hosts, one binds it and the rest bind later ones', async () => {
  await world.host('h2');
  await world.clock.advance(20_000);
  const names = ['a', 'b', 'c', 'd', 'e', 'f'];
  const client = world.client('racer');
  await world.clock.until(Promise.all(names.map((name) => client.create(claim(name, '1Gi')))));
  await world.create(volume('only', '1Gi'));
  const bound = async () => {
    const states = await Promise.all(names.map((name) => world.stateOf(name)));
    return states.filter((state) => state.startsWith('Bound')).sort();
  };
  await world.clock.advance(5_000);
  expect(await bound()).toEqual(['Bound only']);
  for (const name of ['second', 'third', 'fourth', 'fifth', 'sixth']) await world.create(volume(name, '1Gi'));
  await world.clock.advance(10_000);
  expect(await bound()).toEqual(
    ['fifth', 'fourth', 'only', 'second', 'sixth', 'third'].map((name) => `Bound ${name}`),
  );
});

test('exactly one pending claim binds a new volume, whichever claim each host reconciles first', async () => {
  await world.host('h2');
  await world.clock.advance(20_000);
  const names = ['a', 'b', 'c', 'd'];
  for (const changed of names) {
    const ofRound = { storageClassName: changed };
    for (const name of names) await world.create(claim(`${name}-${changed}`, '1Gi', ofRound));
    await world.clock.advance(5_000);
    // The claim's own host reconciles it immediately, and the other host later.
    await world.patch('persistentvolumeclaims', `${changed}-${changed}`, {
      metadata: { labels: { changed } },
    });
    await world.create(volume(`pv-${changed}`, '1Gi', ofRound));
    await world.clock.advance(5_000);
    const states = await Promise.all(names.map((name) => world.stateOf(`${name}-${changed}`)));
    expect(states.filter((state) => state !== 'Pending ')).toEqual([`Bound pv-${changed}`]);
  }
});

test('a volume that was matched to a claim being deleted goes to another claim', async () => {
  for (const name of ['first', 'second']) await world.create(claim(name, '1Gi'));
  // The claim is matched while its deletion is being written and is not visible yet.
  const delayMs = 200;
  world.network.faults = {
    onWrite: (_client, _bucket, key) => (key.endsWith('.first') ? { delayMs } : 'ok'),
  };
  const deleted = world.api.delete('persistentvolumeclaims', 'first');
  await world.clock.advance(delayMs / 2);
  await world.create(volume('pv', '1Gi'));
  await world.clock.until(deleted);
  await world.clock.advance(5_000);
  expect(await world.stateOf('second')).toBe('Bound pv');
});

test('does not match a quarantined volume, and a claim that names it retries with back-off', async () => {
  await world.create(volume('faulty', '1Gi'));
  const key = 'persistentvolumes._.faulty';
  const bucket = await world.network.store('spec').bucket(bucketsOf(world.cluster).objects);
  const { value, revision } = (await bucket.get(key))!;
  const { object, actor } = decodeRecord(value, key);
  const quarantine = { since: '2026-01-01T00:00:00Z', event: 'volume.look', message: 'planted' };
  await bucket.update(key, encodeRecord({ object, actor: { ...actor, quarantine } }), revision);
  await world.advanceSeconds(1);
  await world.create(volume('larger', '2Gi'));
  await world.create(claim('web', '1Gi'));
  expect(await world.stateOf('web')).toBe('Bound larger');
  const before = await bucket.lastRevision();
  await world.create(claim('stubborn', '1Gi', { volumeName: 'faulty' }));
  await world.advanceSeconds(60);
  expect((await bucket.lastRevision()) - before).toBeLessThan(20);
  await world.patch('persistentvolumes', 'faulty', { metadata: { labels: { seen: 'to' } } });
  await world.advanceSeconds(6);
  expect(await world.stateOf('stubborn')).toBe('Bound faulty');
});

/** Delivers a long-delayed bind request from the claim to the volume. */
async function sendLateBindRequest({ metadata, spec }: KubeObject, name: string): Promise<void> {
  const event = {
    type: 'volume.claim',
    claim: { namespace: 'default', name: metadata.name, uid: metadata.uid },
    spec,
  };
  const id = { plural: 'persistentvolumes', namespace: '', name };
  const subject = subjectsOf(world.cluster).mail(shardOf(id, 64), id);
  const late = world.network.bus('late').request(subject, encode(event), { timeoutMs: 1_000 });
  expect(decodeReply(await world.clock.until(late))).toMatchObject({ granted: true });
  await world.advanceSeconds(5);
}

test('a late bind request from an already bound claim does not reserve a second volume', async () => {
  await world.create(volume('first', '1Gi'));
  await world.create(claim('web', '1Gi'));
  await world.create(volume('second', '1Gi'));
  await sendLateBindRequest(await world.claim('web'), 'second');
  expect((await world.volume('second')).status).toEqual({ phase: 'Available' });
  expect((await world.volume('second')).spec?.claimRef).toBeUndefined();
  expect(await world.stateOf('web')).toBe('Bound first');
});

test('a late bind request from a deleted claim does not reserve the volume', async () => {
  await world.create(claim('web', '1Gi'));
  const before = await world.claim('web');
  await world.remove('persistentvolumeclaims', 'web');
  await world.create(volume('free', '1Gi'));
  await sendLateBindRequest(before, 'free');
  expect((await world.volume('free')).status).toEqual({ phase: 'Available' });
  await world.create(claim('web', '1Gi'));
  expect(await world.stateOf('web')).toBe('Bound free');
});
