// The logs of deleted pods, and `logs -f` of a workload, on a real containerd.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdir, rm } from 'node:fs/promises';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { statePaths } from '../../daemon/state/state-directory.ts';
import { groupBy } from '../../schemas/group-by.ts';
import { waitLimit } from '../support/load.ts';
import { grantOf, rule } from '../support/rbac.ts';
import { MAIN, type RealCluster, startRealCluster, troupe, until } from '../support/real-cluster.ts';
import { isPodFinished, scriptPod } from '../support/script-pod.ts';

let cluster: RealCluster;

jest.setTimeout(150_000);

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
});

afterAll(async () => {
  expect(await cluster.remove()).toEqual([]);
});

const agentFiles = (folder: string) =>
  readdir(path.join(cluster.directory, 'node', 'agent', folder)).catch((): string[] => []);

test('the error of a Job whose pod is deleted is in why and logs, also after the agent is killed', async () => {
  const { client } = cluster;
  const { spec } = scriptPod('', 'echo "no such table: $((6 * 7))"; exit 3', {
    spec: { restartPolicy: 'OnFailure' },
  });
  const jobTemplate = { spec: { backoffLimit: 1, template: { spec } } };
  await client
    .resource('cronjobs')
    .create({ metadata: { name: 'report' }, spec: { schedule: '0 3 1 1 *', jobTemplate } } as never);
  await cluster.troupe('create', 'job', 'night', '--from', 'cronjob/report');
  await expect(client.resource('jobs').ref('night').untilComplete(waitLimit(60_000))).rejects.toThrow(
    /exited with code 3. Its last lines:\n {2}\| no such table: 42$/,
  );
  const { stdout: why } = await cluster.troupe('why', 'cronjob/report');
  expect(why).toContain('| no such table: 42\n');
  const [, pod] = /"troupe logs (\S+)/.exec(why)!;
  await expect(text(client.logs(pod!, { container: 'main' }))).rejects.toMatchObject({ code: 'NOT_FOUND' });
  expect([await agentFiles('logs'), await agentFiles('log-links')]).toEqual([[], []]);

  await cluster.restarted('node', await cluster.kill('node'));
  await client.delete('jobs', 'night');
  await until('the agent answers', async () => (await cluster.troupe('logs', pod!)).code === 0 || undefined);
  for (const target of [pod!, 'job/night', 'cronjob/report'])
    expect(await cluster.troupe('logs', target)).toMatchObject({ code: 0, stdout: 'no such table: 42\n' });
});

test('logs -f prints every line once, through restarts of containers and of the agent, and a rollout', async () => {
  const { client } = cluster;
  // The first run of each pod crashes. Every run ends with its number of lines.
  const script = `run=$(ls /runs | wc -l); touch /runs/$run; i=0
    end() { echo "$HOSTNAME/$run end $i"; exit $1; }; trap 'stop=1' TERM
    while [ -z "$stop" ]; do
      for _ in 1 2 3 4 5; do echo "$HOSTNAME/$run $i"; i=$((i + 1)); done
      [ $run = 0 ] && [ $i = 10 ] && end 1; [ $run = 0 ] || touch /runs/ready; sleep 0.1
    done; end 0`;
  const { spec } = scriptPod('', script, {
    container: {
      volumeMounts: [{ name: 'runs', mountPath: '/runs' }],
      readinessProbe: { exec: { command: ['test', '-e', '/runs/ready'] }, periodSeconds: 1 },
    },
    spec: {
      restartPolicy: 'Always',
      terminationGracePeriodSeconds: 10,
      volumes: [{ name: 'runs', emptyDir: {} }],
    },
  });
  const release = async (version: string) => {
    const template = { metadata: { labels: { app: 'web', version } }, spec };
    const selector = { matchLabels: { app: 'web' } };
    const replicas = version === 'none' ? 0 : 2;
    const metadata = { name: 'web' };
    await client.apply({
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata,
      spec: { replicas, selector, template },
    });
    await client.resource('deployments').ref('web').rollout.untilComplete(waitLimit(60_000));
  };
  await release('none');
  const context = ['--context-file', statePaths(cluster.directory).context];
  const following = spawn(process.execPath, [MAIN, ...context, 'logs', '-f', 'deployment/web']);
  using _ = { [Symbol.dispose]: () => void following.kill() };
  const output = { stdout: '', stderr: '' };
  for (const name of ['stdout', 'stderr'] as const)
    following[name].on('data', (chunk) => {
      output[name] += chunk;
    });
  await until(
    'the command is watching',
    async () => output.stderr.includes('Waiting for a pod') || undefined,
  );
  await release('v1');
  await cluster.restarted('node', await cluster.kill('node'));
  await release('v2');
  await release('none');
  await until(
    'every run has ended',
    async () => output.stdout.match(/ end /g)?.length === 8 || undefined,
    60_000,
  );
  following.kill('SIGINT');
  await once(following, 'close');
  const { stdout, stderr } = output;
  expect(stderr).not.toContain('error');
  const runs = groupBy(stdout.trimEnd().split('\n'), (line) => line.split(' ')[0]!);
  expect(runs.size).toBe(8);
  for (const [run, lines] of runs) {
    const count = lines.length - 1;
    expect(lines).toEqual([
      ...Array.from({ length: count }, (_, at) => `${run} ${at}`),
      `${run} end ${count}`,
    ]);
  }
  const kept = await cluster.troupe('logs', 'deployment/web', '--deleted', '--previous', '--tail=1');
  expect(kept.stdout).toMatch(/^(web-\S+\/0 end 10\n){4}$/);
});

test('the log of a rejected release is found from its Deployment', async () => {
  const { client } = cluster;
  const release = async (script: string) => {
    const { spec } = scriptPod('', script, { spec: { restartPolicy: 'Always' } });
    const labels = { app: 'tried' };
    await client.apply({
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name: 'tried', annotations: { 'troupe.dev/trial': '10s' } },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    });
    await client.resource('deployments').ref('tried').rollout.untilComplete(waitLimit(60_000));
  };
  await release('echo sound; sleep 600');
  await expect(release('printf "\\033[2Jbroken\\n"; sleep 1; exit 7')).rejects.toThrow(
    /rejected.*exited with code 7. Its last lines:\n {2}\| broken$/s,
  );
  const why = await until('its pod is deleted', async () => {
    const { stdout } = await cluster.troupe('why', 'deployment/tried');
    return stdout.includes('was deleted at') ? stdout : undefined;
  });
  expect(why).toMatch(/ReleaseRejected.*exited with code 7. Its last lines:\n {2}\| broken\n/s);
  expect(await cluster.troupe('logs', 'deployment/tried')).toMatchObject({
    stdout: 'sound\n',
    stderr: expect.stringContaining('Use --deleted'),
  });
  expect((await cluster.troupe('logs', 'deployment/tried', '--deleted')).stdout).toContain('broken\n');
});

test('an evicted pod keeps its log, before and after its deletion', async () => {
  const { client } = cluster;
  await client.create(
    scriptPod('greedy', 'echo filling; head -c 4000000 /dev/zero > /data/file; sleep 600', {
      container: { volumeMounts: [{ name: 'data', mountPath: '/data' }] },
      spec: { volumes: [{ name: 'data', emptyDir: { sizeLimit: '1Mi' } }] },
    }),
  );
  const { metadata, status } = await client.pod('greedy').until(isPodFinished, waitLimit(60_000));
  expect(status?.reason).toBe('Evicted');
  await until(
    'its log has moved',
    async () => (await agentFiles('kept-logs')).includes(metadata.uid!) || undefined,
  );
  expect(await cluster.troupe('logs', 'greedy')).toMatchObject({ code: 0, stdout: 'filling\n', stderr: '' });
  await cluster.troupe('delete', 'pod', 'greedy');
  expect(await cluster.troupe('logs', 'greedy')).toMatchObject({
    stdout: 'filling\n',
    stderr: expect.stringContaining('was deleted'),
  });
});

test('a user without watch is told what following a workload needs', async () => {
  const { client, directory } = cluster;
  const rules = [rule('get', 'deployments', 'apps'), rule('get list', 'pods'), rule('get', 'pods/log')];
  const { spec } = scriptPod('', 'sleep 600', { spec: { restartPolicy: 'Always' } });
  const labels = { app: 'watched' };
  await client.apply([
    ...grantOf('ann', rules, 'default'),
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name: 'watched' },
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    },
  ]);
  const folder = path.join(directory, 'ann');
  await using _ = { [Symbol.asyncDispose]: () => rm(folder, { recursive: true, force: true }) };
  await troupe(['kubeconfig', 'create', 'ann', '--nats', folder, '--directory', directory]);
  const context = ['--context-file', path.join(folder, 'context.json')];
  expect(await troupe([...context, 'logs', '-f', 'deploy/watched'])).toMatchObject({
    code: 1,
    stderr: expect.stringMatching(
      /"ann" cannot watch resource "pods".*To follow one pod, run "troupe logs -f POD"/,
    ),
  });
});

test('logs go with their namespace, and the others with the cluster', async () => {
  const { client, directory } = cluster;
  const before = await agentFiles('kept-logs');
  const team = { apiVersion: 'v1', kind: 'Namespace', metadata: { name: 'team' } };
  await client.create(team);
  for (const namespace of ['team', 'default']) {
    await client.create(scriptPod('once', 'echo secret', { metadata: { namespace } }));
    await client.pod(`${namespace}/once`).until(isPodFinished, waitLimit(30_000));
    expect((await cluster.troupe('delete', 'pod', 'once', '-n', namespace)).code).toBe(0);
    expect((await cluster.troupe('logs', 'once', '-n', namespace)).stdout).toBe('secret\n');
  }
  await cluster.troupe('delete', 'namespace', 'team');
  await until(
    'its logs are gone',
    async () => (await agentFiles('kept-logs')).length === before.length + 2 || undefined,
    5_000,
  );
  await client.create(team);
  expect((await cluster.troupe('logs', 'once', '-n', 'team')).stderr).toContain('pods "once" not found');
  expect((await troupe(['down', '--yes', '--directory', directory])).code).toBe(0);
  expect(await agentFiles('kept-logs')).toEqual([]);
});
