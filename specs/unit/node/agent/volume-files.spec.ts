// ConfigMap, Secret, projected and downward API volumes: setup, waiting for sources, and updates.

import { LastKnown } from '../../../../actors/node/agent/references/last-known.ts';
import { PodVolumes } from '../../../../actors/node/agent/volumes/pod-volumes.ts';
import { MemoryFiles } from '../../../../drivers/files/memory.ts';
import { MemoryVolumes } from '../../../../drivers/volumes/memory.ts';
import { ManualClock } from '../../../../messaging/memory/manual-clock.ts';
import { silentTrace } from '../../../../messaging/system/trace.ts';
import { aPod } from '../../../support/fake-host.ts';
import { base64, checkpointContents, mounted, volumeFixture } from '../../../support/volume-fixture.ts';

test('a pod waits with FailedMount Events until its ConfigMap and key exist', async () => {
  const { run, read, host, clock, stateOf, noted, agent, runtime } = await volumeFixture();
  const volumes = [{ name: 'cfg', configMap: { name: 'settings', items: [{ key: 'a', path: 'deep/a' }] } }];
  await run(aPod('web', mounted('cfg', '/etc/cfg'), { volumes }));
  expect(stateOf('web')).toEqual({ waiting: { reason: 'ContainerCreating' } });
  expect(await runtime.listPodSandbox()).toEqual([]);
  await clock.advance(100_000);
  const failures = noted('FailedMount');
  expect(failures[0]).toBe('MountVolume.SetUp failed for volume "cfg" : configmap "settings" not found');
  // The back-off starts at 0.5 s and doubles.
  expect(failures).toHaveLength(8);
  host.put('configmaps', 'settings', { data: { b: '1' } });
  await clock.advance(10);
  expect(noted('FailedMount').at(-1)).toBe(
    'MountVolume.SetUp failed for volume "cfg" : configmap references non-existent config key: a',
  );
  host.put('configmaps', 'settings', { data: { a: 'at last' } });
  await clock.advance(1_000);
  expect(stateOf('web')).toHaveProperty('running');
  expect(read('main', '/etc/cfg/deep/a')).toBe('at last');
  await agent.stop({ leavePods: true });
});

test('a pod that waits for a volume can be deleted', async () => {
  const { run, host, clock, agent, volumes } = await volumeFixture();
  const pod = aPod('web', mounted('s', '/s'), { volumes: [{ name: 's', secret: { secretName: 'none' } }] });
  await run(pod);
  await clock.until(host.stop(pod));
  await clock.advance(1_000);
  expect(host.lastReportOf('web').gone).toBe(true);
  expect(await volumes.list('memory')).toEqual([]);
  await agent.stop({ leavePods: true });
});

test('updates files when their source changes, even if the fact is lost, except in subPath mounts', async () => {
  const { run, read, host, clock, agent, noted } = await volumeFixture();
  host.put('configmaps', 'settings', { data: { a: '1' }, binaryData: { b: base64('\u0000') } });
  host.put('secrets', 'key', { data: { token: base64('s3cr3t') } });
  const pod = aPod(
    'web',
    {
      volumeMounts: [
        { name: 'cfg', mountPath: '/cfg' },
        { name: 'cfg', mountPath: '/part', subPath: 'a' },
        { name: 'key', mountPath: '/key' },
      ],
    },
    {
      volumes: [
        { name: 'cfg', configMap: { name: 'settings' } },
        { name: 'key', secret: { secretName: 'key' } },
      ],
    },
  );
  await run(pod);
  expect([read('main', '/cfg/a'), read('main', '/cfg/b'), read('main', '/key/token')]).toEqual([
    '1',
    '\u0000',
    's3cr3t',
  ]);
  expect(read('main', '/part')).toBe('1');
  host.put('configmaps', 'settings', { data: { a: '2', c: 'new' } });
  await clock.advance(100);
  expect([read('main', '/cfg/a'), read('main', '/cfg/b'), read('main', '/cfg/c')]).toEqual([
    '2',
    undefined,
    'new',
  ]);
  expect(read('main', '/part')).toBe('1');
  host.put('secrets', 'key', { data: { token: base64('changed') } }, true);
  await clock.advance(60_000);
  expect(read('main', '/key/token')).toBe('changed');
  host.drop('configmaps', 'settings');
  await clock.advance(100);
  expect(read('main', '/cfg/a')).toBe('2');
  expect(noted('FailedMount')).toEqual([
    'MountVolume.SetUp failed for volume "cfg" : configmap "settings" not found',
  ]);
  await agent.stop({ leavePods: true });
});

test('keeps a Secret only in memory, applies its modes, and leaks its value to no Event, report or file', async () => {
  const { run, host, clock, agent, volumes, recordedEvents, files, mount } = await volumeFixture();
  host.put('secrets', 'key', { data: { token: base64('s3cr3t'), more: base64('x') } });
  const pod = aPod('web', mounted('key', '/key'), {
    volumes: [
      {
        name: 'key',
        projected: {
          defaultMode: 0o400,
          sources: [
            {
              secret: {
                name: 'key',
                items: [
                  { key: 'token', path: 't', mode: 0o640 },
                  { key: 'more', path: 'm' },
                ],
              },
            },
          ],
        },
      },
    ],
    securityContext: { fsGroup: 3000, runAsUser: 1000 },
  });
  await run(pod);
  expect(mount('main', '/key')).toMatchObject({
    readonly: true,
    hostPath: '/memory/volumes/memory/uid-web/key',
  });
  const at = (file: string) => volumes.tree.stat(`/memory/volumes/memory/uid-web/key/${file}`);
  expect(at('t')).toMatchObject({ mode: 0o640, group: 3000 });
  expect(at('m')).toMatchObject({ mode: 0o440, group: 3000 });
  host.put('secrets', 'key', { data: {} });
  await clock.advance(1_000);
  const exposed = JSON.stringify([recordedEvents, host.reports, await checkpointContents(files)]);
  expect(exposed).toContain('references non-existent secret key: token');
  expect(exposed).not.toContain('s3cr3t');
  expect(exposed).not.toContain(base64('s3cr3t'));
  await agent.stop({ leavePods: true });
});

test('a projected volume merges its sources, and optional ones can be missing', async () => {
  const { run, read, host, clock, agent, stateOf } = await volumeFixture();
  host.put('configmaps', 'here', { data: { a: '1' } });
  const sources = [
    {
      configMap: {
        name: 'here',
        items: [
          { key: 'a', path: 'c/a' },
          { key: 'z', path: 'z' },
        ],
        optional: true,
      },
    },
    { secret: { name: 'later', optional: true } },
    {
      downwardAPI: {
        items: [
          { path: 'labels', fieldRef: { fieldPath: 'metadata.labels' } },
          { path: 'team', fieldRef: { fieldPath: "metadata.annotations['team']" } },
          { path: 'cpu', resourceFieldRef: { containerName: 'main', resource: 'limits.cpu', divisor: '1m' } },
          {
            path: 'memory',
            resourceFieldRef: { containerName: 'main', resource: 'requests.memory', divisor: '1Mi' },
          },
          {
            path: 'all',
            resourceFieldRef: { containerName: 'main', resource: 'limits.memory', divisor: '1Gi' },
          },
        ],
      },
    },
  ];
  const container = {
    ...mounted('all', '/all'),
    resources: { limits: { cpu: '1500m' }, requests: { memory: '10Mi' } },
  };
  const pod = aPod('web', container, { volumes: [{ name: 'all', projected: { sources } }] });
  Object.assign(pod.metadata, { labels: { b: 'two "2"', a: 'one' }, annotations: { team: 'x' } });
  await run(pod);
  expect(stateOf('web')).toHaveProperty('running');
  const readFile = (file: string) => read('main', `/all/${file}`);
  expect(readFile('c/a')).toBe('1');
  expect(readFile('labels')).toBe('a="one"\nb="two \\"2\\""');
  expect([readFile('team'), readFile('cpu'), readFile('memory'), readFile('all'), readFile('late')]).toEqual([
    'x',
    '1500',
    '10',
    '8',
    undefined,
  ]);
  host.put('secrets', 'later', { data: { late: base64('now') } });
  await clock.advance(100);
  expect([readFile('late'), readFile('c/a')]).toEqual(['now', '1']);
  await agent.stop({ leavePods: true });
});

test('a restarted agent keeps the volumes and continues to update them', async () => {
  const { run, read, write, host, clock, agent, start, runtime, volumes } = await volumeFixture();
  host.put('configmaps', 'settings', { data: { a: '1' } });
  const pod = aPod(
    'web',
    {
      volumeMounts: [
        { name: 'cfg', mountPath: '/cfg' },
        { name: 'd', mountPath: '/d' },
      ],
    },
    {
      volumes: [
        { name: 'cfg', configMap: { name: 'settings' } },
        { name: 'd', emptyDir: {} },
      ],
    },
  );
  await run(pod);
  write('main', '/d/f', 'kept');
  await agent.stop({ leavePods: true });
  host.put('configmaps', 'settings', { data: { a: '2' } });
  const second = await start();
  await clock.until(second.ready);
  await clock.advance(1_000);
  expect(read('main', '/cfg/a')).toBe('2');
  host.put('configmaps', 'settings', { data: { a: '3' } });
  await clock.advance(1_000);
  expect(read('main', '/cfg/a')).toBe('3');
  const [container] = await runtime.listContainers();
  runtime.exitContainer(container!.id, 1);
  await clock.advance(1_000);
  expect(host.lastReportOf('web').status.containerStatuses?.[0]).toMatchObject({
    restartCount: 1,
    ready: true,
  });
  expect([read('main', '/d/f'), read('main', '/cfg/a')]).toEqual(['kept', '3']);
  await clock.until(host.stop(pod));
  await clock.advance(1_000);
  expect([await volumes.list('pods'), await volumes.list('memory')]).toEqual([[], []]);
  await second.stop({ leavePods: true });
});

test('updates downward API labels and annotations, even if the fact is lost', async () => {
  const { run, read, host, clock, agent } = await volumeFixture();
  const items = [
    { path: 'labels', fieldRef: { fieldPath: 'metadata.labels' } },
    { path: 'team', fieldRef: { fieldPath: "metadata.annotations['team']" } },
  ];
  const pod = aPod('web', mounted('self', '/self'), { volumes: [{ name: 'self', downwardAPI: { items } }] });
  Object.assign(pod.metadata, { labels: { a: '1' }, annotations: { team: 'x' } });
  await run(pod);
  const both = () => [read('main', '/self/labels'), read('main', '/self/team')];
  expect(both()).toEqual(['a="1"', 'x']);
  const { uid } = pod.metadata;
  host.put('pods', 'web', { metadata: { uid, labels: { a: '2' }, annotations: { team: 'x' } } });
  await clock.advance(100);
  expect(both()).toEqual(['a="2"', 'x']);
  host.put('pods', 'web', { metadata: { uid, labels: { a: '3' }, annotations: { team: 'y' } } }, true);
  await clock.advance(60_000);
  expect(both()).toEqual(['a="3"', 'y']);
  // A different pod with the same name is ignored.
  host.put('pods', 'web', { metadata: { uid: 'other', labels: { a: 'other' } } });
  await clock.advance(100);
  expect(both()).toEqual(['a="1"', 'x']);
  await agent.stop({ leavePods: true });
});

test('does not miss a source change while another volume is being set up', async () => {
  const { run, read, host, clock, agent, volumes } = await volumeFixture();
  host.put('configmaps', 'settings', { data: { a: '1' } });
  const publish = volumes.publish.bind(volumes);
  jest.spyOn(volumes, 'publish').mockImplementation(async (path, ...more) => {
    if (path.endsWith('/slow')) await clock.sleep(2_000);
    return publish(path, ...more);
  });
  const pod = aPod('web', mounted('quick', '/cfg'), {
    volumes: [
      { name: 'quick', configMap: { name: 'settings' } },
      { name: 'slow', downwardAPI: { items: [{ path: 'name', fieldRef: { fieldPath: 'metadata.name' } }] } },
    ],
  });
  pod.spec!.containers[0]!.volumeMounts!.push({ name: 'slow', mountPath: '/slow' });
  await run(pod);
  host.put('configmaps', 'settings', { data: { a: '2' } });
  await clock.advance(120_000);
  expect(read('main', '/cfg/a')).toBe('2');
  await agent.stop({ leavePods: true });
});

test('prepares volumes once for concurrent callers', async () => {
  const volumes = new MemoryVolumes();
  const publish = jest.spyOn(volumes, 'publish');
  const object = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'settings' }, data: { a: '1' } };
  const references = { get: async () => object, follow: () => () => {} };
  const node = { volumes, references, clock: new ManualClock(), capacity: {}, limits: {} };
  const pod = aPod('web', mounted('cfg', '/cfg'), {
    volumes: [{ name: 'cfg', configMap: { name: 'settings' } }],
  });
  const podVolumes = new PodVolumes({
    node: node as never,
    lastKnown: new LastKnown({ files: new MemoryFiles(), trace: silentTrace }, 'web'),
    pod: () => pod,
    sandbox: () => undefined,
    signal: () => new AbortController().signal,
    recordEvent: () => {},
    restartContainers: () => {},
    onChange: () => {},
    onExceeded: () => {},
  });
  await Promise.all([podVolumes.prepare(), podVolumes.prepare()]);
  await podVolumes.prepare();
  expect(publish).toHaveBeenCalledTimes(1);
  podVolumes.stopWatching();
});
