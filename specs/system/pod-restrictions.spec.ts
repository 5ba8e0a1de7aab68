// Each restriction of a pod, tried from inside a real container. Beside it, a control without the restriction makes the
// same attempt, and succeeds.
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { text } from 'node:stream/consumers';
import type { KubeObject } from '../../schemas/object.ts';
import { waitLimit } from '../support/load.ts';
import { type RealCluster, startRealCluster } from '../support/real-cluster.ts';
import { isPodFinished } from '../support/script-pod.ts';

jest.setTimeout(90_000);

const MAX_PROCESSES = 100;
const READ_ONLY = expect.stringContaining('Read-only file system');
const NOT_PERMITTED = expect.stringContaining('Operation not permitted');
const DENIED = expect.stringContaining('Permission denied');

let cluster: RealCluster;
let hostPath: string;
let profiles: string;
let podCount = 0;

beforeAll(async () => {
  hostPath = mkdtempSync('/tmp/troupe-host-path-');
  cluster = await startRealCluster({ runtime: 'containerd', flags: ['--pod-max-pids', `${MAX_PROCESSES}`] });
  profiles = `${cluster.directory}/node/agent/seccomp`;
  await create('storage.k8s.io/v1', 'StorageClass', 'loop', {
    provisioner: 'troupe.dev/loop',
    volumeBindingMode: 'WaitForFirstConsumer',
  });
});

afterAll(async () => {
  // `down` keeps the profiles, and the volumes that have a claim.
  rmSync(profiles, { recursive: true, force: true });
  await cluster.troupe('down', '--yes', '--volumes', '--directory', cluster.directory);
  rmSync(hostPath, { recursive: true });
  expect(await cluster.remove()).toEqual([]);
});

function create(apiVersion: string, kind: string, name: string, rest: object) {
  return cluster.client.create({ apiVersion, kind, metadata: { name }, ...rest } as KubeObject);
}

const claimSpec = (storageClassName?: string) => ({
  storageClassName,
  accessModes: ['ReadWriteOnce'],
  resources: { requests: { storage: '8Mi' } },
});

/** Creates a claim, and returns it as the source of a volume. */
async function claim(claimName: string, storageClassName?: string, readOnly?: boolean) {
  await create('v1', 'PersistentVolumeClaim', claimName, { spec: claimSpec(storageClassName) });
  return { persistentVolumeClaim: { claimName, readOnly } };
}

const volumesOf = (sources: Record<string, object>) =>
  Object.entries(sources).map(([name, source]) => ({ name, ...source }));

function mapValues<From, To>(record: Record<string, From>, map: (value: From, key: string) => To) {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, map(value, key)]));
}

/**
 * Runs the script as the main process of each container of one pod. Resolves to each container's output, followed by
 * `ok` if it has succeeded, or by `OOMKilled`.
 */
async function attempt(script: string, variants: Record<string, object>, spec: object = {}) {
  podCount += 1;
  const pod = `attempt-${podCount}`;
  const command = ['sh', '-c', `exec 2>&1; ${script}`];
  const common = { image: 'busybox', imagePullPolicy: 'IfNotPresent', command };
  const containers = Object.entries(variants).map(([name, more]) => ({ name, ...common, ...more }));
  await create('v1', 'Pod', pod, { spec: { restartPolicy: 'Never', containers, ...spec } });
  const { status } = await cluster.client.pod(pod).until(isPodFinished, waitLimit(60_000));
  const results: Record<string, string> = {};
  for (const { name, state } of status!.containerStatuses!) {
    const { reason = '', message = '' } = state!.terminated!;
    const ending = { Completed: 'ok', Error: '' }[reason] ?? `${reason} ${message}`;
    results[name] = `${await text(cluster.client.logs(pod, { container: name }))}${ending}`.trim();
  }
  return results;
}

const attemptWith = (script: string, contexts: Record<string, object>) =>
  attempt(
    script,
    mapValues(contexts, (securityContext) => ({ securityContext })),
  );

/** Mounts each volume whole and by a subPath, and tries to create a file in each mount. */
async function attemptWrites(sources: Record<string, object>, variants: Record<string, object>) {
  const mounts = Object.keys(sources).flatMap((name) => [
    { name, mountPath: `/volumes/${name}` },
    { name, mountPath: `/volumes/${name}-subpath`, subPath: 'part' },
  ]);
  const outputs = await attempt(
    'cd /volumes; for name in *; do echo "$name=$(touch $name/new 2>&1 && echo written)"; done',
    mapValues(variants, (more) => ({ volumeMounts: mounts.map((mount) => ({ ...mount, ...more })) })),
    { volumes: volumesOf(sources) },
  );
  return {
    results: mapValues(outputs, (output) =>
      Object.fromEntries([...output.matchAll(/^(.*)=(.*)$/gm)].map((match) => match.slice(1))),
    ),
    all: (result: unknown) =>
      Object.fromEntries(mounts.map(({ mountPath }) => [mountPath.split('/').at(-1), result])),
  };
}

describe('mounts', () => {
  test('a readOnly mount of any writable volume refuses writes, also with a subPath', async () => {
    const sources = {
      disk: { emptyDir: {} },
      memory: { emptyDir: { medium: 'Memory' } },
      host: { hostPath: { path: hostPath } },
      directory: await claim('directory'),
      loop: await claim('loop', 'loop'),
      ephemeral: { ephemeral: { volumeClaimTemplate: { spec: claimSpec() } } },
    };
    const { results, all } = await attemptWrites(sources, { control: {}, restricted: { readOnly: true } });
    expect(results).toEqual({ control: all('written'), restricted: all(READ_ONLY) });
  });

  test("a readOnly claim and the API's data refuse writes, whatever the mount says", async () => {
    await create('v1', 'ConfigMap', 'data', { data: { key: 'value' } });
    await create('v1', 'Secret', 'data', { stringData: { key: 'value' } });
    const items = [{ key: 'key', path: 'part/file' }];
    const sources = {
      claim: await claim('read-only', undefined, true),
      config: { configMap: { name: 'data', items } },
      secret: { secret: { secretName: 'data', items } },
      downward: { downwardAPI: { items: [{ path: 'part/file', fieldRef: { fieldPath: 'metadata.name' } }] } },
      projected: { projected: { sources: [{ configMap: { name: 'data', items } }] } },
    };
    const { results, all } = await attemptWrites(sources, { restricted: { readOnly: false } });
    expect(results).toEqual({ restricted: all(READ_ONLY) });
  });

  test('readOnlyRootFilesystem refuses writes to the image', async () => {
    const contexts = { control: {}, restricted: { readOnlyRootFilesystem: true } };
    expect(await attemptWith('touch /new', contexts)).toEqual({ control: 'ok', restricted: READ_ONLY });
  });

  test("only a privileged container reads the node's interrupts, and writes to /proc/sys", async () => {
    // The setting belongs to the pod's network namespace, and NET_ADMIN would allow changing it.
    const script = 'head -c 1 /proc/interrupts | wc -c; echo 63 >/proc/sys/net/ipv4/ip_default_ttl';
    const contexts = { control: { privileged: true }, restricted: { capabilities: { add: ['NET_ADMIN'] } } };
    expect(await attemptWith(script, contexts)).toEqual({
      control: '1\nok',
      restricted: expect.stringMatching(/^0\n.*Read-only file system$/),
    });
  });
});

describe('users', () => {
  test('runAsUser, runAsGroup and supplementalGroups decide which files a container reads', async () => {
    const volumeMounts = [{ name: 'files', mountPath: '/files' }];
    const owners = { root: '0:0', user: '1000:0', group: '0:2000', supplemental: '0:3000', other: '0:4000' };
    const prepare = Object.entries(owners).map(
      ([name, owner]) => `echo ${name} >/files/${name}; chown ${owner} /files/${name}`,
    );
    const command = ['sh', '-ec', `umask 007; ${prepare.join('; ')}`];
    const results = await attempt(
      'echo $(cat /files/* 2>/dev/null)',
      {
        control: { volumeMounts },
        restricted: { volumeMounts, securityContext: { runAsUser: 1000, runAsGroup: 2000 } },
      },
      {
        securityContext: { supplementalGroups: [3000] },
        initContainers: [{ name: 'prepare', image: 'busybox', command, volumeMounts }],
        volumes: volumesOf({ files: { emptyDir: {} } }),
      },
    );
    expect(results).toEqual({
      control: 'group other root supplemental user\nok',
      restricted: 'group supplemental user\nok',
    });
  });

  test('fsGroup lets a user read a private Secret, and owns the new files of volumes', async () => {
    await create('v1', 'Secret', 'private', { stringData: { key: 'value\n' } });
    const attemptAs = async (name: string, fsGroup?: number) => {
      const volumes = volumesOf({
        secret: { secret: { secretName: 'private', defaultMode: 0o400 } },
        disk: { emptyDir: {} },
        claim: await claim(name),
      });
      return attempt(
        'touch /disk/new /claim/new; echo $(stat -c %g /disk/new /claim/new); cat /secret/key',
        { [name]: { volumeMounts: volumes.map(({ name }) => ({ name, mountPath: `/${name}` })) } },
        { securityContext: { runAsUser: 1000, runAsGroup: 2000, fsGroup }, volumes },
      );
    };
    expect(await Promise.all([attemptAs('member', 4000), attemptAs('other')])).toEqual([
      { member: '4000 4000\nvalue\nok' },
      { other: expect.stringMatching(/^2000 2000\n.*Permission denied$/) },
    ]);
  });

  test('with allowPrivilegeEscalation: false, a setuid program keeps the user of its caller', async () => {
    // Root has no password here, so `su root` needs only the setuid bit.
    const script = `chmod u+s /bin/busybox; printf '%s::/:/bin/sh\\n' root::0:0 user::1000:1000 >/etc/passwd
      su user -c 'id -u; su root -c "id -u"'`;
    const contexts = { control: {}, restricted: { allowPrivilegeEscalation: false } };
    expect(await attemptWith(script, contexts)).toEqual({
      control: '1000\n0\nok',
      restricted: expect.stringMatching(/^1000\nsu: must be suid/),
    });
  });
});

describe('system calls', () => {
  test('root lacks a capability that is dropped', async () => {
    expect(
      await attemptWith('touch /new; chown 1000 /new', {
        control: {},
        one: { capabilities: { drop: ['CHOWN'] } },
        all: { capabilities: { drop: ['ALL'] } },
      }),
    ).toEqual({ control: 'ok', one: NOT_PERMITTED, all: NOT_PERMITTED });
  });

  test('root has a capability outside the default set only if it is added', async () => {
    const contexts = { control: { capabilities: { add: ['NET_ADMIN'] } }, restricted: {} };
    expect(await attemptWith('ip link set lo mtu 1500', contexts)).toEqual({
      control: 'ok',
      restricted: NOT_PERMITTED,
    });
  });

  test("seccomp refuses the calls that the runtime's profile or a Localhost profile excludes", async () => {
    const syscalls = [{ names: ['unshare'], action: 'SCMP_ACT_ERRNO', errnoRet: 13 }];
    mkdirSync(profiles, { mode: 0o700 });
    writeFileSync(`${profiles}/own.json`, JSON.stringify({ defaultAction: 'SCMP_ACT_ALLOW', syscalls }));
    // A new user namespace needs no capability.
    expect(
      await attemptWith('unshare --user true', {
        control: { seccompProfile: { type: 'Unconfined' } },
        unset: {},
        default: { seccompProfile: { type: 'RuntimeDefault' } },
        localhost: { seccompProfile: { type: 'Localhost', localhostProfile: 'own.json' } },
      }),
    ).toEqual({ control: 'ok', unset: NOT_PERMITTED, default: NOT_PERMITTED, localhost: DENIED });
  });
});

// The control of a container's limit has none. So their pod has none either, and cannot stand in for it.
describe('limits', () => {
  test("a container that exceeds its own or its pod's memory limit is killed", async () => {
    // containerd can miss the OOM event of a container that is killed as soon as it has started.
    const script = 'sleep 1; exec dd if=/dev/zero of=/dev/null bs=64M count=1 2>/dev/null';
    const limited = { resources: { limits: { memory: '32Mi' } } };
    expect(
      await Promise.all([
        attempt(script, { control: {}, restricted: limited }),
        attempt(script, { restricted: {} }, limited),
      ]),
    ).toEqual([{ control: 'ok', restricted: 'OOMKilled' }, { restricted: 'OOMKilled' }]);
  });

  test('a container gets no more CPU time than its limit', async () => {
    // It uses 30 ticks of CPU time, and prints the ticks that have passed and how often it was throttled.
    const script = `now() { tr -d . </proc/uptime | cut -d ' ' -f 1; }; start=$(now)
      until read -r stat </proc/self/stat; set -- $stat; [ $((\${14} + \${15})) -ge 30 ]; do :; done
      echo $(($(now) - start)) $(cat /sys/fs/cgroup/cpu.stat /sys/fs/cgroup/cpu/cpu.stat 2>&- | grep nr_throttled)`;
    const results = await attempt(script, {
      control: {},
      restricted: { resources: { limits: { cpu: '200m' } } },
    });
    // A busy computer also slows the control down, so only the kernel can tell that nothing has limited it.
    expect(results.control).toMatch(/^\d+ nr_throttled 0\nok$/);
    // That takes 15 periods of 10 ticks. The first and the last can be short, and the shell's start counts too.
    expect(Number.parseInt(results.restricted!, 10)).toBeGreaterThan(100);
  });

  test('a pod cannot have more processes than --pod-max-pids', async () => {
    const start = (count: number) => attempt(`for _ in $(seq ${count}); do sleep 600 & done`, { main: {} });
    expect(await Promise.all([start(MAX_PROCESSES / 2), start(MAX_PROCESSES)])).toEqual([
      { main: 'ok' },
      { main: expect.stringContaining("can't fork") },
    ]);
  });
});
