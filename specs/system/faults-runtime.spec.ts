// Node faults: missing images, containers that exit, kill -9 of the agent and containerd, and a full disk. Users see
// each fault in the pod's status, and nothing is lost. The tests share one cluster, as a user's workloads would.
import { mkdir, readFile } from 'node:fs/promises';
import path from 'node:path';
import { runProgram } from '../../messaging/system/programs.ts';
import type { Pod } from '../../schemas/pod/kind.ts';
import { waitLimit } from '../support/load.ts';
import {
  busybox,
  containerPids,
  type RealCluster,
  startRealCluster,
  until,
} from '../support/real-cluster.ts';

const WITHIN = waitLimit(45_000);
const running = ({ status }: Pod) => status?.phase === 'Running' && Boolean(status.podIP);
const waitingFor = (reason: string) => (pod: Pod) =>
  pod.status?.containerStatuses?.[0]?.state?.waiting?.reason === reason;

describe('on a healthy machine', () => {
  let cluster: RealCluster;
  beforeAll(async () => {
    cluster = await startRealCluster({ runtime: 'containerd' });
  }, 60_000);
  afterAll(async () => {
    expect(await cluster?.remove()).toEqual([]);
  }, 60_000);

  async function deletePod(name: string): Promise<void> {
    await cluster.client.pod(name).delete({ gracePeriodSeconds: 0 });
    await cluster.client.pod(name).untilGone(WITHIN);
  }

  test("a missing image causes ErrImagePull, then ImagePullBackOff, with the registry's error message", async () => {
    const { client } = cluster;
    const pod = busybox('absent', ['true']);
    (pod.spec as any).containers[0].image = 'no-such-image:1';
    await client.create(pod);
    const failed = await client.pod('absent').until(waitingFor('ErrImagePull'), WITHIN);
    expect(failed.status!.containerStatuses![0]!.state!.waiting!.message).toContain('no-such-image:1');
    const backingOff = await client.pod('absent').until(waitingFor('ImagePullBackOff'), WITHIN);
    expect(backingOff.status!.phase).toBe('Pending');
    const table = await cluster.troupe('get', 'pod', 'absent');
    expect(table.stdout).toMatch(/^absent +0\/1 +(ImagePullBackOff|ErrImagePull) +0 /m);
    const described = await cluster.troupe('describe', 'pod', 'absent');
    expect(described.stdout).toMatch(/Warning +Failed .*Failed to pull image "no-such-image:1"/);
    await deletePod('absent');
  }, 90_000);

  test('a container that exits immediately shows CrashLoopBackOff with its exit code and restart count', async () => {
    const { client } = cluster;
    await client.create(busybox('crash', ['sh', '-c', 'echo sorry; exit 3']));
    const pod = await client
      .pod('crash')
      .until(
        (one) => waitingFor('CrashLoopBackOff')(one) && one.status!.containerStatuses![0]!.restartCount > 0,
        WITHIN,
      );
    const [status] = pod.status!.containerStatuses!;
    expect(status!.lastState!.terminated).toMatchObject({ exitCode: 3, reason: 'Error' });
    const table = await cluster.troupe('get', 'pod', 'crash');
    expect(table.stdout).toMatch(/^crash +0\/1 +CrashLoopBackOff +[1-9]\d* \(/m);
    const logs = await cluster.troupe('logs', 'crash');
    expect([logs.code, logs.stdout, logs.stderr]).toEqual([0, 'sorry\n', '']);
    await deletePod('crash');
  }, 90_000);

  test('after kill -9 of the agent, containers keep their processes and the next agent starts new pods', async () => {
    const { client, directory } = cluster;
    const { metadata } = await client.create(busybox('stays', ['sleep', '3600']));
    await client.pod('stays').until(running, WITHIN);
    const before = await containerPids(directory, metadata.uid!);
    expect(before.length).toBeGreaterThan(0);
    const former = await cluster.kill('node');
    // This pod is accepted while the agent is down, and starts after the agent restarts.
    await client.create(busybox('later', ['sleep', '3600']));
    await cluster.restarted('node', former);
    await client.pod('later').until(running, WITHIN);
    expect(await containerPids(directory, metadata.uid!)).toEqual(before);
    const pod = await client.pod('stays').get();
    expect([pod.status?.phase, pod.status?.containerStatuses?.[0]?.restartCount]).toEqual(['Running', 0]);
    await deletePod('later');
    await deletePod('stays');
    // With a grace period of 0, the object is deleted immediately and its processes exit shortly afterwards.
    await until('the processes have ended', async () =>
      (await containerPids(directory, metadata.uid!)).length === 0 ? true : undefined,
    );
  }, 120_000);

  test('on SIGTERM the agent shuts down and leaves its containers running, and the next agent runs pods', async () => {
    const { client, directory } = cluster;
    const { metadata } = await client.create(busybox('stays', ['sleep', '3600']));
    await client.pod('stays').until(running, WITHIN);
    const before = await containerPids(directory, metadata.uid!);
    expect(before.length).toBeGreaterThan(0);
    const log = () => readFile(path.join(directory, 'node.log'), 'utf8');
    const logged = (await log()).length;
    const former = await cluster.pidOf('node');
    process.kill(former, 'SIGTERM');
    await cluster.restarted('node', former);
    expect(() => process.kill(former, 0)).toThrow('ESRCH');
    expect((await log()).slice(logged)).toContain('the agent is exiting; its containers keep running');
    await client.create(busybox('later', ['sleep', '3600']));
    await client.pod('later').until(running, WITHIN);
    expect(await containerPids(directory, metadata.uid!)).toEqual(before);
    await deletePod('later');
    await deletePod('stays');
  }, 120_000);

  test('after kill -9 of containerd, containers keep running and containerd is restarted', async () => {
    const { client, directory } = cluster;
    const { metadata } = await client.create(busybox('stays', ['sleep', '3600']));
    await client.pod('stays').until(running, WITHIN);
    const before = await containerPids(directory, metadata.uid!);
    const former = await cluster.kill('containerd');
    await client.create(busybox('later', ['sleep', '3600']));
    await cluster.restarted('containerd', former);
    await client.pod('later').until(running, WITHIN);
    expect(await containerPids(directory, metadata.uid!)).toEqual(before);
    const pod = await client.pod('stays').get();
    expect([pod.status?.phase, pod.status?.containerStatuses?.[0]?.restartCount]).toEqual(['Running', 0]);
    await deletePod('later');
    await deletePod('stays');
  }, 120_000);

  test('reports the exit code of a container that exited while the agent and containerd were killed', async () => {
    const { client } = cluster;
    const short = busybox('short', ['sh', '-c', 'sleep 3; exit 4'], { restartPolicy: 'Never' });
    await client.create(short);
    await client.pod('short').until(running, WITHIN);
    const formerAgent = await cluster.kill('node');
    const formerRuntime = await cluster.kill('containerd');
    await cluster.restarted('containerd', formerRuntime);
    await cluster.restarted('node', formerAgent);
    const pod = await client.pod('short').until(({ status }) => status?.phase === 'Failed', WITHIN);
    expect(pod.status!.containerStatuses![0]!.state!.terminated!.exitCode).toBe(4);
    await deletePod('short');
  }, 120_000);
});

test('a pod reports a full disk during the image pull, and runs once space is free', async () => {
  let root = '';
  const cluster = await startRealCluster({
    runtime: 'containerd',
    prepare: async (directory) => {
      root = path.join(directory, 'node', 'containerd', 'root');
      await mkdir(root, { recursive: true, mode: 0o700 });
      const { exitCode, stderr } = await runProgram('mount', [
        '-t',
        'tmpfs',
        '-o',
        'size=64m',
        'tmpfs',
        root,
      ]);
      if (exitCode !== 0) throw new Error(`no tmpfs: ${stderr}`);
    },
  });
  const fill = path.join(root, 'fill');
  try {
    const { client } = cluster;
    // Fills the disk except for the last few pages.
    await runProgram('dd', ['if=/dev/zero', `of=${fill}`, 'bs=64k']);
    await client.create(busybox('full', ['sleep', '3600']));
    const reportsNoSpace = (pod: Pod) =>
      JSON.stringify(pod.status?.containerStatuses ?? '').includes('no space left');
    const inEvents = async () => {
      const { stdout } = await cluster.troupe('describe', 'pod', 'full');
      return /no space left/i.test(stdout) || reportsNoSpace(await client.pod('full').get())
        ? true
        : undefined;
    };
    await until('the pod says that there is no space left', inEvents, 45_000);
    expect((await client.pod('full').get()).status?.phase).toBe('Pending');
    await runProgram('rm', [fill]);
    await client.pod('full').until(running, waitLimit(60_000));
  } finally {
    expect(await cluster.remove()).toEqual([]);
  }
}, 180_000);
