// `troupe restore BACKUP -n shop` on the manual clock. bad-week.spec.ts has a real repository, Helm and PostgreSQL.
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import '../../../cli/commands/restore.ts';
import '../../../cli/commands/volume.ts';
import '../../../cli/commands/why.ts';
import { MemoryStorage } from '../../../actors/node/drivers/storage/memory.ts';
import { ownVolumeAdvice } from '../../../cli/restore/losses.ts';
import { writeBackup } from '../../../daemon/store/backup-file.ts';
import { volumeChanges } from '../../../daemon/store/restored-volumes.ts';
import type { Snapshot, StoredRecord } from '../../../daemon/store/snapshot.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import { TroupeError } from '../../../schemas/errors.ts';
import { ALL_KINDS } from '../../support/kind-sets.ts';
import { CLAIM, PARAMETERS, SnapshotWorld } from '../../support/snapshot-world.ts';
import { snapshot } from '../../support/storage-world.ts';

const HOME = mkdtempSync(join(tmpdir(), 'troupe-namespace-'));
afterAll(() => rmSync(HOME, { recursive: true }));
jest.setTimeout(300_000);
afterEach(() => jest.restoreAllMocks());

const WHOLE_DISK = [{ containerPath: '/', hostPath: '' }];
const POD = 'containers: [{ name: main, image: app }]';
const DEFINITION = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: databases.example.dev }
spec:
  group: example.dev
  scope: Namespaced
  names: { kind: Database, plural: databases }
  versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }]`;
const chart = (version: string) =>
  [
    `v1, kind: Secret, metadata: { name: password, LABELS }, data: { password: ${btoa('generated')} }`,
    'v1, kind: Service, metadata: { name: web, LABELS }, spec: { type: NodePort, selector: { app: web }, ports: [{ port: 80 }] }',
    'example.dev/v1, kind: Database, metadata: { name: db, LABELS }',
    `batch/v1, kind: Job, metadata: { name: seed, LABELS },
      spec: { activeDeadlineSeconds: 1, template: { spec: { restartPolicy: Never, ${POD} } } }`,
    `apps/v1, kind: Deployment, metadata: { name: web, LABELS }, spec: { selector: { matchLabels: { app: web } },
      template: { metadata: { labels: { app: web, version: ${version} } }, spec: { ${POD} } } }`,
  ]
    .map((text) => `---\n{ apiVersion: ${text.replace('LABELS', `labels: { chart: ${version} }`)} }\n`)
    .join('');

class Shop extends SnapshotWorld {
  backup!: Snapshot;

  /** The claim has one snapshot from before the backup, and one from after it. */
  async install(): Promise<this> {
    await this.withKinds(ALL_KINDS).open();
    await this.patch('volumesnapshotclasses', 'offsite', { deletionPolicy: 'Retain' });
    await this.apply(`${DEFINITION}\n---\n{ apiVersion: v1, kind: Namespace, metadata: { name: shop } }`);
    const { apiVersion, kind, spec } = await this.read('statefulsets', 'db');
    const persistentVolumeClaimRetentionPolicy = { whenDeleted: 'Delete' };
    await this.apply({
      apiVersion,
      kind,
      metadata: { name: 'db' },
      spec: { ...spec, persistentVolumeClaimRetentionPolicy },
    });
    await this.apply(chart('v1'));
    await this.apply(chart('v2'));
    const { uid } = (await this.get('databases', 'db')).metadata;
    const ownerReferences = [
      { apiVersion: 'example.dev/v1', kind: 'Database', name: 'db', uid, controller: true },
    ];
    await this.patch('secrets', 'shop/password', { metadata: { ownerReferences } });
    await this.patch('serviceaccounts', 'shop/default', { imagePullSecrets: [{ name: 'registry' }] });
    await this.saveRows('monday');
    await this.backUp();
    await this.saveRows('tuesday');
    return this;
  }

  /** As Helm does. */
  async apply(manifest: any): Promise<void> {
    const options = { namespace: 'shop', serverSide: true, fieldManager: 'helm' };
    await this.clock.until(this.api.apply(manifest, options));
    await this.advanceSeconds(4);
  }

  async backUp(): Promise<void> {
    const records: StoredRecord[] = [];
    const read = async () => {
      const bucket = await this.of('backup').store.bucket(bucketsOf(this.cluster).objects);
      for await (const event of bucket.watch({})) {
        if (event.type === 'current') return;
        if (event.entry.operation === 'put') records.push(event.entry);
      }
    };
    await this.clock.until(read());
    this.backup = { cluster: this.cluster, revision: 0, records };
  }

  async deleteShop(): Promise<this> {
    await this.remove('namespaces', 'shop');
    for (let left = 60; left > 0 && (await this.read('namespaces', 'shop')); left -= 1)
      await this.advanceSeconds(1);
    return this;
  }

  /** The clock stands still until a restore has read its file, and makes its first request. */
  override async troupe(line: string) {
    if (!line.includes('nightly')) return super.troupe(line);
    await writeBackup(join(HOME, 'nightly'), this.backup);
    const refresh = jest.spyOn(this.api.kinds, 'refresh');
    const hasRead = new Promise<void>((resolve) =>
      refresh.mockImplementation(() => {
        refresh.mockRestore();
        resolve();
        return this.api.kinds.refresh();
      }),
    );
    jest.spyOn(this.clock, 'until').mockImplementationOnce(async (command) => {
      await Promise.race([command, hasRead]);
      return this.clock.until(command);
    });
    return super.troupe(line.replace('nightly', `${HOME}/nightly --cluster ${this.cluster}`));
  }

  async command(line = 'restore nightly') {
    const outcome = await this.troupe(`${line} -n shop`);
    await this.advanceSeconds(5);
    return outcome;
  }

  get(plural: string, name: string): Promise<any> {
    return this.clock.until(this.api.get(plural, `shop/${name}`));
  }

  async all(...plurals: string[]): Promise<any[]> {
    const lists = Promise.all(plurals.map((plural) => this.api.list(plural, { namespace: 'shop' })));
    return (await this.clock.until(lists)).flatMap(({ items }) => items);
  }

  /** What a restore must bring back. An owner counts only if its UID is current. */
  async contents(): Promise<object[]> {
    const objects = await this.all(
      ...['secrets', 'serviceaccounts', 'services', 'databases', 'pvc', 'jobs'],
      ...['deployments', 'replicasets', 'statefulsets', 'controllerrevisions'],
    );
    return objects.map(({ kind, metadata, data, imagePullSecrets, spec, status }) => ({
      name: `${kind}/${metadata.name}`,
      owners: metadata.ownerReferences?.map(
        ({ uid }: any) => objects.find((one) => one.metadata.uid === uid)?.kind,
      ),
      managers: (metadata.managedFields ?? [])
        .map(({ manager }: any) => manager)
        .filter((one: string) => one !== 'troupe'),
      content: [data, imagePullSecrets, spec?.clusterIP, spec?.ports, status?.readyReplicas, status?.failed],
    }));
  }

  get disk() {
    return this.nodes.get('n1')!.machine.volumes;
  }

  async rowsPath(): Promise<string> {
    return `${(await this.volume((await this.get('pvc', CLAIM)).spec.volumeName)).spec!.local!.path}/rows`;
  }

  async saveRows(name: string): Promise<void> {
    this.disk.write(WHOLE_DISK, await this.rowsPath(), name);
    await this.apply(snapshot(name, CLAIM));
  }

  /** The rows of each volume that a pod mounts from now on. */
  mounts(): Set<string> {
    const mounted = new Set<string>();
    const { publish } = MemoryStorage.prototype;
    const { disk } = this;
    jest.spyOn(MemoryStorage.prototype, 'publish').mockImplementation(function (
      this: MemoryStorage,
      ...args
    ) {
      mounted.add(String(disk.read(WHOLE_DISK, `${args[0].source.local!.path}/rows`)));
      return publish.apply(this, args);
    });
    return mounted;
  }

  /** Runs the restore. `before` gets the first argument of each write, and can throw. */
  async restoreWith(before: (argument: any) => void) {
    const spies = (['create', 'patch'] as const).map((verb) => {
      const original: any = this.api[verb].bind(this.api);
      return jest.spyOn(this.api, verb).mockImplementation(async (...args: unknown[]) => {
        before(args[0]);
        return original(...args);
      });
    });
    const outcome = await this.command();
    for (const spy of spies) spy.mockRestore();
    return outcome;
  }
}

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
  expect(outcome.text).toMatch(/Left out:.*carts.example.dev \(1\): only a restore of the whole.*streams/s);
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
  expect(await shop.command('restore latest')).toEqual(ended(1, 'pass --repository-config'));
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
