// The built-in default StorageClass is assigned to a claim without a class only when a pod needs the claim and no
// volume without a class fits.
import { type Cluster, startCluster } from '../../../library/cluster.ts';
import { DEFAULT_CLASS, FALLBACK_CLASS } from '../../../schemas/volume/default-class.ts';

let cluster: Cluster;

beforeEach(async () => {
  cluster = await startCluster({ time: 'virtual' });
  await cluster.create(FALLBACK_CLASS);
});
afterEach(() => cluster.close());

const accessModes = ['ReadWriteOnce'];
const create = (kind: string, name: string, spec: object) =>
  cluster.create({ apiVersion: 'v1', kind, metadata: { name }, spec });
const claim = (name: string, more = {}) =>
  create('PersistentVolumeClaim', name, {
    accessModes,
    resources: { requests: { storage: '1Gi' } },
    ...more,
  });
const volume = (storage: string) =>
  create('PersistentVolume', 'static', { accessModes, capacity: { storage }, hostPath: { path: '/data' } });
const pod = (claimName: string) =>
  create('Pod', claimName, {
    containers: [{ name: 'main', image: 'app' }],
    volumes: [{ name: 'v', persistentVolumeClaim: { claimName } }],
  });

async function outcome(name: string): Promise<string> {
  await cluster.advance('10s');
  const { spec, status } = await cluster.resource('persistentvolumeclaims').get(name);
  return `${status?.phase} ${spec?.storageClassName ?? spec?.volumeName ?? ''}`.trim();
}

test('a claim without a matching volume gets the fallback class when a pod needs it', async () => {
  await Promise.all([volume('1Mi'), claim('a')]);
  expect(await outcome('a')).toBe('Pending');
  await pod('a');
  expect(await outcome('a')).toBe('Bound troupe-local-path');
});

test('binds a volume that is created just after its claim and pod, and a second claim gets the fallback class', async () => {
  await Promise.all([claim('a'), claim('b'), pod('a'), pod('b')]);
  await cluster.advance('1s');
  await volume('1Gi');
  expect([await outcome('a'), await outcome('b')].sort()).toEqual([
    'Bound static',
    'Bound troupe-local-path',
  ]);
});

test.each([{ storageClassName: '' }, { selector: { matchLabels: { a: 'b' } } }, { volumeMode: 'Block' }])(
  'a claim with %j keeps waiting for a volume',
  async (more) => {
    await Promise.all([claim('a', more), pod('a')]);
    expect(await outcome('a')).toBe('Pending');
  },
);

test("the user's own default class takes precedence", async () => {
  await cluster.create({
    ...FALLBACK_CLASS,
    metadata: { name: 'own', annotations: { [DEFAULT_CLASS]: 'true' } },
  });
  expect((await claim('a')).spec!.storageClassName).toBe('own');
});
