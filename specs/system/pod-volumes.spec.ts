// Pod volumes on a real containerd, as containers see them: sharing, size limits, read-only mounts, updates, subPath
// confinement, termination messages and cleanup. All tests share one cluster.
import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { createServer } from 'node:net';
import path from 'node:path';
import { mountsBelow } from '../../messaging/system/mounts.ts';
import type { KubeObject } from '../../schemas/object.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { OCI_RUNTIMES } from '../support/containerd-2.ts';
import { waitLimit } from '../support/load.ts';
import { containerPids, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const WITHIN = waitLimit(45_000);
const base64 = (text: string) => Buffer.from(text).toString('base64');
const hasFinished = ({ status }: Pod) => status?.phase === 'Succeeded' || status?.phase === 'Failed';
const running = ({ status }: Pod) =>
  status?.phase === 'Running' && status.containerStatuses!.every(({ state }) => state?.running);
const terminationMessageOf = (pod: Pod, index = 0) =>
  pod.status?.containerStatuses?.[index]?.state?.terminated?.message;

let cluster: RealCluster;
let volumesFolder: string;
let hostFolder: string;

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
  volumesFolder = path.join(cluster.directory, 'node', 'volumes');
  hostFolder = path.join(cluster.directory, 'of-the-machine');
  await mkdir(hostFolder);
}, 60_000);
afterAll(async () => {
  if (cluster) await rm(hostFolder, { recursive: true, force: true });
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

/** A container that runs a shell script. Scripts report their results in the termination log. */
const script = (name: string, text: string, more: object = {}) => ({
  name,
  image: 'busybox',
  imagePullPolicy: 'IfNotPresent',
  command: ['sh', '-c', text],
  ...more,
});
const SLEEP = 'trap "exit 0" TERM; while :; do sleep 0.1; done';

function podOf(name: string, containers: object[], spec: object = {}, metadata: object = {}): KubeObject {
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default', ...metadata },
    spec: { restartPolicy: 'Never', terminationGracePeriodSeconds: 1, containers, ...spec },
  } as unknown as KubeObject;
}

const applyData = (kind: 'ConfigMap' | 'Secret', name: string, data: Record<string, string>) =>
  cluster.client.apply(
    JSON.stringify({
      apiVersion: 'v1',
      kind,
      metadata: { name, namespace: 'default' },
      data:
        kind === 'Secret' ? Object.fromEntries(Object.entries(data).map(([k, v]) => [k, base64(v)])) : data,
    }),
  );

async function deletePod(name: string): Promise<void> {
  await cluster.client.pod(name).delete({ gracePeriodSeconds: 0 });
  await cluster.client.pod(name).untilGone(WITHIN);
}

/** Runs the pod to completion, deletes it, and returns its final state. */
async function runToCompletion(pod: KubeObject): Promise<Pod> {
  const { name } = pod.metadata;
  await cluster.client.create(pod);
  const result = await cluster.client.pod(name).until(hasFinished, WITHIN);
  await deletePod(name);
  return result;
}

/** Reads a file in the first of the pod's containers that has it. */
async function readInPod(uid: string, file: string): Promise<string | undefined> {
  for (const pid of await containerPids(cluster.directory, uid)) {
    const text = await readFile(`/proc/${pid}/root${file}`, 'utf8').catch(() => undefined);
    if (text !== undefined) return text;
  }
  return undefined;
}

async function describePod(name: string): Promise<string> {
  return (await cluster.troupe('describe', 'pod', name)).stdout;
}

/** The mounts and pod directories that remain below the node's volumes directory. */
async function remainingVolumes(): Promise<string[]> {
  const mounts = (await mountsBelow(volumesFolder)).map((point) => point.slice(volumesFolder.length));
  const folders = await Promise.all(
    ['pods', 'memory'].map((one) => readdir(path.join(volumesFolder, one)).catch(() => [])),
  );
  return [...mounts.filter((point) => point !== '' && point !== '/memory'), ...folders.flat()];
}

/** Waits for the cleanup, since a force-deleted pod leaves the API before the node has removed it. */
async function expectCleanedUp(): Promise<void> {
  let found: string[] = [];
  await until(
    'nothing is left',
    async () => {
      found = await remainingVolumes();
      return found.length === 0 ? true : undefined;
    },
    10_000,
  ).catch(() => expect(found).toEqual([]));
}

test.each(OCI_RUNTIMES)(
  '%s: two containers share an emptyDir, and its memory sizeLimit and readOnly are enforced',
  async (runtime) => {
    await applyData('ConfigMap', 'plain', { a: '1' });
    const volumeMounts = [
      { name: 'disk', mountPath: '/disk' },
      { name: 'memory', mountPath: '/memory' },
      { name: 'cfg', mountPath: '/cfg' },
    ];
    const fill = 'dd if=/dev/zero of=/memory/f bs=64k count=99 2>&1 | grep -o "No space.*"';
    const write = `echo hello > /disk/f; chmod 600 /disk/f; { ${fill}; stat -c %s /memory/f; } > /dev/termination-log`;
    const writer = script('writer', write, { volumeMounts });
    const reader = script(
      'reader',
      'while ! [ -s /disk/f ]; do sleep 0.05; done; { cat /disk/f; touch /disk/g; touch /cfg/b; stat -c "%a %F" /disk; } > /dev/termination-log 2>&1',
      { volumeMounts: volumeMounts.map((mount) => ({ ...mount, readOnly: true })) },
    );
    const pod = await runToCompletion(
      podOf(`share-${runtime}`, [writer, reader], {
        runtimeClassName: runtime,
        volumes: [
          { name: 'disk', emptyDir: {} },
          { name: 'memory', emptyDir: { medium: 'Memory', sizeLimit: '1Mi' } },
          { name: 'cfg', configMap: { name: 'plain' } },
        ],
      }),
    );
    expect(terminationMessageOf(pod, 0)).toBe('No space left on device\n1048576\n');
    expect(terminationMessageOf(pod, 1)).toBe(
      'hello\ntouch: /disk/g: Read-only file system\ntouch: /cfg/b: Read-only file system\n777 directory\n',
    );
    await expectCleanedUp();
  },
  60_000,
);

test("a Secret volume has its file modes and fsGroup, is readable by the pod's user, and is on tmpfs", async () => {
  await applyData('Secret', 'key', { token: 's3cr3t', other: 'x' });
  const inspect = 'cat token; echo; stat -L -c "%a %u %g" token other .';
  const use = 'cd /data; echo mine > f; stat -c "%a %u %g" . f; id -G; stat -f -c %T /key';
  const check = `cd /key; { ${inspect}; ${use}; } > /dev/termination-log 2>&1`;
  const pod = await runToCompletion(
    podOf(
      'secret',
      [
        script('main', check, {
          volumeMounts: [
            { name: 'key', mountPath: '/key' },
            { name: 'data', mountPath: '/data' },
          ],
        }),
      ],
      {
        securityContext: { runAsUser: 1000, runAsGroup: 1000, fsGroup: 2000 },
        volumes: [
          {
            name: 'key',
            secret: {
              secretName: 'key',
              defaultMode: 0o400,
              items: [
                { key: 'token', path: 'token', mode: 0o600 },
                { key: 'other', path: 'other' },
              ],
            },
          },
          { name: 'data', emptyDir: {} },
        ],
      },
    ),
  );
  expect(terminationMessageOf(pod)?.split('\n')).toEqual([
    's3cr3t',
    '640 0 2000',
    '440 0 2000',
    '2777 0 2000',
    '2777 0 2000',
    '644 1000 2000',
    '1000 2000',
    'tmpfs',
    '',
  ]);
}, 60_000);

test('hostPath mounts each type, and reports FailedMount when the type check fails', async () => {
  const at = (name: string) => path.join(hostFolder, name);
  await mkdir(at('dir'));
  await writeFile(at('file'), 'of the machine');
  const server = createServer().listen(at('socket'));
  const good: [string, string, string][] = [
    ['dir', 'Directory', at('dir')],
    ['made', 'DirectoryOrCreate', at('made/deep')],
    ['file', 'File', at('file')],
    ['madefile', 'FileOrCreate', at('new')],
    ['socket', 'Socket', at('socket')],
    ['char', 'CharDevice', '/dev/null'],
    ['any', '', at('dir')],
  ];
  const volumesOf = (list: typeof good) => ({
    volumes: list.map(([name, type, where]) => ({ name, hostPath: { type, path: where } })),
  });
  const mountsOf = (list: typeof good) => ({
    volumeMounts: list.map(([name]) => ({ name, mountPath: `/v/${name}` })),
  });
  const check =
    'cd /v; { stat -c "%n %F" *; cat file; echo here > dir/here; echo there > madefile; cat any/here; } > /dev/termination-log 2>&1';
  const pod = await runToCompletion(podOf('paths', [script('main', check, mountsOf(good))], volumesOf(good)));
  expect(terminationMessageOf(pod)).toBe(
    `${[
      'any directory',
      'char character special file',
      'dir directory',
      'file regular file',
      'made directory',
      'madefile regular empty file',
      'socket socket',
    ].join('\n')}\nof the machinehere\n`,
  );
  expect(await readFile(at('new'), 'utf8')).toBe('there\n');
  server.close();
  const bad: typeof good = [
    ['nodir', 'Directory', at('none')],
    ['nofile', 'File', at('dir')],
    ['nosocket', 'Socket', at('file')],
    ['nochar', 'CharDevice', at('file')],
    ['noblock', 'BlockDevice', '/dev/null'],
  ];
  await cluster.client.create(podOf('badpaths', [script('main', SLEEP, mountsOf(bad))], volumesOf(bad)));
  const failed = (name: string, where: string, what: string) =>
    `MountVolume.SetUp failed for volume "${name}" : hostPath type check failed: ${where} is not a ${what}`;
  const wanted = [
    failed('nodir', at('none'), 'directory'),
    failed('nofile', at('dir'), 'file'),
    failed('nosocket', at('file'), 'socket file'),
    failed('nochar', at('file'), 'character device'),
    failed('noblock', '/dev/null', 'block device'),
  ];
  const text = await until('all five mount failures are reported', async () => {
    const now = await describePod('badpaths');
    return wanted.every((one) => now.includes(one)) ? now : undefined;
  });
  expect(text).toMatch(/Warning +FailedMount/);
  const { status } = await cluster.client.pod('badpaths').get();
  expect(status!.containerStatuses![0]!.state).toEqual({ waiting: { reason: 'ContainerCreating' } });
  await deletePod('badpaths');
  expect(await readFile(at('file'), 'utf8')).toBe('of the machine');
  expect(existsSync(at('dir/here'))).toBe(true);
}, 60_000);

test('a ConfigMap update reaches its files atomically, and never reaches subPath mounts', async () => {
  await applyData('ConfigMap', 'live', { a: '0', b: '0' });
  const watch =
    'while :; do cd /cfg/..data && a=$(cat a) && b=$(cat b) && [ "$a" != "$b" ] && echo "half: $a $b" >> /out/half; done 2> /dev/null';
  const { metadata } = await cluster.client.create(
    podOf(
      'live',
      [
        script('main', watch, {
          volumeMounts: [
            { name: 'cfg', mountPath: '/cfg' },
            { name: 'cfg', mountPath: '/part', subPath: 'a' },
            { name: 'out', mountPath: '/out' },
          ],
        }),
      ],
      {
        volumes: [
          { name: 'cfg', configMap: { name: 'live' } },
          { name: 'out', emptyDir: {} },
        ],
      },
    ),
  );
  await cluster.client.pod('live').until(running, WITHIN);
  for (let round = 1; round <= 10; round += 1) {
    const value = String(round);
    await applyData('ConfigMap', 'live', { a: value, b: value });
    await until(`round ${round} is seen`, async () =>
      (await readInPod(metadata.uid!, '/cfg/a')) === value ? true : undefined,
    );
  }
  expect(await readInPod(metadata.uid!, '/out/half')).toBeUndefined();
  expect(await readInPod(metadata.uid!, '/part')).toBe('0');
  await deletePod('live');
  await expectCleanedUp();
}, 60_000);

test('a label change updates its downwardAPI file', async () => {
  const items = [{ path: 'labels', fieldRef: { fieldPath: 'metadata.labels' } }];
  const main = script('main', SLEEP, { volumeMounts: [{ name: 'self', mountPath: '/self' }] });
  const spec = { volumes: [{ name: 'self', downwardAPI: { items } }] };
  const { metadata } = await cluster.client.create(
    podOf('labelled', [main], spec, { labels: { app: 'old' } }),
  );
  await cluster.client.pod('labelled').until(({ status }) => status?.phase === 'Running', WITHIN);
  expect(await readInPod(metadata.uid!, '/self/labels')).toBe('app="old"');
  await cluster.client.patch('pods', 'default/labelled', { metadata: { labels: { app: 'new' } } });
  await until('the file is updated', async () =>
    (await readInPod(metadata.uid!, '/self/labels')) === 'app="new"' ? true : undefined,
  );
  await deletePod('labelled');
}, 60_000);

test('a projected volume waits for a missing source, skips an optional one, and combines all sources', async () => {
  const sources = [
    { configMap: { name: 'later', items: [{ key: 'a', path: 'deep/a' }] } },
    { secret: { name: 'never', optional: true } },
    {
      downwardAPI: {
        items: [
          { path: 'labels', fieldRef: { fieldPath: 'metadata.labels' } },
          { path: 'cpu', resourceFieldRef: { containerName: 'main', resource: 'limits.cpu', divisor: '1m' } },
        ],
      },
    },
  ];
  const main = script(
    'main',
    'cd /all; { ls; cat deep/a labels; echo; cat cpu; echo; cat /etc/hosts; } > /dev/termination-log',
    {
      volumeMounts: [{ name: 'all', mountPath: '/all' }],
      resources: { limits: { cpu: '500m' } },
    },
  );
  const spec = {
    volumes: [{ name: 'all', projected: { sources } }],
    hostAliases: [{ ip: '10.1.2.3', hostnames: ['db', 'db.local'] }],
  };
  await cluster.client.create(podOf('projected', [main], spec, { labels: { app: 'web', tier: 'x' } }));
  await until('the missing ConfigMap is reported', async () =>
    (await describePod('projected')).includes(
      'MountVolume.SetUp failed for volume "all" : configmap "later" not found',
    )
      ? true
      : undefined,
  );
  const { status } = await cluster.client.pod('projected').get();
  expect(status!.containerStatuses![0]!.state).toEqual({ waiting: { reason: 'ContainerCreating' } });
  await applyData('ConfigMap', 'later', { a: 'at last\n' });
  const pod = await cluster.client.pod('projected').until(hasFinished, WITHIN);
  const report = terminationMessageOf(pod)!;
  expect(report).toContain(
    'cpu\ndeep\nlabels\nat last\napp="web"\ntier="x"\n500\n# Kubernetes-managed hosts file.\n',
  );
  expect(report).toMatch(/^10\.[\d.]+\tprojected$/m);
  expect(report).toContain('# Entries added by HostAliases.\n10.1.2.3\tdb\tdb.local\n');
  await deletePod('projected');
}, 60_000);

test('a container cannot use a symlink to make a subPath escape its volume', async () => {
  await writeFile(path.join(hostFolder, 'precious'), 'hands off');
  const mount = { name: 'd', mountPath: '/d' };
  const trap = script(
    'trap',
    `mkdir -p /d/ok; ln -s / /d/abs; ln -s ../../../../../.. /d/up; echo inside > /d/ok/f`,
    {
      volumeMounts: [mount],
    },
  );
  const into = (name: string, subPath: string) =>
    script(name, 'cat /d/f > /dev/termination-log', { volumeMounts: [{ ...mount, subPath }] });
  await cluster.client.create(
    podOf('escape', [into('ok', 'ok'), into('abs', 'abs'), into('up', 'up/etc')], {
      initContainers: [trap],
      volumes: [{ name: 'd', emptyDir: {} }],
    }),
  );
  const stateOf = (pod: Pod, name: string) =>
    pod.status?.containerStatuses?.find((one) => one.name === name)?.state;
  const pod = await cluster.client
    .pod('escape')
    .until(
      (one) =>
        Boolean(stateOf(one, 'ok')?.terminated) &&
        ['abs', 'up'].every((name) => stateOf(one, name)?.waiting?.reason === 'CreateContainerConfigError'),
      WITHIN,
    );
  expect(stateOf(pod, 'ok')!.terminated!.message).toBe('inside\n');
  expect(stateOf(pod, 'up')!.waiting!.message).toBe(
    'failed to prepare subPath for volumeMount "d" of container "up": subPath "up/etc" is not within the volume: a symlink points outside it',
  );
  await deletePod('escape');
  expect(await readFile(path.join(hostFolder, 'precious'), 'utf8')).toBe('hands off');
  await expectCleanedUp();
}, 60_000);

test('the termination message comes from terminationMessagePath or the end of the log', async () => {
  const file = script('file', 'echo mine > /tmp/words; exit 3', { terminationMessagePath: '/tmp/words' });
  const log = script('log', 'echo first; echo last; exit 4', {
    terminationMessagePolicy: 'FallbackToLogsOnError',
  });
  const long = script('long', 'head -c 9000 /dev/zero | tr "\\0" x > /dev/termination-log');
  const pod = await runToCompletion(podOf('words', [file, log, long]));
  expect([terminationMessageOf(pod, 0), terminationMessageOf(pod, 1), terminationMessageOf(pod, 2)]).toEqual([
    'mine\n',
    'first\nlast\n',
    'x'.repeat(4_096),
  ]);
}, 60_000);

test("a privileged container's mounts follow mountPropagation, and are removed with the pod", async () => {
  const volumeMounts = (mountPropagation: string) => [{ name: 'd', mountPath: '/d', mountPropagation }];
  const waitForFile = (file: string) => `while ! [ -e ${file} ]; do sleep 0.05; done`;
  const report = '{ cat /d/m/f || echo nothing; } > /dev/termination-log 2> /dev/null';
  // The other two containers are running before the mount is created.
  const mountScript = 'mkdir /d/m && mount -t tmpfs none /d/m && echo through > /d/m/f && touch /d/made';
  const mounter = script(
    'maker',
    `${waitForFile('/d/seer')}; ${waitForFile('/d/blind')}; ${mountScript}; ${waitForFile('/d/seen')}; ${waitForFile('/d/missed')}`,
    { volumeMounts: volumeMounts('Bidirectional'), securityContext: { privileged: true } },
  );
  const propagated = script('seer', `touch /d/seer; ${waitForFile('/d/made')}; ${report}; touch /d/seen`, {
    volumeMounts: volumeMounts('HostToContainer'),
  });
  const isolated = script('blind', `touch /d/blind; ${waitForFile('/d/made')}; ${report}; touch /d/missed`, {
    volumeMounts: volumeMounts('None'),
  });
  const pod = await runToCompletion(
    podOf('propagate', [propagated, isolated, mounter], { volumes: [{ name: 'd', emptyDir: {} }] }),
  );
  expect([terminationMessageOf(pod, 0), terminationMessageOf(pod, 1)]).toEqual(['through\n', 'nothing\n']);
  await expectCleanedUp();
}, 60_000);

test('a pod is evicted when its emptyDir exceeds its sizeLimit', async () => {
  const fill = `dd if=/dev/zero of=/d/f bs=1M count=3; ${SLEEP}`;
  await cluster.client.create(
    podOf('full', [script('main', fill, { volumeMounts: [{ name: 'd', mountPath: '/d' }] })], {
      volumes: [{ name: 'd', emptyDir: { sizeLimit: '1Mi' } }],
    }),
  );
  const pod = await cluster.client.pod('full').until(hasFinished, WITHIN);
  const message = 'Usage of EmptyDir volume "d" exceeds the limit "1Mi".';
  expect(pod.status).toMatchObject({ phase: 'Failed', reason: 'Evicted', message });
  expect(await describePod('full')).toContain(message);
  await deletePod('full');
}, 60_000);

test('volumes keep working and updating after kill -9 of the agent and containerd, and are cleaned up', async () => {
  await applyData('ConfigMap', 'kept', { a: '1' });
  const main = script(
    'main',
    'echo run >> /memory/runs; while ! [ -e /memory/end ]; do sleep 0.1; done; rm /memory/end',
    {
      volumeMounts: [
        { name: 'memory', mountPath: '/memory' },
        { name: 'cfg', mountPath: '/cfg' },
      ],
    },
  );
  const { metadata } = await cluster.client.create(
    podOf('kept', [main], {
      restartPolicy: 'Always',
      volumes: [
        { name: 'memory', emptyDir: { medium: 'Memory' } },
        { name: 'cfg', configMap: { name: 'kept' } },
      ],
    }),
  );
  await cluster.client.pod('kept').until(running, WITHIN);
  const node = await cluster.kill('node');
  await applyData('ConfigMap', 'kept', { a: '2' });
  await cluster.restarted('node', node);
  await until('the change is seen', async () =>
    (await readInPod(metadata.uid!, '/cfg/a')) === '2' ? true : undefined,
  );
  const containerd = await cluster.kill('containerd');
  await cluster.restarted('containerd', containerd);
  await writeFile(path.join(volumesFolder, 'pods', metadata.uid!, 'volumes', 'memory', 'end'), '');
  await cluster.client
    .pod('kept')
    .until((one) => running(one) && one.status!.containerStatuses![0]!.restartCount === 1, WITHIN);
  expect(await readInPod(metadata.uid!, '/memory/runs')).toBe('run\nrun\n');
  expect(await readInPod(metadata.uid!, '/cfg/a')).toBe('2');
  // Also kills the agent during the teardown.
  await cluster.client.pod('kept').delete({ gracePeriodSeconds: 1 });
  await cluster.kill('node');
  await cluster.client.pod('kept').untilGone(WITHIN);
  await expectCleanedUp();
  await rm(hostFolder, { recursive: true, force: true });
}, 90_000);
