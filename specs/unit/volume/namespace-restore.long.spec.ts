// `troupe restore BACKUP -n shop` on the manual clock. bad-week.spec.ts has a real repository, Helm and PostgreSQL.
import { readFileSync } from 'node:fs';
import '../../../cli/commands/restore.ts';
import '../../../cli/commands/volume.ts';
import '../../../cli/commands/why.ts';
import { ownVolumeAdvice } from '../../../cli/restore/losses.ts';
import { volumeChanges } from '../../../daemon/store/restored-volumes.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { bindingOf } from '../../support/rbac.ts';
import { chart, POD, Shop, WHOLE_DISK } from '../../support/shop-namespace.ts';
import { CLAIM, PARAMETERS } from '../../support/snapshot-world.ts';

jest.setTimeout(300_000);
afterEach(() => jest.restoreAllMocks());

const ended = (code: number, text?: string) => ({
  code,
  text: text ? expect.stringContaining(text) : expect.not.stringContaining('error:'),
});

test('a restore that is killed after any write finishes when it is repeated', async () => {
  const shop = await new Shop().install();
  const contents = await shop.contents();
  const mounted = shop.mounts();
  const pods = new Set<string>();
  shop.firstHost.kernel.view.onChange(({ key }) => pods.add(key.split('-')[0]!), ['pods']);
  for (let writes = 1, left = -1; left < 0; writes += 1) {
    await shop.deleteShop();
    left = writes;
    await shop.restoreWith(() => {
      left -= 1;
      if (left < 0) throw new Error('killed');
    });
    if (left < 0) expect(await shop.command()).toEqual(ended(0));
    expect([writes, await shop.contents(), [...mounted]]).toEqual([writes, contents, ['tuesday']]);
    await shop.apply(chart('v3'));
  }
  expect(pods).toEqual(new Set(['pods.shop.db', 'pods.shop.web']));
});

test('a dry run shows the plan and what is left out, and creates nothing', async () => {
  const shop = await (await new Shop().install()).deleteShop();
  const hosted = { object: { metadata: { annotations: { 'troupe.dev/hosted': 'true' } } }, actor: {} };
  const value = Buffer.from(JSON.stringify(hosted));
  const keys = ['customresourcedefinitions._.carts_example_dev', 'carts_example_dev.shop.ada'];
  shop.backup = {
    ...shop.backup,
    records: [...shop.backup.records, ...keys.map((key) => ({ key, value, revision: 1 }))],
  };
  const outcome = await shop.command('restore nightly --dry-run');
  expect(outcome).toEqual(ended(0, `${CLAIM} created (dry run): from snapshot`));
  expect(outcome.text).toMatch(/Left out:.*carts.example.dev \(1\): only a restore of the whole/s);
  expect(await shop.read('namespaces', 'shop')).toBeUndefined();
});

test('objects that exist are listed and unchanged, and no earlier ReplicaSet returns', async () => {
  const shop = await new Shop().install();
  await shop.patch('deployments', 'shop/web', { spec: { revisionHistoryLimit: 0 } });
  await shop.apply(chart('v3'));
  await shop.patch('secrets', 'shop/password', { stringData: { password: 'changed' } });
  const write = jest.fn();
  expect(await shop.restoreWith(write)).toEqual(
    ended(0, 'secret/password exists: differs from the backup in data'),
  );
  expect(write).not.toHaveBeenCalled();
});

test('a claim waits while its repository cannot be read, and the next run fills it', async () => {
  const shop = await (await new Shop().install()).deleteShop();
  const mounted = shop.mounts();
  await shop.patch('volumesnapshotclasses', 'offsite', { parameters: { secret: 'default/absent' } });
  expect(await shop.command()).toEqual(
    ended(1, `their pods wait: ${CLAIM}. See "troupe volume snapshots -n shop"`),
  );
  expect([...mounted]).toEqual([]);
  await shop.patch('volumesnapshotclasses', 'offsite', { parameters: PARAMETERS });
  expect(await shop.command('volume snapshots')).toEqual(ended(0, CLAIM));
  expect([await shop.command(), [...mounted]]).toEqual([ended(0), ['tuesday']]);
});

test('a claim without a snapshot starts empty only after the user deletes it and its pod', async () => {
  const shop = await (await new Shop().install()).deleteShop();
  await shop.remove('volumesnapshotclasses', 'offsite');
  const mounted = shop.mounts();
  expect([await shop.command(), mounted.size]).toEqual([ended(1, 'it has no snapshot'), 0]);
  await shop.command(`delete pvc/${CLAIM} pod/db-0`);
  await shop.advanceSeconds(10);
  expect((await shop.get('pods', 'db-0')).status.phase).toBe('Running');
});

test('the printed commands fill a deleted claim that its StatefulSet creates again', async () => {
  const shop = await new Shop().install();
  const advice = async () => /: troupe (.*)/.exec((await shop.command()).text)![1]!;
  await shop.remove('pvc', `shop/${CLAIM}`);
  expect((await shop.troupe(await advice())).text).toMatch(/pod.* db-0|pvc-protection/);
  await shop.command('delete pod/db-0');
  await shop.advanceSeconds(10);
  const mounted = shop.mounts();
  expect([await shop.command(`${await advice()} --yes`), [...mounted]]).toEqual([ended(0), ['tuesday']]);
  expect((await shop.command()).text).not.toContain('is not filled');
});

const rollBack = (shop: Shop) => shop.command(`volume restore ${CLAIM} --snapshot monday --yes`);
const HISTORIES: [string, string, (shop: Shop) => Promise<unknown>][] = [
  ['was rolled back after the backup', 'monday', rollBack],
  [
    'has a snapshot after its rollback',
    'friday',
    (shop) => rollBack(shop).then(() => shop.saveRows('friday')),
  ],
  [
    'was rolled back before the backup, and whose replaced volume is deleted',
    'monday',
    async (shop) => {
      const { volumeName } = (await shop.get('pvc', CLAIM)).spec;
      await rollBack(shop);
      await shop.remove('pv', volumeName);
      await shop.backUp();
    },
  ],
  [
    'has a retained volume',
    'unsaved',
    async (shop) => {
      const { volumeName } = (await shop.get('pvc', CLAIM)).spec;
      await shop.patch('pv', volumeName, { spec: { persistentVolumeReclaimPolicy: 'Retain' } });
      shop.disk.write(WHOLE_DISK, await shop.rowsPath(), 'unsaved');
    },
  ],
  [
    'was restored from this backup before',
    'friday',
    async (shop) => {
      await (await shop.deleteShop()).command();
      await shop.saveRows('friday');
    },
  ],
  [
    'was followed by an empty one',
    'tuesday',
    async (shop) => {
      const { apiVersion, kind, spec } = await shop.get('statefulsets', 'db');
      await shop.deleteShop();
      await shop.apply([
        { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } },
        { apiVersion, kind, metadata: { name: 'db' }, spec },
      ]);
      await shop.saveRows('empty');
    },
  ],
];

test.each(HISTORIES)('a claim that %s gets the rows "%s"', async (_title, rows, prepare) => {
  const shop = await new Shop().install();
  await prepare(shop);
  const mounted = (await shop.deleteShop()).mounts();
  expect([await shop.command(), [...mounted]]).toEqual([ended(0), [rows]]);
});

test.each(['Secret', 'PersistentVolumeClaim', 'Database'])(
  'a refused %s is restored by the next run',
  async (kind) => {
    const shop = await new Shop().install();
    const contents = await shop.contents();
    await shop.deleteShop();
    const outcome = await shop.restoreWith((object) => {
      if (object.kind === kind) throw new TroupeError('FORBIDDEN', 'a policy denies it');
    });
    expect(outcome).toEqual(ended(1, 'failed: a policy denies it'));
    expect(await shop.all('pods')).toHaveLength(kind === 'Database' ? 2 : 0);
    expect([await shop.command(), await shop.contents()]).toEqual([ended(0), contents]);
  },
);

test('quotas, limit ranges and the parameters of policies precede the first pod, and a refused one stops it', async () => {
  const shop = await new Shop().install();
  await shop.apply(`---
{ apiVersion: v1, kind: ResourceQuota, metadata: { name: one }, spec: { hard: { pods: "1" } } }
---
{ apiVersion: v1, kind: LimitRange, metadata: { name: small }, spec: { limits: [{ type: Container, default: { cpu: 10m } }] } }
---
{ apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingAdmissionPolicy, metadata: { name: tuned },
  spec: { paramKind: { apiVersion: example.dev/v1, kind: Database }, validations: [{ expression: "true" }],
    matchConstraints: { resourceRules: [{ apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods] }] } } }`);
  await shop.backUp();
  for (const kind of ['ResourceQuota', 'LimitRange', 'Database']) {
    await (await shop.deleteShop()).restoreWith((object) => {
      if (object.kind === kind) throw new TroupeError('FORBIDDEN', 'a policy denies it');
    });
    expect([kind, await shop.all('pods')]).toEqual([kind, []]);
  }
  expect(await (await shop.deleteShop()).command()).toEqual(ended(0));
  expect((await shop.all('pods')).map(({ spec }) => spec.containers[0].resources.limits)).toEqual([
    { cpu: '10m' },
  ]);
});

test('only a snapshot that is newer than the backup gets a warning', async () => {
  const shop = await new Shop().install();
  const earlier = shop.backup;
  await shop.backUp();
  expect((await (await shop.deleteShop()).command('restore nightly --dry-run')).text).not.toContain(
    'password in',
  );
  shop.backup = earlier;
  expect(await shop.command()).toEqual(ended(0, 'which is newer than the backup. If a password in its data'));
});

test('a Job that was running at the backup waits for the printed command', async () => {
  const shop = await new Shop().install();
  await shop.apply(`---\n{ apiVersion: batch/v1, kind: Job, metadata: { name: migrate },
    spec: { template: { spec: { restartPolicy: Never, ${POD} } } } }`);
  await shop.backUp();
  const { text } = await (await shop.deleteShop()).command();
  const pods = async () =>
    (await shop.all('pods')).filter(({ metadata }) => metadata.name.startsWith('migrate'));
  expect(await pods()).toHaveLength(0);
  expect(await shop.command(/troupe (patch job.*)/.exec(text)![1]!.replaceAll("'", ''))).toEqual(ended(0));
  expect(await pods()).toHaveLength(1);
});

test.each(['Never', 'OnFailure'])('a pod with the restart policy %s does not run again', async (policy) => {
  const shop = await new Shop().install();
  await shop.apply(
    `---\n{ apiVersion: v1, kind: Pod, metadata: { name: once }, spec: { restartPolicy: ${policy}, ${POD} } }`,
  );
  await shop.backUp();
  expect(await (await shop.deleteShop()).command()).toEqual(ended(0, 'pods (1): they run to completion'));
  expect((await shop.all('pods')).map(({ metadata }) => metadata.name)).not.toContain('once');
});

test('a later namespace of the same name gets nothing while it has other users', async () => {
  const shop = await new Shop().install();
  const bind = (user: string) => shop.apply(bindingOf(user, 'ClusterRole/admin', 'shop'));
  await bind('ann');
  await shop.backUp();
  await bind('colleague');
  expect(await shop.command()).toEqual(ended(0));
  await shop.deleteShop();
  await shop.apply({ apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'shop' } });
  await bind('bob');
  expect(await shop.command()).toEqual(ended(1, 'these RoleBindings give it other users: "bob"'));
  expect((await shop.all('secrets', 'rolebindings')).map(({ metadata }) => metadata.name)).toEqual(['bob']);
  await shop.remove('rolebindings', 'shop/bob');
  expect([await shop.command(), await shop.command()]).toEqual([ended(0), ended(0)]);
});

test("a user's own volume that a whole restore removes goes back to its claim", async () => {
  const shop = await new Shop().install();
  const spec = { accessModes: ['ReadWriteOnce'], storageClassName: '' };
  const size = { storage: '1Gi' };
  const bind = (name: string) =>
    shop.apply([
      {
        apiVersion: 'v1',
        kind: 'PersistentVolume',
        metadata: { name },
        spec: { ...spec, capacity: size, hostPath: { path: `/${name}` } },
      },
      {
        apiVersion: 'v1',
        kind: 'PersistentVolumeClaim',
        metadata: { name: 'disk' },
        spec: { ...spec, volumeName: name, resources: { requests: size } },
      },
    ]);
  await bind('newer');
  await shop.backUp();
  const replaced = shop.backup;
  await shop.command('delete pvc/disk pv/newer');
  await bind('older');
  await shop.backUp();
  const [, line] = await ownVolumeAdvice(
    volumeChanges(replaced, shop.backup),
    '',
    async (_number, manifest) => {
      await shop.apply(manifest);
      return 'FILE';
    },
  );
  const [apply, restore] = line!.split(' && troupe ');
  expect([apply, await shop.command(`${restore} --yes`)]).toEqual(['  troupe apply -f FILE', ended(0)]);
  expect(await shop.get('pvc', 'disk')).toMatchObject({
    spec: { volumeName: 'newer' },
    status: { phase: 'Bound' },
  });
});

test('a Service whose address and node port are taken gets others', async () => {
  const shop = await new Shop().install();
  const service = await shop.get('services', 'web');
  await shop.deleteShop();
  await shop.create({ ...service, metadata: { name: 'other' } });
  expect(await shop.command()).toEqual(ended(0, 'already allocated, so it gets another'));
  expect((await shop.get('services', 'web')).spec.clusterIP).not.toBe(service.spec.clusterIP);
});

test('Helm can change a claim that `volume restore` has created', async () => {
  const shop = await (await new Shop().install()).deleteShop();
  expect(await rollBack(shop)).toEqual(ended(0));
  await shop.apply({
    apiVersion: 'v1',
    kind: 'PersistentVolumeClaim',
    metadata: { name: CLAIM, labels: { app: 'next' } },
  });
  expect((await shop.get('pvc', CLAIM)).metadata.labels).toEqual({ app: 'next' });
});

test('the objects that earlier releases have stored are created', async () => {
  const lines = readFileSync(`${import.meta.dirname}/../../support/released-records.jsonl`, 'utf8')
    .trim()
    .split('\n');
  const shop = await new Shop().install();
  await shop.apply(
    '{ apiVersion: scheduling.k8s.io/v1, kind: PriorityClass, metadata: { name: p4 }, value: 4 }',
  );
  const base = shop.backup.records.filter(({ key }) => /^(clusters|namespaces)\./.test(key));
  for (const line of lines) {
    const { key, record } = JSON.parse(line.replaceAll('"namespace":"default"', '"namespace":"shop"'));
    if (!key.includes('.default.') || record.object.kind === 'PersistentVolumeClaim') continue;
    const stored = {
      key: key.replace('.default.', '.shop.'),
      value: Buffer.from(JSON.stringify(record)),
      revision: 1,
    };
    shop.backup = { ...shop.backup, records: [...base, stored] };
    await shop.deleteShop();
    expect(await shop.troupe('restore nightly -n shop')).toEqual(ended(0));
  }
});

test('a wrong namespace, flag or cluster is refused', async () => {
  const shop = await new Shop().install();
  expect(await shop.troupe('restore nightly -n shoq')).toEqual(
    ended(
      1,
      'the backup has no namespace "shoq", only default, kube-node-lease, kube-public, kube-system, shop.',
    ),
  );
  expect(await shop.command('restore latest')).toEqual(
    ended(1, 'pass --repository-config. There are no default backups in'),
  );
  expect(await shop.troupe('restore nightly --namespace=')).toEqual(
    ended(1, 'is not the name of a namespace'),
  );
  expect(await shop.command('restore nightly --replace-streams')).toEqual(ended(1, 'restores no stream'));
  expect(await shop.command('restore nightly --cluster other')).toEqual(ended(1, ', not "other"'));
  await shop.patch('secrets', 'shop/password', { metadata: { finalizers: ['example.dev/hold'] } });
  await shop.remove('namespaces', 'shop');
  const refused = await shop.command();
  expect(refused).toEqual(ended(1, 'namespace/shop is being deleted'));
  await shop.advanceSeconds(60);
  expect((await shop.troupe(/troupe (why .*)/.exec(refused.text)![1]!)).text).toContain('example.dev/hold');
  await shop.backUp();
  expect(await shop.command()).toEqual(ended(1, 'was being deleted during the backup'));
});
