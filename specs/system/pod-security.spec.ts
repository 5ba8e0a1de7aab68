// All securityContext fields on a real containerd, observed from inside the container.
import { readlinkSync } from 'node:fs';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { imageOf, pushImage } from '../../lab/registry/image.ts';
import { buildBusybox } from '../../lab/registry/images.ts';
import { type RealCluster, startRealCluster } from '../support/real-cluster.ts';
import { runScriptPod, type ScriptPodOptions, scriptPod, waitingStateOf } from '../support/script-pod.ts';

const PROFILE = {
  defaultAction: 'SCMP_ACT_ALLOW',
  syscalls: [{ names: ['mkdir', 'mkdirat'], action: 'SCMP_ACT_ERRNO' }],
};

let cluster: RealCluster;

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
  const folder = path.join(cluster.directory, 'node', 'agent', 'seccomp');
  await mkdir(folder, { mode: 0o700 });
  await writeFile(path.join(folder, 'no-mkdir.json'), JSON.stringify(PROFILE), { mode: 0o600 });
  await pushUserImage(cluster.mirror!);
}, 60_000);

afterAll(async () => {
  if (cluster)
    await rm(path.join(cluster.directory, 'node', 'agent', 'seccomp'), { recursive: true, force: true });
  expect(await cluster.remove()).toEqual([]);
}, 60_000);

/** Pushes a busybox image whose user is given by name. */
async function pushUserImage(url: string): Promise<void> {
  const directory = await mkdtemp('/tmp/troupe-image-');
  try {
    const { layer, config } = await buildBusybox(directory);
    const description = JSON.parse(config.toString());
    description.config.User = 'www-data';
    await pushImage(url, 'library/named', 'latest', imageOf(layer, Buffer.from(JSON.stringify(description))));
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

let podCount = 0;
/**
 * Runs a script in a new pod and returns its output. `security` is the container's securityContext, and
 * `more.spec.securityContext` is the pod's.
 */
function runScript(script: string, security: object = {}, more: ScriptPodOptions = {}): Promise<string> {
  podCount += 1;
  const container = { securityContext: security, ...more.container };
  return runScriptPod(cluster.client, `says-${podCount}`, script, { ...more, container });
}

const status = (field: string) => `grep ^${field}: /proc/self/status | cut -f2`;
const IDS = 'echo $(id -u) $(id -g) $(id -G)';

test('sets user and groups from numeric IDs, from the image, and from runAsGroup alone', async () => {
  const spec = { securityContext: { supplementalGroups: [3_000], fsGroup: 4_000 } };
  const [numbers, group, named, namedGroup] = await Promise.all([
    runScript(IDS, { runAsUser: 1_000, runAsGroup: 2_000 }, { spec }),
    runScript(IDS, { runAsGroup: 2_000 }),
    runScript(IDS, {}, { container: { image: 'named' } }),
    runScript(IDS, { runAsGroup: 2_000 }, { container: { image: 'named' } }),
  ]);
  expect(numbers).toMatch(/^1000 2000 .*3000 4000/);
  expect(group).toMatch(/^0 2000/);
  expect(named).toMatch(/^33 33/);
  expect(namedGroup).toMatch(/^33 2000/);
}, 60_000);

test('runAsNonRoot rejects root and non-numeric users, and runs other users', async () => {
  const refused = async (name: string, security: object, container: object = {}) => {
    await cluster.client.create(
      scriptPod(name, IDS, { container: { securityContext: security, ...container } }),
    );
    const pod = await cluster.client.pod(name).until((one) => waitingStateOf(one)?.message !== undefined);
    return waitingStateOf(pod);
  };
  const podSuffix = /\(pod: "[a-z-]+_default\([0-9a-f-]+\)", container: main\)$/;
  const [root, user, name, other] = await Promise.all([
    refused('image-root', { runAsNonRoot: true }),
    refused('user-root', { runAsNonRoot: true, runAsUser: 0 }),
    refused('named-user', { runAsNonRoot: true }, { image: 'named' }),
    runScript(IDS, { runAsUser: 65_534 }, { spec: { securityContext: { runAsNonRoot: true } } }),
  ]);
  for (const waiting of [root, user, name]) {
    expect(waiting).toMatchObject({
      reason: 'CreateContainerConfigError',
      message: expect.stringMatching(podSuffix),
    });
  }
  expect(root!.message).toMatch(/^container has runAsNonRoot and image will run as root /);
  expect(user!.message).toMatch(/^container's runAsUser breaks non-root policy /);
  expect(name!.message).toMatch(
    /^container has runAsNonRoot and image has non-numeric user \(www-data\), cannot verify user is non-root /,
  );
  expect(other).toMatch(/^65534/);
}, 60_000);

test('readOnlyRootFilesystem makes the root file system read-only', async () => {
  expect(await runScript('touch /x 2>&1', { readOnlyRootFilesystem: true })).toContain(
    'Read-only file system',
  );
}, 60_000);

test('adds and drops capabilities, with or without the CAP_ prefix, and runs privileged containers', async () => {
  const [none, few, standard, privileged] = await Promise.all([
    runScript(status('CapEff'), { capabilities: { drop: ['ALL'] } }),
    runScript(status('CapEff'), { capabilities: { drop: ['ALL'], add: ['CAP_CHOWN', 'NET_BIND_SERVICE'] } }),
    runScript(status('CapEff')),
    runScript(`${status('CapEff')}; ${status('Seccomp')}; test -e /dev/kmsg && echo devices`, {
      privileged: true,
    }),
  ]);
  expect(none).toBe('0000000000000000');
  expect(few).toBe('0000000000000401');
  expect(standard).toBe('00000000a80425fb');
  const [capabilities, seccomp, devices] = privileged.split('\n');
  expect(Number.parseInt(capabilities!, 16)).toBeGreaterThan(0xa80425fb);
  expect([seccomp, devices]).toEqual(['0', 'devices']);
}, 60_000);

test('applies the RuntimeDefault, Unconfined and Localhost seccomp profiles', async () => {
  const profile = (type: string, localhostProfile?: string) => ({
    seccompProfile: { type, localhostProfile },
  });
  const [standard, named, none, own] = await Promise.all([
    runScript(status('Seccomp')),
    runScript(status('Seccomp'), profile('RuntimeDefault')),
    runScript(status('Seccomp'), profile('Unconfined')),
    runScript('mkdir /tmp/x 2>&1; touch /tmp/y && echo touched', profile('Localhost', 'no-mkdir.json')),
  ]);
  expect([standard, named, none]).toEqual(['2', '2', '0']);
  expect(own).toMatch(/Operation not permitted\ntouched$/);
  const absent = scriptPod('no-profile', 'true', {
    container: { securityContext: profile('Localhost', 'absent.json') },
  });
  await cluster.client.create(absent);
  const pod = await cluster.client
    .pod('no-profile')
    .until((one) => waitingStateOf(one)?.message !== undefined);
  expect(waitingStateOf(pod)).toMatchObject({
    reason: 'CreateContainerError',
    message: expect.stringContaining('cannot load seccomp profile "absent.json": no such file in '),
  });
  const outside = scriptPod('escape', 'true', {
    container: { securityContext: profile('Localhost', '../node.json') },
  });
  await expect(cluster.client.create(outside)).rejects.toMatchObject({
    code: 'INVALID',
    message: expect.stringContaining(
      'spec.containers[0].securityContext.seccompProfile.localhostProfile: Invalid value: "../node.json": must not contain \'..\'',
    ),
  });
}, 60_000);

test('allowPrivilegeEscalation: false sets no_new_privs', async () => {
  const [off, on] = await Promise.all([
    runScript(status('NoNewPrivs'), { allowPrivilegeEscalation: false }),
    runScript(status('NoNewPrivs')),
  ]);
  expect([off, on]).toEqual(['1', '0']);
}, 60_000);

test('masks sensitive /proc and /sys paths and makes /proc/sys read-only, unless privileged', async () => {
  const script = 'wc -c < /proc/interrupts; echo 1 > /proc/sys/kernel/panic; ls /sys/firmware | wc -l';
  const [masked, privileged] = await Promise.all([
    runScript(`(${script}) 2>&1`),
    runScript('grep -c " /proc/interrupts " /proc/mounts', { privileged: true }),
  ]);
  expect(masked.split('\n')).toEqual(['0', expect.stringContaining('Read-only file system'), '0']);
  expect(privileged).toBe('0');
}, 60_000);

test('sets safe sysctls, and rejects a pod with an unsafe one', async () => {
  const sysctls = (name: string, value: string) => ({
    spec: { securityContext: { sysctls: [{ name, value }] } },
  });
  const safe = await runScript(
    'cat /proc/sys/net/ipv4/ip_local_port_range',
    {},
    sysctls('net.ipv4.ip_local_port_range', '20000 30000'),
  );
  expect(safe.split(/\s+/)).toEqual(['20000', '30000']);
  await cluster.client.create(scriptPod('unsafe', 'true', sysctls('kernel.msgmax', '1000')));
  const pod = await cluster.client.pod('unsafe').until(({ status: one }) => one?.phase === 'Failed');
  expect(pod.status).toMatchObject({
    reason: 'SysctlForbidden',
    message: 'Pod was rejected: forbidden sysctl: "kernel.msgmax" not allowlisted',
  });
}, 60_000);

test("hostPID and hostIPC share the node's PID and IPC namespaces", async () => {
  const own = readlinkSync('/proc/self/ns/ipc');
  const [pid, ipc, neither] = await Promise.all([
    runScript('readlink /proc/self/ns/pid', {}, { spec: { hostPID: true } }),
    runScript('readlink /proc/self/ns/ipc', {}, { spec: { hostIPC: true } }),
    runScript('readlink /proc/self/ns/ipc; readlink /proc/self/ns/pid'),
  ]);
  expect(pid).toBe(readlinkSync('/proc/self/ns/pid'));
  expect(ipc).toBe(own);
  expect(neither).not.toContain(own);
  expect(neither).not.toContain(pid);
}, 60_000);
