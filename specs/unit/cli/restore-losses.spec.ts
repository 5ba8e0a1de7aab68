// What a whole restore keeps and says, for each pair of moments in the life of a claim, and which saved stores expire.
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { defaultRoles } from '../../../actors/access/default-roles.ts';
import { encodeRecord, plainRecord } from '../../../actors/runtime/index.ts';
import { recoveryChecks } from '../../../cli/doctor/recovery-checks.ts';
import { objectLosses, refuseRewinds, volumeAdvice, volumeLosses } from '../../../cli/restore/losses.ts';
import { readKeyFile } from '../../../daemon/nats-server/encryption.ts';
import { readBackup, writeBackup } from '../../../daemon/store/backup-file.ts';
import { clusterKey } from '../../../daemon/store/object-stream.ts';
import { ReplacedStores } from '../../../daemon/store/replaced-stores.ts';
import { volumeChanges, withNewerVolumes } from '../../../daemon/store/restored-volumes.ts';
import { savedObjects } from '../../../daemon/store/saved-objects.ts';
import { DNS_SERVICE } from '../../../schemas/service/dns-service.ts';
import { LOCAL_PATH, PROVISIONED_BY, RELEASED_FOR_RESTORE } from '../../../schemas/volume/local-path.ts';

interface Moment {
  readonly uid?: string;
  readonly bound?: string;
  readonly released?: string;
}

const MOMENTS: Record<string, Moment> = {
  absent: {},
  pending: { uid: 'a' },
  bound: { uid: 'a', bound: 'pvc-a' },
  'rolled back': { uid: 'a', bound: 'pvc-a-2', released: 'pvc-a' },
  'rolled forward': { uid: 'a', bound: 'pvc-a', released: 'pvc-a-2' },
  'cleaned up': { uid: 'a', bound: 'pvc-a-2' },
  recreated: { uid: 'b', bound: 'pvc-b' },
};

function storeOf({ uid, bound, released }: Moment) {
  const id = { namespace: 'shop', name: 'data', uid };
  const objects: Record<string, any> = {};
  if (uid) objects['persistentvolumeclaims.shop.data'] = { metadata: id, spec: { volumeName: bound } };
  for (const name of [bound, released].filter(Boolean))
    objects[`persistentvolumes._.${name}`] = {
      metadata: { name, uid: name, annotations: { [PROVISIONED_BY]: LOCAL_PATH } },
      spec: { claimRef: id, persistentVolumeReclaimPolicy: name === bound ? 'Delete' : 'Retain' },
      status: { phase: name === bound ? 'Bound' : 'Released' },
    };
  const records = Object.entries(objects).map(([key, object]) => ({
    key,
    revision: 1,
    value: encodeRecord(plainRecord(object)),
  }));
  return { cluster: 'dev', revision: 1, records };
}

const names = Object.keys(MOMENTS);
test.each(names.flatMap((then, at) => names.slice(at).map((now) => [then, now])))(
  'a claim that was %s and is now %s keeps its volume, or is told how to get it back',
  (then, now) => {
    const saved = MOMENTS[then]!;
    const { bound } = MOMENTS[now]!;
    const current = storeOf(MOMENTS[now]!);
    const changes = volumeChanges(current, storeOf(saved));
    const text = [...volumeLosses(changes), ...volumeAdvice(changes, '')].join('\n');
    const volumes = savedObjects<any>(withNewerVolumes(storeOf(saved), current, 0), 'persistentvolumes');
    const kept = volumes.filter(({ metadata }) => metadata.name === bound);
    const isChanged = bound !== undefined && bound !== (saved.bound ?? `pvc-${saved.uid}`);
    expect(kept).toHaveLength(bound ? 1 : 0);
    expect(text.includes('Claim shop/data goes back')).toBe(isChanged && then !== 'absent');
    expect(`${text}\n`.includes(`troupe volume restore data -n shop --volume ${bound}\n`)).toBe(isChanged);
    expect(text.includes('has been deleted since')).toBe(
      !!saved.bound && !Object.values(MOMENTS[now]!).includes(saved.bound),
    );
    if (isChanged) expect(kept[0].spec.persistentVolumeReclaimPolicy).toBe('Retain');
    else expect(kept[0]?.spec.claimRef.uid).not.toBe(RELEASED_FOR_RESTORE);
  },
);

test.each([
  [
    [20, 19, 6, 5, 4, 3, 0],
    [20, 6, 5, 4, 3, 0],
  ],
  [
    [20, 19, 18, 17, 0],
    [20, 18, 17, 0],
  ],
  [
    [20, 3, 2.9, 2.8, 2, 1.9, 1.8, 1.7, 1.6, 1.5, 1.4, 1.3, 1.2, 1.1, 1, 0],
    [20, 3, 2, 1.8, 1.7, 1.6, 1.5, 1.4, 1.3, 1.2, 1.1, 1, 0],
  ],
])('of stores that were saved %j days ago, %j stay after a restore of the oldest', async (ages, kept) => {
  const directory = mkdtempSync('/tmp/troupe-replaced-');
  const files = new ReplacedStores(directory);
  const timeOf = (age: number) => (100 - age) * 86_400_000;
  const paths = new Map<number, string>();
  for (const age of ages) {
    paths.set(age, await files.newPath(timeOf(age)));
    writeFileSync(paths.get(age)!, '');
    await files.saveManifest(paths.get(age)!, 1, {});
  }
  writeFileSync(join(files.folder, 'mine.backup'), '');
  await files.finish(timeOf(0), [paths.get(20)]);
  const left = readdirSync(files.folder).sort();
  rmSync(directory, { recursive: true });
  expect(left).toEqual([
    ...kept.map((age) => basename(paths.get(age)!)).flatMap((name) => [name, `${name}.1.json`]),
    'mine.backup',
  ]);
});

test('a saved store follows a change of the encryption key, also a repeated one', async () => {
  const directory = mkdtempSync('/tmp/troupe-replaced-');
  const [previous, next] = ['a', 'b'].map((name) => {
    writeFileSync(join(directory, name), name.repeat(32), { mode: 0o600 });
    return readKeyFile(join(directory, name));
  });
  const files = new ReplacedStores(directory);
  const path = await files.newPath(0);
  const records = [{ key: clusterKey('dev'), revision: 1, value: Buffer.from('{}') }];
  await writeBackup(path, { cluster: 'dev', revision: 1, records }, previous);
  await files.encrypt(next!, previous);
  await files.encrypt(next!, previous);
  const outcomes = await Promise.allSettled([readBackup(path, previous), readBackup(path, next)]);
  rmSync(directory, { recursive: true });
  expect(outcomes.map(({ status }) => status)).toEqual(['rejected', 'fulfilled']);
});

test('the Jobs that have finished since the backup are listed, because they can run again', () => {
  const jobs = (ends: Record<string, string>) => ({
    cluster: 'dev',
    revision: 1,
    records: Object.entries(ends).map(([name, type]) => {
      const metadata = { namespace: 'shop', name, uid: name };
      const status = { conditions: [{ type, status: 'True' }] };
      const job = { apiVersion: 'batch/v1', kind: 'Job', metadata, status };
      return { key: `jobs.shop.${name}`, revision: 1, value: encodeRecord(plainRecord(job)) };
    }),
  });
  const backup = jobs({ pay: '', mail: '', old: 'Complete', held: '', gone: '' });
  const current = jobs({
    pay: 'Complete',
    mail: 'Failed',
    old: 'Complete',
    held: 'Suspended',
    new: 'Complete',
  });
  expect(objectLosses(current, backup).slice(2)).toEqual([
    'These objects will lose their later changes:',
    '  Job: shop/held, shop/mail, shop/pay',
    'These Jobs have finished or been deleted since the backup, and can run again: shop/gone, shop/mail, shop/pay',
  ]);
  expect(objectLosses(backup, backup)).toEqual([]);
});

test("a backup without kube-dns loses only a user's Service of that name", () => {
  const backup = { cluster: 'dev', revision: 1, records: [] };
  const lossesAt = (generation: number) => {
    const service = { ...DNS_SERVICE, metadata: { ...DNS_SERVICE.metadata, uid: 'dns', generation } };
    const value = encodeRecord(plainRecord(service));
    const records = [{ key: 'services.kube-system.kube-dns', revision: 1, value }];
    return objectLosses({ ...backup, records }, backup);
  };
  expect(lossesAt(1)).toEqual([]);
  expect(lossesAt(2).slice(1)).toEqual(['  Service: kube-system/kube-dns']);
});

const storeWith = (...objects: any[]) => ({
  cluster: 'dev',
  revision: 1,
  records: objects.map((one) => {
    const { name, namespace = '_' } = one.metadata;
    const value = encodeRecord(plainRecord({ ...one, metadata: { ...one.metadata, uid: name } }));
    return { key: `${one.kind.toLowerCase()}s.${namespace}.${name}`, revision: 1, value };
  }),
});

test('a default role is listed only if a user has changed it', () => {
  const roles = defaultRoles().flat();
  const changed = { ...roles[0], rules: [] };
  expect(objectLosses(storeWith(...roles), storeWith())).toEqual([]);
  expect(objectLosses(storeWith(changed), storeWith()).slice(1)).toEqual(['  ClusterRole: cluster-admin']);
  expect(objectLosses(storeWith(...roles), storeWith(changed)).slice(1)).toEqual([
    '  ClusterRole: cluster-admin',
  ]);
});

test('the pods that run to completion, and are gone since the backup, are listed too', () => {
  const pods = ['Never', 'OnFailure', 'Always'].map((restartPolicy) => {
    const metadata = { namespace: 'shop', name: restartPolicy.toLowerCase() };
    return { apiVersion: 'v1', kind: 'Pod', metadata, spec: { restartPolicy } };
  });
  expect(objectLosses(storeWith(), storeWith(...pods))).toEqual([
    'These pods have finished or been deleted since the backup, and can run again: shop/never, shop/onfailure',
  ]);
});

test('doctor names a stream that has lost data, unless it is Ready', () => {
  const stream = (name: string, status: string) => ({
    kind: 'NatsStream',
    metadata: { namespace: 'shop', name },
    status: {
      conditions: [
        { type: 'Ready', status },
        { type: 'DataLost', status: 'True', message: 'it is gone' },
      ],
    },
  });
  expect(recoveryChecks(storeWith(stream('orders', 'False'), stream('cache', 'True')), '')).toMatchObject([
    {
      verdict: 'warning',
      found: 'NatsStream shop/orders is DataLost: it is gone',
      cure: expect.stringContaining('troupe patch natsstream orders -n shop --type merge'),
    },
  ]);
});

test('members refuse a restore that would leave a consumer ahead of its volume, and name the way on', () => {
  const [data, cache, consumer] = ['data', 'cache', 'booker'].map((name): any => ({
    metadata: { name, namespace: 'shop' },
  }));
  const claims = [data, cache].map((claim) => ({ claim, from: undefined, to: 'pvc-1', isDeleted: false }));
  const refuse = (affected: any[]) => () => refuseRewinds(affected, { claims, newer: [] }, ' --cluster prod');
  expect(refuse([])).not.toThrow();
  expect(refuse([{ consumer, claim: data, position: 8 }])).toThrow(
    /would skip messages: shop\/booker\.\n.*\n {2}troupe volume restore data -n shop --volume pvc-1 --cluster prod$/,
  );
});
