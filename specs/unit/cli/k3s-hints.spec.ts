// What Troupe says about the kinds, fields and classes of k3s and its usual add-ons.
import { readFileSync } from 'node:fs';
import { type Cluster, startCluster } from 'troupe';
import { parseAllDocuments } from 'yaml';
import { toYaml } from '../../../schemas/manifest.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { check } from '../../sim/support/check.ts';
import {
  claim,
  definitionOf,
  ingress,
  natsStream,
  objectOf,
  statefulSet,
} from '../../support/k3s-objects.ts';
import { Rig } from './rig.ts';

const NATS = 'jetstream.troupe.dev/v1';
const localPath = (provisioner: string) =>
  ({
    apiVersion: 'storage.k8s.io/v1',
    kind: 'StorageClass',
    metadata: { name: 'local-path' },
    provisioner,
  }) as KubeObject;
const traefik = objectOf(
  'networking.k8s.io/v1',
  'IngressClass',
  { controller: 'traefik.io/ingress-controller' },
  'traefik',
);
const scaledObject = objectOf('keda.sh/v1alpha1', 'ScaledObject', {});
const filesOf = (...objects: object[]) => ({ files: { 'a.yaml': objects.map(toYaml).join('---\n') } });

const KINDS: [KubeObject, string][] = [
  [objectOf('jetstream.nats.io/v1beta2', 'Stream', {}), 'on Troupe, use NatsStream of'],
  [objectOf('jetstream.nats.io/v1beta1', 'Consumer', {}), 'on Troupe, use NatsConsumer of'],
  [objectOf('jetstream.nats.io/v1beta2', 'KeyValue', {}), 'on Troupe, use NatsBucket of'],
  [objectOf('jetstream.nats.io/v1beta2', 'ObjectStore', {}), 'OBJ_<bucket>'],
  [objectOf('jetstream.nats.io/v1beta2', 'Account', {}), "the cluster's own NATS"],
  [scaledObject, 'HorizontalPodAutoscaler with the metric jetstream_consumer_backlog'],
  [objectOf('keda.sh/v1alpha1', 'ScaledJob', {}), 'minReplicas: 0'],
  [objectOf('keda.sh/v1alpha1', 'TriggerAuthentication', {}), 'needs no credentials'],
  [objectOf('helm.cattle.io/v1', 'HelmChart', {}), 'run "helm upgrade --install"'],
  [objectOf('traefik.io/v1alpha1', 'IngressRoute', {}), 'use an Ingress'],
  [objectOf('traefik.containo.us/v1alpha1', 'Middleware', {}), "Traefik's own chart"],
  [objectOf('cert-manager.io/v1', 'ClusterIssuer', {}), 'automatic certificates'],
];
const FIELDS: [KubeObject, string][] = [
  [natsStream({ maxAge: '1h' }), 'unknown field "spec.maxAge" (use max_age)'],
  [natsStream({ allowRollup: true }), '"spec.allowRollup" (use allow_rollup_hdrs)'],
  [natsStream({ preventDelete: true }), '(use deletionPolicy, whose default is Retain)'],
  [
    natsStream({ sources: [{ name: 'b', optStartSeq: 1 }] }),
    '"spec.sources[0].optStartSeq" (use opt_start_seq)',
  ],
  [natsStream({ republish: { destination: 'b' } }), '"spec.republish.destination" (use dest)'],
  [objectOf(NATS, 'NatsConsumer', { streamName: 'b' }), '"spec.streamName" (use stream_name)'],
  [objectOf(NATS, 'NatsBucket', { replicas: 3 }), '"spec.replicas" (use num_replicas)'],
  [objectOf('autoscaling/v2', 'HorizontalPodAutoscaler', { maxReplicaCount: 3 }), '(use maxReplicas)'],
];
const CLASSES: [KubeObject, string][] = [
  [claim('local-path'), 'spec.storageClassName: the StorageClass "local-path" does not exist'],
  [statefulSet('local-path'), 'on Troupe, use troupe-local-path'],
  [ingress('traefik'), 'the IngressClass "traefik" does not exist: on Troupe, install Traefik first'],
];

describe('a cluster without them', () => {
  let rig: Rig;
  let cluster: Cluster;
  beforeAll(async () => {
    rig = await Rig.start();
    cluster = await startCluster({ nodes: 0 });
  });
  afterAll(() => Promise.all([rig.stop(), cluster.close()]));

  test.each([...KINDS, ...FIELDS])(
    'troupe apply and the library name the replacement (%#)',
    async (object, hint) => {
      for (const flag of ['', ' --dry-run=server'])
        expect(await rig.run(`apply -f a.yaml${flag}`, filesOf(object))).toMatchObject({
          code: 1,
          err: expect.stringContaining(hint),
        });
      await expect(cluster.apply(object)).rejects.toThrow(hint);
    },
  );

  test.each([KINDS[0]!, FIELDS[0]!])('so does a dry run on the client (%#)', async (object, hint) => {
    expect((await rig.run('apply -f a.yaml --dry-run=client', filesOf(object))).err).toContain(hint);
  });

  test.each(CLASSES)('a missing class is a warning (%#)', async (object, hint) => {
    expect(await rig.run('apply -f a.yaml --dry-run=server', filesOf(object))).toMatchObject({
      code: 0,
      err: expect.stringContaining(hint),
    });
  });

  test('sim check names the replacement of a field [long]', async () => {
    await expect(check([FIELDS[0]![0]], ['install'])).rejects.toThrow(FIELDS[0]![1]);
  });

  test('sim check assumes them, and names the replacement [long]', async () => {
    const { assumptions } = await check(
      [scaledObject, statefulSet('local-path'), ingress('traefik')],
      ['install'],
    );
    expect(assumptions.filter((text) => text.includes('on Troupe, use'))).toHaveLength(2);
  });

  test('sim check accepts what the manifests install [long]', async () => {
    const installed = [
      localPath('troupe.dev/local-path'),
      traefik,
      definitionOf('keda.sh', 'ScaledObject', 'v1alpha1'),
    ];
    const objects = [scaledObject, statefulSet('local-path'), ingress('traefik'), ...installed];
    const { assumptions, findings } = await check(objects, ['install']);
    expect(JSON.stringify([assumptions, findings])).not.toContain('on Troupe');
  });

  test.each(['streams', 'Stream', 'streams.jetstream.nats.io'])('so does troupe get %s', async (word) => {
    expect((await rig.run(`get ${word}`)).err).toContain('on Troupe, use NatsStream');
  });

  test.each([
    [objectOf('example.dev/v1', 'Stream', {}), /"example.dev\/v1"$/],
    [objectOf('constructor/v1', 'name', {}), /"constructor\/v1"$/],
    [natsStream({ maxAges: 1 }), /"spec.maxAges"$/],
    [natsStream({ constructor: 1 }), /"spec.constructor"$/],
    [natsStream({ ackWait: '1s' }), /"spec.ackWait"$/],
    [objectOf('autoscaling/v2', 'HorizontalPodAutoscaler', { replicas: 1 }), /"spec.replicas"$/],
  ])('other mistakes get no hint (%#)', async (object, ending) => {
    await expect(cluster.apply(object)).rejects.toThrow(ending);
  });

  test.each([claim('fast'), claim('local-path', { volumeName: 'disk' }), ingress('nginx'), ingress()])(
    'other classes, and a claim that names its volume, are accepted (%#)',
    async (object) => {
      expect(await cluster.apply(object, { dryRun: true })).toMatchObject([{ warnings: [] }]);
    },
  );
});

describe('a cluster that changes', () => {
  let cluster: Cluster;
  beforeEach(async () => {
    cluster = await startCluster({ nodes: 1, onWarning: () => {} });
  });
  afterEach(() => cluster.close());

  test('accepts the objects of a class or definition as soon as it exists', async () => {
    const installed = [
      localPath('troupe.dev/local-path'),
      traefik,
      definitionOf('keda.sh', 'ScaledObject', 'v1alpha1'),
    ];
    const applied = await cluster.apply([...installed, ...CLASSES.map(([object]) => object), scaledObject]);
    expect(applied.map(({ result, warnings }) => [result, ...warnings])).toEqual(Array(7).fill(['created']));
    await expect(cluster.apply({ ...scaledObject, apiVersion: 'keda.sh/v2' })).rejects.toThrow(
      /"keda.sh\/v2"$/,
    );
  });

  test('accepts a claim whose class only a volume has', async () => {
    const spec = {
      storageClassName: 'local-path',
      accessModes: ['ReadWriteOnce'],
      capacity: { storage: '1Mi' },
      hostPath: { path: '/a' },
    };
    const applied = await cluster.apply([objectOf('v1', 'PersistentVolume', spec), claim('local-path')]);
    expect(applied[1]).toMatchObject({ result: 'created', warnings: [] });
  });

  test('a missing class is named once, and again by the claim', async () => {
    for (const object of [claim('local-path'), ingress('traefik')]) {
      const [applied] = await cluster.apply(object);
      expect(applied!.warnings).toEqual([expect.stringContaining('does not exist: on Troupe')]);
      const labelled = { ...object, metadata: { name: 'a', labels: { a: 'b' } } };
      expect(await cluster.apply(labelled)).toMatchObject([{ result: 'configured', warnings: [] }]);
    }
    for await (const { object } of cluster.watch('events', { namespace: 'default' })) {
      if (object.reason !== 'ProvisioningFailed') continue;
      expect(object.message).toContain('"local-path" not found: on Troupe, use troupe-local-path');
      break;
    }
  });

  test('warns of an Ingress that moves to the missing class', async () => {
    await cluster.apply(ingress('nginx'));
    const [applied] = await cluster.apply(ingress('traefik'));
    expect(applied!.warnings).toEqual([expect.stringContaining('install Traefik first')]);
  });

  test("warns of k3s' own class", async () => {
    const [applied] = await cluster.apply(localPath('rancher.io/local-path'));
    expect(applied!.warnings).toEqual([expect.stringContaining('on Troupe, use troupe.dev/local-path')]);
  });
});

test('a cluster without controllers accepts the classes', async () => {
  await using cluster = await startCluster({ apiOnly: true });
  expect(await cluster.apply([claim('local-path'), ingress('traefik')])).toMatchObject([
    { warnings: [] },
    { warnings: [] },
  ]);
});

test('the guide has at most 800 words', () => {
  expect(readFileSync('docs/guides/move-from-k3s.md', 'utf8').split(/\s+/).length).toBeLessThanOrEqual(800);
});

test("Traefik's two manifests differ only in their workload", () => {
  const shared = (name: string) =>
    parseAllDocuments(readFileSync(`examples/ingress/${name}.yaml`, 'utf8'))
      .map((document) => document.toJS())
      .filter(({ kind }) => !['DaemonSet', 'Deployment', 'PersistentVolumeClaim'].includes(kind));
  expect(shared('traefik-acme')).toEqual(shared('traefik'));
});
