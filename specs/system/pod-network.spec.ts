// Namespaces that a pod's containers share with each other and with the host, and pod deletion. Uses a real containerd
// and the CLI.
import { get } from 'node:http';
import { hostname } from 'node:os';
import { readComputerInfo } from '../../drivers/computer/real-computer.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const WITHIN = waitLimit(30_000);
const SERVE = 'mkdir /www; echo page > /www/index.html; exec httpd -f -h /www -p';

let cluster: RealCluster;
beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
}, 60_000);
afterAll(async () => {
  expect(await cluster?.remove()).toEqual([]);
}, 60_000);

/** A pod whose second container, `peer`, runs `script`. */
function pair(name: string, script: string, spec: object = {}) {
  const pod = busybox(name, ['sh', '-c', `${SERVE} 8080`], spec);
  const { containers } = pod.spec as { containers: object[] };
  const peer = { name: 'peer', image: 'busybox', imagePullPolicy: 'IfNotPresent' };
  containers.push({ ...peer, command: ['sh', '-c', script] });
  return pod;
}

const running = (name: string) =>
  cluster.client.pod(name).until(({ status }) => status?.phase === 'Running', WITHIN);

async function logOf(name: string, container: string, pattern: RegExp): Promise<string> {
  return until(`${container} of ${name} says ${pattern}`, async () => {
    const { stdout } = await cluster.troupe('logs', name, '-c', container);
    return pattern.test(stdout) ? stdout : undefined;
  });
}

function fetchPage(host: string, port: number): Promise<string> {
  return new Promise((resolve, reject) => {
    const request = get({ host, port, path: '/', agent: false, timeout: 5_000 }, (response) => {
      let text = '';
      response.setEncoding('utf8').on('data', (piece: string) => {
        text += piece;
      });
      response.on('end', () => resolve(text));
    });
    request.on('timeout', () => request.destroy(new Error('no answer')));
    request.on('error', reject);
  });
}

test('containers of a pod reach each other on localhost, and do not see each other’s processes', async () => {
  const fetchCommand = 'wget -q -O - http://127.0.0.1:8080/ 2>/dev/null';
  const script = `until ${fetchCommand}; do sleep 0.1; done; ps | grep -c [h]ttpd; exec sleep 99`;
  await cluster.client.create(pair('local', script));
  await running('local');
  expect(await logOf('local', 'peer', /\d\n$/)).toBe('page\n0\n');
}, 60_000);

test("with shareProcessNamespace, containers see each other's processes and pause is PID 1", async () => {
  const script =
    'until ps | grep -q [h]ttpd; do sleep 0.1; done; ps | grep -E "pause|[h]ttpd"; exec sleep 99';
  await cluster.client.create(pair('shared', script, { shareProcessNamespace: true }));
  await running('shared');
  expect(await logOf('shared', 'peer', /httpd/)).toMatch(/^ *1 .*pause[\s\S]*httpd -f/);
}, 60_000);

test("a hostNetwork pod uses the host's IP, hostname and ports", async () => {
  const command = ['sh', '-c', `hostname; ${SERVE} 18080`];
  await cluster.client.create(busybox('onhost', command, { hostNetwork: true }));
  const { status } = await running('onhost');
  const { address } = await readComputerInfo();
  expect(status).toMatchObject({ podIP: address, hostIP: address });
  expect(await logOf('onhost', 'main', /\n/)).toBe(`${hostname()}\n`);
  expect(await until('the page comes', () => fetchPage(address, 18_080).catch(() => undefined))).toBe(
    'page\n',
  );
}, 60_000);

test('a hostPort routes to the pod, and a second pod with the same hostPort is Unschedulable until it is free', async () => {
  const ports = [{ containerPort: 8080, hostPort: 18_081 }];
  const podWithHostPort = (name: string) => {
    const pod = busybox(name, ['sh', '-c', `${SERVE} 8080`]);
    Object.assign((pod.spec as { containers: object[] }).containers[0]!, { ports });
    return pod;
  };
  await cluster.client.create(podWithHostPort('port-a'));
  await running('port-a');
  const { address } = await readComputerInfo();
  expect(await until('the page comes', () => fetchPage(address, 18_081).catch(() => undefined))).toBe(
    'page\n',
  );
  await cluster.client.create(podWithHostPort('port-b'));
  const waiting = await cluster.client
    .pod('port-b')
    .until(
      ({ status }) => status?.conditions?.some(({ reason }) => reason === 'Unschedulable') === true,
      WITHIN,
    );
  expect(waiting.status!.conditions!.find(({ type }) => type === 'PodScheduled')!.message).toContain(
    "didn't have free ports for the requested pod ports",
  );
  await cluster.client.pod('port-a').delete();
  await running('port-b');
  expect(await until('the page comes', () => fetchPage(address, 18_081).catch(() => undefined))).toBe(
    'page\n',
  );
}, 90_000);

test('a finalizer keeps a terminated pod until a patch removes the finalizer', async () => {
  const pod = busybox('held', ['sleep', '99']);
  pod.metadata.finalizers = ['example.com/hold'];
  await cluster.client.create(pod);
  await running('held');
  const deleting = await cluster.troupe('delete', 'pod', 'held', '--wait=false');
  expect(deleting).toMatchObject({ code: 0, stdout: expect.stringContaining('pod "held" deleted') });
  const terminated = await cluster.client
    .pod('held')
    .until(({ status }) => status?.containerStatuses?.[0]?.state?.terminated !== undefined, WITHIN);
  // As in kubectl, a terminated pod shows its final status, and only a running pod shows Terminating.
  expect(terminated.metadata.deletionTimestamp).toBeDefined();
  expect((await cluster.troupe('get', 'pod', 'held')).stdout).toMatch(/held +0\/1 +(Error|Completed)/);
  await cluster.client.patch('pods', 'default/held', { metadata: { finalizers: null } });
  await cluster.client.pod('held').untilGone(WITHIN);
}, 60_000);

test('a force-deleted pod with a finalizer also reports its terminated state', async () => {
  const pod = busybox('held-hard', ['sleep', '99'], { terminationGracePeriodSeconds: 600 });
  pod.metadata.finalizers = ['example.com/hold'];
  await cluster.client.create(pod);
  await running('held-hard');
  expect((await cluster.troupe('delete', 'pod', 'held-hard', '--force', '--wait=false')).code).toBe(0);
  await cluster.client
    .pod('held-hard')
    .until(({ status }) => status?.containerStatuses?.[0]?.state?.terminated !== undefined, WITHIN);
  await cluster.client.patch('pods', 'default/held-hard', { metadata: { finalizers: null } });
  await cluster.client.pod('held-hard').untilGone(WITHIN);
}, 60_000);

test('--force deletes a pod immediately and leaves nothing on the machine', async () => {
  const ignoresSigterm = ['sh', '-c', 'trap "" TERM; while true; do sleep 1; done'];
  await cluster.client.create(busybox('stuck', ignoresSigterm, { terminationGracePeriodSeconds: 600 }));
  await running('stuck');
  const { code, stdout, stderr } = await cluster.troupe(
    'delete',
    'pod',
    'stuck',
    '--force',
    '--grace-period=0',
  );
  expect(code).toBe(0);
  expect(stderr).toMatch(/Warning: Immediate deletion does not wait for confirmation/);
  expect(stdout).toContain('pod "stuck" force deleted');
  await cluster.client.pod('stuck').untilGone(waitLimit(45_000));
}, 60_000);
