// A namespace with a chart, an operator's resource and a database, to back up and restore on the manual clock.
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { writeBackup } from '../../daemon/store/backup-file.ts';
import type { Snapshot, StoredRecord } from '../../daemon/store/snapshot.ts';
import { MemoryStorage } from '../../drivers/storage/memory.ts';
import { bucketsOf } from '../../messaging/subjects.ts';
import { ALL_KINDS } from './kind-sets.ts';
import { CLAIM, SnapshotWorld } from './snapshot-world.ts';
import { snapshot } from './storage-world.ts';

const HOME = mkdtempSync(join(tmpdir(), 'troupe-namespace-'));
afterAll(() => rmSync(HOME, { recursive: true }));

export const WHOLE_DISK = [{ containerPath: '/', hostPath: '' }];
export const POD = 'containers: [{ name: main, image: app }]';
const DEFINITION = `
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: { name: databases.example.dev }
spec:
  group: example.dev
  scope: Namespaced
  names: { kind: Database, plural: databases }
  versions: [{ name: v1, served: true, storage: true, schema: { openAPIV3Schema: { type: object } } }]`;
export const chart = (version: string) =>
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

export class Shop extends SnapshotWorld {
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
