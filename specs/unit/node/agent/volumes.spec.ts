import { encode } from '../../../../messaging/envelope.ts';
import { aPod } from '../../../support/fake-host.ts';
import { mounted, volumeFixture } from '../../../support/volume-fixture.ts';

test('containers share an emptyDir, which is deleted with the pod', async () => {
  const { run, read, write, volumes, host, clock, agent } = await volumeFixture();
  const pod = aPod('web', mounted('data', '/a'), {
    volumes: [{ name: 'data', emptyDir: {} }],
    securityContext: { fsGroup: 2000 },
  });
  pod.spec!.containers.push({
    name: 'other',
    image: 'nginx',
    ...mounted('data', '/b', { readOnly: true }),
  } as never);
  await run(pod);
  write('main', '/a/f', 'shared');
  expect(read('other', '/b/f')).toBe('shared');
  expect(() => write('other', '/b/f', 'no')).toThrow('Read-only file system');
  expect(volumes.tree.stat(volumes.absolute('pods/uid-web/volumes/data'))).toMatchObject({
    mode: 0o2777,
    group: 2000,
  });
  await clock.until(host.stop(pod));
  await clock.advance(1_000);
  expect(host.lastReportOf('web').gone).toBe(true);
  expect(await volumes.list('pods')).toEqual([]);
  await agent.stop({ leavePods: true });
});

test('a memory emptyDir has the sticky bit', async () => {
  const { run, volumes, agent } = await volumeFixture();
  await run(aPod('web', mounted('m', '/m'), { volumes: [{ name: 'm', emptyDir: { medium: 'Memory' } }] }));
  expect(volumes.tree.stat(volumes.absolute('pods/uid-web/volumes/m'))).toMatchObject({ mode: 0o1777 });
  await agent.stop({ leavePods: true });
});

test("a memory emptyDir is capped by the smallest of sizeLimit, the pod's limit and the node's memory", async () => {
  const { run, write, agent } = await volumeFixture();
  const memory = (name: string, emptyDir: object, resources: object) =>
    aPod(
      name,
      { ...mounted('m', '/m'), resources },
      { volumes: [{ name: 'm', emptyDir: { medium: 'Memory', ...emptyDir } }] },
    );
  await run(memory('a', { sizeLimit: '1Ki' }, {}));
  write('main', '/m/f', 'x'.repeat(1_024));
  expect(() => write('main', '/m/g', 'x')).toThrow('No space left on device');
  await run(memory('b', {}, { limits: { memory: '2Ki' } }));
  expect(() => write('main', '/m/f', 'x'.repeat(2_049))).toThrow('No space left on device');
  await agent.stop({ leavePods: true });
});

test.each([
  [{ type: 'Directory', path: '/no' }, 'hostPath type check failed: /no is not a directory'],
  [{ type: 'Socket', path: '/etc/hosts' }, 'hostPath type check failed: /etc/hosts is not a socket file'],
])('hostPath %j fails the type check', async (hostPath, why) => {
  const { run, noted, agent, stateOf } = await volumeFixture();
  await run(aPod('web', mounted('h', '/h'), { volumes: [{ name: 'h', hostPath }] }));
  expect(noted('FailedMount')[0]).toBe(`MountVolume.SetUp failed for volume "h" : ${why}`);
  expect(stateOf('web')).toEqual({ waiting: { reason: 'ContainerCreating' } });
  await agent.stop({ leavePods: true });
});

test('mounts a hostPath directly, with its mount propagation', async () => {
  const { run, mount, agent } = await volumeFixture();
  const container = { ...mounted('h', 'h', { mountPropagation: 'HostToContainer' }) };
  await run(
    aPod('web', container, {
      volumes: [{ name: 'h', hostPath: { path: '/srv/x', type: 'DirectoryOrCreate' } }],
    }),
  );
  expect(mount('main', '/h')).toEqual({
    containerPath: '/h',
    hostPath: '/srv/x',
    readonly: false,
    propagation: 'hostToContainer',
  });
  await agent.stop({ leavePods: true });
});

test('subPath and subPathExpr mount a subdirectory, and one that escapes the volume is rejected', async () => {
  const { run, read, write, volumes, agent, stateOf, mount } = await volumeFixture();
  const pod = aPod(
    'web',
    {
      env: [{ name: 'POD', value: 'web-1' }],
      volumeMounts: [
        { name: 'd', mountPath: '/all' },
        { name: 'd', mountPath: '/part', subPath: 'x/y' },
        { name: 'd', mountPath: '/expr', subPathExpr: 'logs/$(POD)' },
      ],
    },
    { volumes: [{ name: 'd', emptyDir: {} }] },
  );
  await run(pod);
  write('main', '/part/f', '1');
  write('main', '/expr/f', '2');
  expect([read('main', '/all/x/y/f'), read('main', '/all/logs/web-1/f')]).toEqual(['1', '2']);
  expect(mount('main', '/part')?.hostPath).toBe('/memory/volumes/pods/uid-web/parts/main/1');

  volumes.tree.put('/srv/evil', { kind: 'link', target: '/etc' });
  const escaping = (name: string, subPath: object) =>
    aPod(name, mounted('h', '/h', subPath), { volumes: [{ name: 'h', hostPath: { path: '/srv' } }] });
  await run(escaping('evil', { subPath: 'evil' }));
  expect(stateOf('evil')).toEqual({
    waiting: {
      reason: 'CreateContainerConfigError',
      message:
        'failed to prepare subPath for volumeMount "h" of container "main": subPath "evil" is not within the volume: a symlink points outside it',
    },
  });
  await run(escaping('expr', { subPathExpr: '$(NONE)' }));
  expect(stateOf('expr')?.waiting).toEqual({
    reason: 'CreateContainerConfigError',
    message: 'missing value for "NONE"',
  });
  await agent.stop({ leavePods: true });
});

test('evicts a pod that exceeds its emptyDir sizeLimit', async () => {
  const { run, write, clock, host, noted, agent } = await volumeFixture();
  const volumes = [{ name: 'd', emptyDir: { sizeLimit: '1Ki' } }];
  await run(aPod('web', mounted('d', '/d'), { volumes }));
  write('main', '/d/f', 'x'.repeat(1_024));
  await clock.advance(30_000);
  expect(host.lastReportOf('web').status.phase).toBe('Running');
  write('main', '/d/g', 'x');
  await clock.advance(10_000);
  const message = 'Usage of EmptyDir volume "d" exceeds the limit "1Ki".';
  expect(host.lastReportOf('web').status).toMatchObject({ phase: 'Failed', reason: 'Evicted', message });
  expect(noted('Evicted')).toEqual([message]);
  await agent.stop({ leavePods: true });
});

test('/etc/hosts lists the pod and its hostAliases, unless a volume is mounted there', async () => {
  const { run, read, host, agent, mount } = await volumeFixture();
  const hostAliases = [{ ip: '10.1.2.3', hostnames: ['foo.local', 'foo'] }];
  await run(aPod('web', {}, { hostAliases, hostname: 'h1', subdomain: 'sub' }));
  const { podIP } = host.lastReportOf('web').status;
  expect(read('main', '/etc/hosts')).toBe(
    [
      '# Kubernetes-managed hosts file.',
      '127.0.0.1\tlocalhost',
      '::1\tlocalhost ip6-localhost ip6-loopback',
      'fe00::0\tip6-localnet',
      'fe00::0\tip6-mcastprefix',
      'fe00::1\tip6-allnodes',
      'fe00::2\tip6-allrouters',
      `${podIP}\th1.sub.default.svc.cluster.local\th1`,
      '',
      '# Entries added by HostAliases.',
      '10.1.2.3\tfoo.local\tfoo',
      '',
    ].join('\n'),
  );
  await run(aPod('onhost', {}, { hostNetwork: true }));
  expect(read('main', '/etc/hosts')).toBe(
    '# Kubernetes-managed hosts file (host network).\n127.0.0.1\tlocalhost\n',
  );
  const volumes = [{ name: 'h', hostPath: { path: '/srv/hosts' } }];
  await run(aPod('own', mounted('h', '/etc/hosts'), { volumes }));
  expect(mount('main', '/etc/hosts')?.hostPath).toBe('/srv/hosts');
  await agent.stop({ leavePods: true });
});

test('reads the termination message from its file, or from the log with FallbackToLogsOnError', async () => {
  const { run, runs, host, agent } = await volumeFixture();
  const log = Array.from({ length: 100 }, (_, line) => `line ${line}`);
  runs.main = { exitAfterMs: 10, exitCode: 3, log, writes: { '/dev/termination-log': 'x'.repeat(5_000) } };
  const terminationMessage = (name: string) =>
    host.lastReportOf(name).status.containerStatuses?.[0]?.state?.terminated?.message;
  const never = { restartPolicy: 'Never' };
  await run(aPod('file', { terminationMessagePolicy: 'FallbackToLogsOnError' }, never));
  expect(terminationMessage('file')).toBe('x'.repeat(4_096));
  runs.main = { exitAfterMs: 10, exitCode: 3, log, writes: { '/tmp/words': 'mine' } };
  await run(aPod('path', { terminationMessagePath: '/tmp/words' }, never));
  expect(terminationMessage('path')).toBe('mine');
  runs.main = { exitAfterMs: 10, exitCode: 3, log };
  await run(aPod('none', {}, never));
  expect(terminationMessage('none')).toBeUndefined();
  await run(aPod('logs', { terminationMessagePolicy: 'FallbackToLogsOnError' }, never));
  expect(terminationMessage('logs')).toBe(`${log.slice(-80).join('\n')}\n`);
  runs.main = { exitAfterMs: 10, exitCode: 0, log };
  await run(aPod('well', { terminationMessagePolicy: 'FallbackToLogsOnError' }, never));
  expect(terminationMessage('well')).toBeUndefined();
  await agent.stop({ leavePods: true });
});

test("removes the volumes of unknown pods once the API has listed the node's pods", async () => {
  const { start, volumes, clock, host, agent, files } = await volumeFixture();
  await agent.stop({ leavePods: true });
  await volumes.makeDirectory('pods/uid-lost/volumes/d', { mode: 0o777 });
  await volumes.makeDirectory('memory/uid-lost/s', { mode: 0o777 });
  await volumes.makeDirectory('pods/uid-mine/volumes/d', { mode: 0o777 });
  const mine = { ...aPod('mine'), metadata: { ...aPod('mine').metadata, resourceVersion: '7' } };
  host.podList = [mine];
  await files.write('pods/uid-mine.json', encode({ pod: mine, fence: 7, startedAt: 0 }));
  const second = await start();
  await clock.until(second.ready);
  await clock.advance(1_000);
  expect(await volumes.list('pods')).toEqual(['uid-mine']);
  expect(await volumes.list('memory')).toEqual([]);
  await second.stop({ leavePods: true });
});

test("removes a finished pod's volumes immediately, and keeps its termination message", async () => {
  const { run, runs, host, volumes, clock, agent, start } = await volumeFixture();
  runs.main = { exitAfterMs: 10, exitCode: 0, writes: { '/dev/termination-log': 'done' } };
  const pod = aPod('job', mounted('d', '/d'), {
    restartPolicy: 'Never',
    volumes: [{ name: 'd', emptyDir: { medium: 'Memory' } }],
  });
  await run(pod);
  expect(host.lastReportOf('job').status.phase).toBe('Succeeded');
  expect(await volumes.list('pods/uid-job')).toEqual(['ends', 'hosts']);
  await agent.stop({ leavePods: true });
  const second = await start();
  await clock.until(second.ready);
  await clock.advance(1_000);
  expect(host.lastReportOf('job').status.containerStatuses?.[0]?.state?.terminated?.message).toBe('done');
  await second.stop({ leavePods: true });
});

test.each([
  [{ image: { reference: 'i' } }, 'spec.volumes{v}.image: not supported'],
  [
    { projected: { sources: [{ clusterTrustBundle: { path: 't' } }] } },
    'spec.volumes{v}.projected.sources[0].clusterTrustBundle: not supported',
  ],
  [{ emptyDir: { medium: 'HugePages' } }, 'spec.volumes{v}.emptyDir.medium: HugePages: not supported'],
])('rejects the unsupported volume %j', async (source, message) => {
  const { run, stateOf, agent } = await volumeFixture();
  await run(aPod('web', mounted('v', '/v'), { volumes: [{ name: 'v', ...source }] }));
  expect(stateOf('web')).toEqual({ waiting: { reason: 'CreateContainerConfigError', message } });
  await agent.stop({ leavePods: true });
});

test('does not evict a pod that is already being deleted', async () => {
  const { run, write, clock, host, noted, agent, runs } = await volumeFixture();
  runs.main = { ignoresTerm: true };
  const pod = aPod('web', mounted('d', '/d'), { volumes: [{ name: 'd', emptyDir: { sizeLimit: '1Ki' } }] });
  await run(pod);
  await clock.until(host.stop(pod));
  write('main', '/d/f', 'x'.repeat(2_048));
  await clock.advance(25_000);
  expect([noted('Evicted'), host.lastReportOf('web').gone]).toEqual([[], false]);
  await clock.advance(10_000);
  expect(host.lastReportOf('web').gone).toBe(true);
  await agent.stop({ leavePods: true });
});

test('measures a volume again after a failed measurement', async () => {
  const { run, write, volumes, clock, host, agent } = await volumeFixture();
  await run(aPod('web', mounted('d', '/d'), { volumes: [{ name: 'd', emptyDir: { sizeLimit: '1Ki' } }] }));
  write('main', '/d/f', 'x'.repeat(2_048));
  const measure = jest.spyOn(volumes, 'usageBytes').mockRejectedValueOnce(new Error('du failed'));
  await clock.advance(10_000);
  expect([measure.mock.calls.length, host.lastReportOf('web').status.phase]).toEqual([1, 'Running']);
  await clock.advance(10_000);
  expect(host.lastReportOf('web').status.reason).toBe('Evicted');
  await agent.stop({ leavePods: true });
});

test("a changed annotation repairs a subPathExpr, since variables use the pod's current metadata", async () => {
  const { run, host, clock, agent } = await volumeFixture();
  const env = [{ name: 'FOLDER', valueFrom: { fieldRef: { fieldPath: "metadata.annotations['folder']" } } }];
  const pod = aPod(
    'web',
    { env, ...mounted('d', '/d', { subPathExpr: '$(FOLDER)' }) },
    { volumes: [{ name: 'd', emptyDir: {} }] },
  );
  pod.metadata.annotations = { folder: '/absolute' };
  await run(pod);
  const state = () => host.lastReportOf('web').status.containerStatuses?.[0]?.state;
  expect(state()?.waiting?.reason).toBe('CreateContainerConfigError');
  host.put('pods', 'web', { metadata: { uid: pod.metadata.uid, annotations: { folder: 'relative' } } });
  await clock.advance(60_000);
  expect(state()?.running).toBeDefined();
  await agent.stop({ leavePods: true });
});
