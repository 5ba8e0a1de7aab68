// A node's settings and defaults on real containers: with `startCluster` on both versions of containerd, and with
// `troupe up`.
import { execFile } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { realProbe } from '../../daemon/checks/probe.ts';
import { readsRegistryCredentials } from '../../drivers/runtime/containerd/config-trial.ts';
import { type Cluster, type NodeSettings, startCluster } from '../../index.ts';
import { bytesOf } from '../../schemas/quantity.ts';
import { CONTAINERD_VERSIONS, linkContainerd2 } from '../support/containerd-2.ts';
import { busybox, leftovers, MAIN, startMirror, troupe } from '../support/real-cluster.ts';

jest.setTimeout(300_000);

const run = promisify(execFile);
const { PATH } = process.env;
const CRI = 'plugins."io.containerd.grpc.v1.cri"';
const RUNTIME = `[${CRI}.containerd.runtimes.marked]`;
const RUNC_RUNTIME = `${RUNTIME}\nruntime_type = "io.containerd.runc.v2"`;
/** runc, which also sets a variable in each container. */
const MARKING_RUNTIME = `#!/bin/sh
for word; do
  [ "$last" = --bundle ] && sed -i 's/"env":\\[/&"RUNTIME=marked",/' "$word/config.json"
  last=$word
done
exec runc "$@"
`;

let mirror: Awaited<ReturnType<typeof startMirror>>;
let scratch: string;
let directory: string;
let containerdConfig: string;

beforeAll(async () => {
  mirror = await startMirror();
});
afterAll(() => mirror.stop());
beforeEach(async () => {
  scratch = await mkdtemp('/tmp/troupe-settings-');
  directory = join(scratch, 'state');
  containerdConfig = join(scratch, 'more.toml');
  await writeFile(join(scratch, 'marked'), MARKING_RUNTIME, { mode: 0o755 });
  await writeFile(containerdConfig, `${RUNC_RUNTIME}\noptions.BinaryName = "${scratch}/marked"`);
});
afterEach(async () => {
  await troupe(['down', '--yes', '--directory', directory]);
  process.env.PATH = PATH;
  const left = await leftovers(directory);
  await rm(scratch, { recursive: true });
  expect(left).toEqual([]);
});

const start = (nodeSettings: NodeSettings) =>
  startCluster({
    runtime: 'containerd',
    nats: 'memory',
    directory,
    registryMirrors: { _default: mirror.url },
    nodeSettings,
  });

async function output(cluster: Cluster, name: string, script: string, spec: object = {}): Promise<string> {
  await cluster.apply(busybox(name, ['sh', '-c', script], { restartPolicy: 'Never', ...spec }));
  await cluster
    .pod(name)
    .until(({ status }) => /Succeeded|Failed/.test(status?.phase ?? ''), { withinMs: 120_000 });
  return (await text(cluster.logs(name))).trim();
}

describe.each(CONTAINERD_VERSIONS)('startCluster on containerd %i', (major) => {
  beforeEach(async () => {
    if (major === 2) process.env.PATH = await linkContainerd2(scratch);
  });

  test('runs pods under an added runtime and within their limits', async () => {
    await (await start({})).close();
    // The real default can be above this computer's hard limit.
    const defaults = join(directory, 'node/defaults.json');
    await writeFile(defaults, (await readFile(defaults, 'utf8')).replace('1048576', '3000'));
    await using cluster = await start({ containerdConfig, podMaxPids: 40, maxPods: 4 });
    expect((await cluster.get('nodes', 'n1')).status).toMatchObject({
      allocatable: { pods: '4' },
      nodeInfo: {
        kubeProxyVersion: 'nftables',
        containerRuntimeVersion: expect.stringMatching(`//v?${major}\\.`),
      },
    });
    await cluster.apply({
      apiVersion: 'node.k8s.io/v1',
      kind: 'RuntimeClass',
      metadata: { name: 'strong' },
      handler: 'marked',
    });
    const forks = 'exec 2>&1; echo "runtime=$RUNTIME"; for n in $(seq 100); do sleep 600 & echo $n; done';
    const [plain, marked, user] = await Promise.all([
      output(cluster, 'plain', forks),
      output(cluster, 'marked', forks, { runtimeClassName: 'strong' }),
      output(cluster, 'user', 'httpd -p 80 && ulimit -Sn && ulimit -Hn', {
        securityContext: { runAsUser: 1_000 },
      }),
    ]);
    expect(plain).toMatch(/^runtime=\n.*\n3\d\nsh: can't fork/s);
    expect(marked).toMatch(/^runtime=marked\n.*\n3\d\nsh: can't fork/s);
    expect(user).toBe('3000\n3000');
  });

  test('names the cause of each bad addition, and then starts with good ones', async () => {
    for (const [additions, cause] of [
      [
        `[${CRI}]\nenable_selinux = false\nmax_concurrent_downloads = "x"`,
        /more.toml:3: .* is refused by containerd/,
      ],
      [`${RUNC_RUNTIME}\npod_anotations = []`, /more.toml:3: .*pod_anotations is not a setting/],
      ['[plugins."io.containerd.grpc.v1.cry"]\nenable_selinux = false', /more.toml:2: .* is not a setting/],
      [
        `${RUNTIME}\nruntime_type = "io.containerd.absent.v1"`,
        /"containerd-shim-absent-v1", which is not on PATH/,
      ],
      [`${RUNC_RUNTIME}\noptions.BinaryName = "/absent"`, /"\/absent", which is missing/],
      [`${RUNC_RUNTIME}\noptions.Binary = "crun"`, /Binary is not an option of io.containerd.runc.v2/],
      [`${RUNTIME}\noptions.BinaryName = "crun"`, /without a runtime_type/],
      [`[${CRI}.containerd]\ndefault_runtime_name = "absent"`, /names a runtime that is not configured/],
      [`[${CRI}]\nstream_idle_timeout = "soon"`, /exited immediately.*invalid stream idle timeout/s],
    ] as const) {
      await writeFile(containerdConfig, additions);
      await expect(start({ containerdConfig })).rejects.toThrow(cause);
    }
    const good = `version = 2\n[${CRI}]\nmax_concurrent_downloads = 1\ncontainerd.default_runtime_name = "marked"`;
    await writeFile(
      containerdConfig,
      `${good}\n${RUNC_RUNTIME}\noptions = { BinaryName = '${scratch}/marked' }`,
    );
    await using cluster = await start({ containerdConfig });
    expect(await output(cluster, 'plain', 'echo $RUNTIME')).toBe('marked');
    expect(await readsRegistryCredentials(realProbe())).toBe(true);
  });
});

test('a new node gets the defaults, and keeps them after an addition to containerd and a restore', async () => {
  const backup = join(scratch, 'backup');
  const restore = () => run(process.execPath, [MAIN, 'restore', backup, '--yes', '--directory', directory]);
  const up = async (...flags: string[]) => {
    const common = [
      '--directory',
      directory,
      '--node',
      'n1',
      '--registry-mirror',
      mirror.url,
      '--wait',
      '3m',
    ];
    await run(process.execPath, [
      MAIN,
      'up',
      '--detach',
      ...common,
      '--eviction-hard=memory.available<50Mi',
      ...flags,
    ]);
    const node = await troupe([
      '--context-file',
      join(directory, 'context.json'),
      'get',
      'node',
      'n1',
      '-o',
      'json',
    ]);
    const { capacity, allocatable, nodeInfo } = JSON.parse(node.stdout).status;
    const config = await readFile(join(directory, 'node/containerd/config.toml'), 'utf8');
    await rm(backup, { force: true });
    await run(process.execPath, [MAIN, 'backup', backup, '--directory', directory]);
    await run(process.execPath, [MAIN, 'stop', '--directory', directory]);
    return {
      proxy: nodeInfo.kubeProxyVersion,
      diskPercent: Math.round(
        (100 * bytesOf(allocatable['ephemeral-storage'])) / bytesOf(capacity['ephemeral-storage']),
      ),
      containerd: config.match(/(default_runtime_name|snapshotter|enable_unprivileged_ports) = .*/g),
      hasAddition: config.includes(RUNTIME),
    };
  };
  const chosen = await up();
  expect(chosen).toMatchObject({
    proxy: 'nftables',
    diskPercent: 95,
    containerd: expect.arrayContaining(['enable_unprivileged_ports = true']),
  });
  expect(await up('--containerd-config', containerdConfig)).toEqual({ ...chosen, hasAddition: true });
  await restore();
  expect(await up('--forget', 'containerd-config')).toEqual(chosen);
});
