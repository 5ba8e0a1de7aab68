// The guide to volume snapshots, with real containers: a snapshot under writes, a new claim from it, the limit of the
// pause, a restore of the cluster on a new machine, and the alert rule.
import { execFile, spawnSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { nodeResourceNames } from '../../daemon/state/state-directory.ts';
import { isCgroupV2 } from '../../drivers/runtime/cgroups/cgroups.ts';
import { busybox, MAIN, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { shell } from '../support/restic.ts';
import { claim, snapshot, snapshotClass } from '../support/storage-world.ts';

jest.setTimeout(300_000);
const GUIDE = readFileSync('docs/guides/volume-snapshots.md', 'utf8');
const root = mkdtempSync('/tmp/troupe-snapshots-');
const repository = join(root, 'repository');
/** Prints the lines of both files, and then appends to each in turn. At any one moment they differ by at most one. */
const WRITER =
  'trap exit TERM; cd /data; touch a z; echo $(wc -l < a) $(wc -l < z); while usleep 5000; do echo >> a; echo >> z; done';
let cluster: RealCluster;

function podSpec(claimName: string, more: object = {}) {
  const volumes = [{ name: 'data', persistentVolumeClaim: { claimName } }];
  const { spec }: any = busybox('', ['sh', '-c', WRITER], { volumes });
  Object.assign(spec.containers[0], { volumeMounts: [{ name: 'data', mountPath: '/data' }] }, more);
  return spec;
}

/** Runs the first shell block below the heading. */
async function follow(heading: string): Promise<void> {
  const [, block] = /```sh\n(.*?)```/s.exec(GUIDE.split(`# ${heading}\n`)[1]!)!;
  const command = `troupe() { ${process.execPath} ${MAIN} --context-file ${cluster.directory}/context.json "$@"; }`;
  const script = `${command}\nREPOSITORY=${repository}\n${block!.replace('/mnt/backups/volumes', repository)}`;
  await promisify(execFile)('sh', ['-ec', script], {
    cwd: root,
    env: { PATH: process.env.PATH, HOME: root },
  });
}

const read = (plural: string, name: string): Promise<any> =>
  cluster.client.get(plural, name).catch(() => undefined);
const outcomeOf = (name: string) =>
  until(
    `snapshot ${name}`,
    async () => {
      const { status } = await read('volumesnapshots', name);
      return status?.readyToUse ? 'ready' : status?.error?.message;
    },
    90_000,
  );

/** The number of lines with which the pod started. */
async function linesAtStart(pod: string): Promise<number> {
  await until(
    `${pod} runs`,
    async () => (await read('pods', pod))?.status.phase === 'Running' || undefined,
    90_000,
  );
  const [, a, z] = await until(
    'its output',
    async () => /^(\d+) (\d+)/.exec((await cluster.troupe('logs', pod)).stdout) ?? undefined,
  );
  expect([0, 1]).toContain(Number(a) - Number(z));
  return Number(z);
}

/** Resolves to the number of lines, once the pod has added more. */
async function progress(): Promise<number> {
  const { spec } = await read(
    'persistentvolumes',
    (await read('persistentvolumeclaims', 'data')).spec.volumeName,
  );
  const lines = () => readFileSync(join(spec.local.path, 'z')).length;
  const before = lines();
  return until('the pod writes', () => (lines() > before + 2 ? lines() : undefined));
}

async function removeCluster(): Promise<void> {
  await troupe(['down', '--yes', '--volumes', '--directory', cluster.directory]);
  expect(await cluster.remove()).toEqual([]);
}

beforeAll(async () => {
  // This cp takes four seconds while the file `slow` exists.
  writeFileSync(join(root, 'cp'), `#!/bin/sh\ntest -e ${root}/slow && sleep 4\nexec /bin/cp "$@"\n`, {
    mode: 0o755,
  });
  cluster = await startRealCluster({
    runtime: 'containerd',
    flags: ['--wait', '240s'],
    env: { PATH: `${root}:${process.env.PATH}` },
  });
  await cluster.client.apply(claim('data', '1Gi', { storageClassName: 'troupe-local-path' }));
  const labels = { app: 'db' };
  const livenessProbe = {
    exec: { command: ['true'] },
    periodSeconds: 1,
    timeoutSeconds: 2,
    failureThreshold: 1,
  };
  const spec = {
    selector: { matchLabels: labels },
    template: { metadata: { labels }, spec: podSpec('data', { livenessProbe }) },
  };
  await cluster.client.create({ apiVersion: 'apps/v1', kind: 'StatefulSet', metadata: { name: 'db' }, spec });
  expect(await linesAtStart('db-0')).toBe(0);
});

afterAll(() => removeCluster().finally(() => rmSync(root, { recursive: true })));

test('a snapshot under writes is one moment, reports its pause, and fills a new claim', async () => {
  const written = await progress();
  for (const heading of ['Create the repository', 'In a directory', 'Take a snapshot']) await follow(heading);
  expect(await outcomeOf('first')).toBe('ready');
  await follow('Restore a snapshot to a new claim');
  await cluster.client.create({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'reader' },
    spec: podSpec('copy'),
  });
  expect(await linesAtStart('reader')).toBeGreaterThanOrEqual(written);
  expect((await cluster.troupe('describe', 'volumesnapshot', 'first')).stdout).toMatch(
    /PodsPaused.*paused for \d+ ms/,
  );
  await cluster.client.delete('pods', 'reader');
  await cluster.client.delete('persistentvolumeclaims', 'copy');
});

test('a pause ends at maxPause with its cause in the status, and fails no probe', async () => {
  const parameters = { repository, secret: 'kube-system/restic', maxPause: '3500ms' };
  await cluster.client.create(snapshotClass('brief', { driver: 'troupe.dev/local-path', parameters }));
  writeFileSync(join(root, 'slow'), '');
  await cluster.client.create(snapshot('slow', 'data', { volumeSnapshotClassName: 'brief' }));
  expect(await outcomeOf('slow')).toContain('not copied within a pause of 3.5 s');
  rmSync(join(root, 'slow'));
  await progress();
  expect((await read('pods', 'db-0')).status.containerStatuses[0]).toMatchObject({
    restartCount: 0,
    ready: true,
  });
  expect((await cluster.client.list('events', { fieldSelector: 'reason=Unhealthy' })).items).toEqual([]);
  await cluster.client.delete('volumesnapshots', 'slow');
});

test('a new agent thaws a pod that was left frozen, and no log has the password', async () => {
  const group = `${nodeResourceNames(cluster.directory).cgroupRoot}/pod${(await read('pods', 'db-0')).metadata.uid}`;
  await cluster.kill('node');
  shell(
    '/sys/fs/cgroup',
    isCgroupV2() ? `echo 1 > .${group}/cgroup.freeze` : `echo FROZEN > freezer${group}/freezer.state`,
  );
  await progress();
  expect(shell(cluster.directory, 'cat *.log')).not.toContain(shell(root, 'cat restic-password').trim());
});

test('a cluster that is restored on a new machine gets the snapshot that was taken after its backup', async () => {
  const file = join(root, 'cluster.backup');
  expect((await troupe(['backup', file, '--directory', cluster.directory])).code).toBe(0);
  const written = await progress();
  await cluster.client.create(snapshot('later', 'data'));
  await until('the later snapshot', async () => (await outcomeOf('later')) === 'ready' || undefined, 90_000);
  await removeCluster();
  const prepare = async (directory: string) => {
    expect((await troupe(['restore', file, '--cluster', 'spec', '--directory', directory])).stderr).toContain(
      'troupe volume restore',
    );
  };
  cluster = await startRealCluster({ runtime: 'containerd', flags: ['--wait', '240s'], prepare });
  await until(
    'why names the command',
    async () =>
      (await cluster.troupe('why', 'db-0')).stdout.includes('volume restore --node n1') || undefined,
  );
  const stdout = expect.stringMatching(/default\/data +n1 does not have the data +restic-\w+ +\d/);
  const stderr = expect.stringMatching(
    /^Warning: .* snapshot restic-\w+, which may be newer .* password .*\n$/,
  );
  expect(await cluster.troupe('volume', 'restore', '--yes')).toEqual({ code: 0, stdout, stderr });
  expect(await linesAtStart('db-0')).toBeGreaterThanOrEqual(written);
  await cluster.client.apply(claim('data', '1Gi', { storageClassName: 'troupe-local-path' }));
});

test("the alert rule fires on a host's series, and gives the age", async () => {
  await follow('Take snapshots on a schedule');
  const reply = await cluster.nats.bus.request('troupe.spec.metrics.host.n1-host', new Uint8Array(), {
    timeoutMs: 30_000,
  });
  const [age, overdue] = Buffer.from(reply.data)
    .toString()
    .match(/^troupe_volume_snapshot_\S+/gm)!;
  const scenario = (values: Record<string, number>, ending?: string) => {
    const summary = `The scheduled snapshot of claim default/data is overdue. ${ending}`;
    const alert = {
      exp_labels: { namespace: 'default', persistentvolumeclaim: 'data', severity: 'warning' },
      exp_annotations: {
        summary,
        description: 'Run `troupe describe volumesnapshots -n default` for the cause.',
      },
    };
    return {
      interval: '1m',
      input_series: Object.entries(values).map(([series, value]) => ({ series, values: `${value}+0x10` })),
      alert_rule_test: [
        { eval_time: '9m', alertname: 'TroupeVolumeSnapshotOverdue', exp_alerts: ending ? [alert] : [] },
      ],
    };
  };
  const tests = [
    scenario({ [age!]: 80_000, [overdue!]: 0 }),
    scenario({ [age!]: 10_800, [overdue!]: 7_200 }, 'Its last good snapshot is 3h 0m 0s old.'),
    scenario({ [overdue!]: 7_200 }, 'It has no good snapshot.'),
    ...[
      ['TroupeVolumeRepositoryDamaged', 'troupe_volume_repository_damaged'],
      ['TroupeVolumeRepositoryUnchecked', 'troupe_volume_repository_check_failed'],
      ['TroupeVolumeSnapshotRoomLow', 'troupe_volume_snapshot_copy_ratio'],
    ].map(([alert, series]) => ({
      interval: '1m',
      input_series: [{ series, values: '0+0x70 1+0x70' }],
      promql_expr_test: [0, 1].map((value) => ({
        expr: `count(ALERTS{alertname="${alert}",alertstate="firing"}) or vector(0)`,
        eval_time: value ? '140m' : '70m',
        exp_samples: [{ labels: '{}', value }],
      })),
    })),
  ];
  writeFileSync(
    join(root, 'tests.yaml'),
    JSON.stringify({ rule_files: [resolve('examples/monitoring/volume-alerts.yaml')], tests }),
  );
  const { stdout, stderr } = spawnSync('promtool', ['test', 'rules', join(root, 'tests.yaml')], {
    encoding: 'utf8',
  });
  expect(stdout + stderr).toContain('SUCCESS');
});
