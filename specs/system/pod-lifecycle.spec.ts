// Pod lifecycle on a real containerd: probes, hooks, sidecars, termination and agent restarts. All pods start together,
// and each test waits for its own pod.
import type { Pod } from '../../schemas/pod/kind.ts';
import type { ContainerStatus } from '../../schemas/pod/pod-status.ts';
import { waitLimit } from '../support/load.ts';
import { grpcServer } from '../support/prober-worlds.ts';
import { containerPids, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const WITHIN = waitLimit(40_000);
const sh = (script: string) => ['sh', '-c', script];
/** Runs forever, and exits immediately on SIGTERM. */
const FOREVER = 'trap "exit 0" TERM; while true; do sleep 0.05; done';

function pod(name: string, container: object, spec: object = {}): object {
  const main = { name: 'main', image: 'busybox', imagePullPolicy: 'IfNotPresent', ...container };
  return {
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name, namespace: 'default' },
    spec: { terminationGracePeriodSeconds: 10, containers: [main], ...spec },
  };
}

const loggingScript = (name: string) =>
  `trap "echo ${name} ends; sleep 0.3; exit 0" TERM; echo ${name} runs; while true; do sleep 0.05; done`;
const extraContainer = (name: string, script: string, more: object = {}) => ({
  name,
  image: 'busybox',
  imagePullPolicy: 'IfNotPresent',
  command: sh(script),
  ...more,
});

let cluster: RealCluster;
let health: Awaited<ReturnType<typeof grpcServer>>;

/** Watched from the start, since the second restart may happen before its test runs. */
let firstRestart: Promise<Pod>;

beforeAll(async () => {
  health = await grpcServer('0.0.0.0');
  cluster = await startRealCluster({ runtime: 'containerd' });
  const quick = { periodSeconds: 1, failureThreshold: 1 };
  await cluster.client.apply([
    pod('web', {
      command: sh('mkdir /www; httpd -p 8080 -h /www; sleep 3; echo page > /www/index.html; exec sleep 3600'),
      ports: [{ name: 'http', containerPort: 8080 }],
      startupProbe: { tcpSocket: { port: 'http' }, periodSeconds: 1, failureThreshold: 30 },
      readinessProbe: { httpGet: { port: 'http', path: '/index.html' }, ...quick },
    }),
    pod('ill', {
      command: sh(`touch /tmp/well; (sleep 2; rm /tmp/well) & ${FOREVER}`),
      livenessProbe: { exec: { command: ['cat', '/tmp/well'] }, ...quick },
    }),
    pod(
      'serving',
      { command: sh(FOREVER), readinessProbe: { grpc: { port: health.port, service: '' }, ...quick } },
      { hostNetwork: true },
    ),
    pod('mute', {
      command: sh(`(while true; do nc -l -p 9090 < /dev/null; done) & ${FOREVER}`),
      readinessProbe: { grpc: { port: 9090 }, ...quick },
    }),
    pod('hooked', {
      command: sh(loggingScript('main')),
      lifecycle: {
        postStart: { exec: { command: sh('sleep 0.5; echo postStart > /proc/1/fd/1') } },
        preStop: { exec: { command: sh('echo preStop > /proc/1/fd/1; sleep 0.5') } },
      },
    }),
    pod('unhooked', {
      command: sh(FOREVER),
      lifecycle: { postStart: { exec: { command: sh('echo cold >&2; exit 3') } } },
    }),
    pod(
      'deaf',
      { command: sh('trap "" TERM; echo up; while true; do sleep 0.1; done') },
      { terminationGracePeriodSeconds: 300 },
    ),
    pod(
      'crew',
      { command: sh(loggingScript('main')) },
      {
        initContainers: [
          extraContainer('first', 'echo first; sleep 0.3'),
          extraContainer('proxy', loggingScript('proxy'), {
            restartPolicy: 'Always',
            startupProbe: { exec: { command: ['true'] }, periodSeconds: 1 },
          }),
          extraContainer('second', 'echo second'),
          extraContainer('log', loggingScript('log'), { restartPolicy: 'Always' }),
        ],
      },
    ),
    pod(
      'job',
      { command: sh('sleep 0.5; echo done') },
      {
        restartPolicy: 'Never',
        initContainers: [extraContainer('proxy', FOREVER, { restartPolicy: 'Always' })],
      },
    ),
    pod('gated', { command: sh(FOREVER) }, { readinessGates: [{ conditionType: 'example.com/traffic' }] }),
  ] as never);
  firstRestart = untilPod(
    'ill',
    (one) => main(one)?.restartCount === 1 && main(one).state?.running !== undefined,
  );
  firstRestart.catch(() => {});
}, 60_000);

afterAll(async () => {
  health.server.forceShutdown();
  expect(await cluster.remove()).toEqual([]);
}, 60_000);

/** Ignores a process that has already exited, as a shell's child may have. */
function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}

const untilPod = (name: string, predicate: (pod: Pod) => boolean) =>
  cluster.client.pod(`default/${name}`).until((one) => predicate(one as Pod), WITHIN) as Promise<Pod>;
const main = ({ status }: Pod) => status?.containerStatuses?.[0] as ContainerStatus;
const isReady = ({ status }: Pod) =>
  status?.conditions?.some(({ type, status: value }) => type === 'Ready' && value === 'True') ?? false;
const untilDescribed = async (name: string, text: string | RegExp) =>
  until(`${name} is described with ${text}`, async () => {
    const { stdout } = await cluster.troupe('describe', 'pod', name);
    return (typeof text === 'string' ? stdout.includes(text) : text.test(stdout)) ? stdout : undefined;
  });

/** Deletes a pod while following its containers' logs. Returns all lines in timestamp order. */
async function logsDuringDeletion(name: string, ...containers: string[]): Promise<string[]> {
  const streams = containers.map((container) => followLog(name, container));
  await Promise.all(streams.map(({ firstChunk }) => firstChunk));
  const { code, stderr } = await cluster.troupe('delete', 'pod', name);
  expect([code, stderr]).toEqual([0, '']);
  const texts = await Promise.all(streams.map(({ text }) => text));
  const lines = texts.flatMap((text) => text.trimEnd().split('\n')).sort();
  return lines.map((line) => line.slice(line.indexOf(' ') + 1));
}

function followLog(name: string, container: string): { firstChunk: Promise<unknown>; text: Promise<string> } {
  const log = cluster.client.pod(`default/${name}`).logs({ container, follow: true, timestamps: true });
  const chunks = log[Symbol.asyncIterator]();
  const firstChunk = chunks.next();
  const text = firstChunk.then(async (first) => {
    const decoder = new TextDecoder();
    let output = '';
    for (let now = first; !now.done; now = await chunks.next()) output += decoder.decode(now.value);
    return output;
  });
  return { firstChunk, text };
}

test('a pod is started and then ready by tcp and http probes, and a failed readiness probe causes no restart', async () => {
  const before = await untilPod('web', (one) => main(one)?.started === true);
  expect(main(before)).toMatchObject({ ready: false, started: true });
  const after = await untilPod('web', isReady);
  expect(main(after)).toMatchObject({ ready: true, restartCount: 0 });
  await untilDescribed('web', 'Readiness probe failed: HTTP probe failed with statuscode: 404');
}, 60_000);

test('a failed liveness probe restarts the container and records an Event', async () => {
  const again = await firstRestart;
  expect(main(again).lastState?.terminated).toMatchObject({ exitCode: 0, reason: 'Completed' });
  await untilDescribed('ill', /Unhealthy.*Liveness probe failed: cat: can't open '\/tmp\/well'/);
  await untilDescribed('ill', 'Container main failed liveness probe, will be restarted');
}, 60_000);

test('a gRPC probe passes against a healthy server and fails against a non-gRPC server', async () => {
  await untilPod('serving', isReady);
  await untilDescribed(
    'mute',
    /Readiness probe failed: (error: failed to connect service|timeout: health rpc)/,
  );
  expect(main(await untilPod('mute', (one) => main(one)?.started === true)).ready).toBe(false);
}, 60_000);

test('postStart runs after the container starts, and preStop runs before SIGTERM', async () => {
  await untilPod('hooked', isReady);
  expect(await logsDuringDeletion('hooked', 'main')).toEqual([
    'main runs',
    'postStart',
    'preStop',
    'main ends',
  ]);
}, 60_000);

test('a failing postStart hook kills the container and causes CrashLoopBackOff', async () => {
  const one = await untilPod('unhooked', (now) => main(now)?.state?.waiting?.reason === 'CrashLoopBackOff');
  expect(main(one)).toMatchObject({ ready: false, started: false });
  await untilDescribed('unhooked', /FailedPostStartHook.*PostStartHook failed\n/);
}, 60_000);

test('--grace-period=2 kills a container that ignores SIGTERM after two seconds', async () => {
  await untilPod('deaf', isReady);
  const since = performance.now();
  const { code } = await cluster.troupe('delete', 'pod', 'deaf', '--grace-period=2');
  const elapsedMs = performance.now() - since;
  expect(code).toBe(0);
  expect(elapsedMs).toBeGreaterThan(2_000);
  // The pod's own grace period of 300 s would outlast this test.
  await expect(cluster.client.pod('deaf').get()).rejects.toMatchObject({ code: 'NOT_FOUND' });
}, 60_000);

test('init containers and sidecars start in order, and sidecars terminate last in reverse order', async () => {
  const running = await untilPod('crew', isReady);
  expect(
    running.status?.initContainerStatuses?.map(({ ready, restartCount }) => [ready, restartCount]),
  ).toEqual([
    [true, 0],
    [true, 0],
    [true, 0],
    [true, 0],
  ]);
  expect(await logsDuringDeletion('crew', 'first', 'proxy', 'second', 'log', 'main')).toEqual([
    'first',
    'proxy runs',
    'second',
    'log runs',
    'main runs',
    'main ends',
    'log ends',
    'proxy ends',
  ]);
}, 60_000);

test('a job with a sidecar completes', async () => {
  const done = await untilPod('job', ({ status }) => status?.phase === 'Succeeded');
  expect(main(done).state?.terminated?.exitCode).toBe(0);
  expect(done.status?.initContainerStatuses?.[0]?.state?.terminated).toBeDefined();
}, 60_000);

test('a status patch satisfies a readiness gate', async () => {
  const before = await untilPod('gated', (one) => main(one)?.ready === true);
  expect(isReady(before)).toBe(false);
  const condition = { conditions: [{ type: 'example.com/traffic', status: 'True' }] };
  const args = ['patch', 'pod', 'gated', '--subresource=status', '-p', JSON.stringify({ status: condition })];
  expect(await cluster.troupe(...args)).toEqual({ code: 0, stdout: 'pod/gated patched\n', stderr: '' });
  await untilPod('gated', isReady);
}, 60_000);

test('after the agent is killed, containers keep their processes and never lose readiness', async () => {
  const before = await untilPod('web', isReady);
  const pids = await containerPids(cluster.directory, before.metadata.uid!);
  const seen: boolean[] = [];
  const watching = new AbortController();
  const watch = (async () => {
    for await (const { object } of cluster.client.watch('pods', { signal: watching.signal })) {
      if (object.metadata.name === 'web') seen.push(isReady(object as Pod));
    }
  })();
  const killed = await cluster.kill('node');
  await cluster.restarted('node', killed);
  // Restarting a container that was killed externally proves that the new agent is working.
  const gated = await untilPod('gated', isReady);
  const victims = await containerPids(cluster.directory, gated.metadata.uid!);
  for (const pid of victims) kill(pid);
  const again = await untilPod('gated', (one) => main(one)?.restartCount === 1 && main(one).ready);
  expect(main(again).lastState?.terminated).toMatchObject({ exitCode: 137 });
  const after = await untilPod('web', isReady);
  watching.abort();
  await watch.catch(() => {});
  // httpd forks a child per connection, so compare only the first process.
  expect((await containerPids(cluster.directory, after.metadata.uid!))[0]).toBe(pids[0]);
  expect(main(after).restartCount).toBe(0);
  expect(seen).not.toContain(false);
}, 60_000);
