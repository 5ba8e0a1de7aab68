// Environment variables, hostname and resolver settings of a container on a real containerd. Also checks that a
// Secret's value appears in no output or file of the cluster's processes.
import { readdir, readFile } from 'node:fs/promises';
import path from 'node:path';
import type { KubeObject } from '../../schemas/object.ts';
import { waitLimit } from '../support/load.ts';
import { busybox, type RealCluster, startRealCluster, until } from '../support/real-cluster.ts';

const CANARY = 'c4n4ry-5f1e';
const CANARY64 = Buffer.from(CANARY).toString('base64');
const containsCanary = (text: string) => text.includes(CANARY) || text.includes(CANARY64);

let cluster: RealCluster;
const facts: string[] = [];

beforeAll(async () => {
  cluster = await startRealCluster({ runtime: 'containerd' });
  const { bus } = cluster.nats;
  for (const family of ['fact', 'dead', 'node', 'beat']) {
    bus.subscribe(`troupe.spec.${family}.>`, ({ subject, data }) => {
      facts.push(`${subject} ${new TextDecoder().decode(data)}`);
    });
  }
}, 60_000);

afterAll(async () => {
  expect(await cluster.remove()).toEqual([]);
}, 60_000);

function podOf(name: string, command: string, container: object, spec: object = {}): KubeObject {
  const pod = busybox(name, ['sh', '-c', command], { restartPolicy: 'Never', ...spec }) as any;
  Object.assign(pod.spec.containers[0], container);
  return pod;
}

async function outputOf(name: string): Promise<string[]> {
  const finished = await cluster.client
    .pod(name)
    .until((pod) => ['Succeeded', 'Failed'].includes(pod.status?.phase ?? ''), waitLimit(30_000));
  const { stdout } = await cluster.troupe('logs', name);
  expect({ name, phase: finished.status?.phase, stdout }).toMatchObject({ phase: 'Succeeded' });
  return stdout.trimEnd().split('\n');
}

const env = [
  { name: 'IP', valueFrom: { fieldRef: { fieldPath: 'status.podIP' } } },
  { name: 'MODE', valueFrom: { configMapKeyRef: { name: 'settings', key: 'mode' } } },
  { name: 'SECRET', valueFrom: { secretKeyRef: { name: 'login', key: 'password' } } },
  { name: 'CPUS', valueFrom: { resourceFieldRef: { resource: 'limits.cpu', divisor: '1m' } } },
];

test('the environment has the pod IP, ConfigMap and Secret keys and a resource limit, and args are expanded', async () => {
  await cluster.client.apply([
    {
      apiVersion: 'v1',
      kind: 'ConfigMap',
      metadata: { name: 'settings' },
      data: { mode: 'fast', 'a.b': 'c' },
    },
    { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'login' }, stringData: { password: CANARY } },
  ] as KubeObject[]);
  // A shell hides variables whose names are not valid identifiers.
  const dotted = "tr '\\0' '\\n' < /proc/1/environ | grep ^P_a";
  const script = `echo $IP; echo $MODE; echo $SECRET | cut -c1-6; echo $CPUS; ${dotted}; echo $0`;
  await cluster.client.create(
    podOf('told', script, {
      env,
      envFrom: [{ prefix: 'P_', configMapRef: { name: 'settings' } }],
      args: ['arg $(MODE) $(NONE) $$(MODE)'],
      resources: { limits: { cpu: '250m' } },
    }),
  );
  const lines = await outputOf('told');
  const { podIP } = (await cluster.client.pod('told').get()).status!;
  expect(lines).toEqual([podIP, 'fast', CANARY.slice(0, 6), '250', 'P_a.b=c', 'arg fast $(NONE) $(MODE)']);
});

test('sets the hostname, FQDN and resolver settings', async () => {
  const named = { hostname: 'front', subdomain: 'shop' };
  const dnsConfig = {
    nameservers: ['192.0.2.53'],
    searches: ['a.b'],
    options: [{ name: 'ndots', value: '3' }],
  };
  const names = 'hostname; hostname -f; cat /etc/resolv.conf';
  await cluster.client.create(podOf('names', names, {}, { ...named, dnsPolicy: 'None', dnsConfig }));
  await cluster.client.create(podOf('whole', 'hostname', {}, { ...named, setHostnameAsFQDN: true }));
  expect(await outputOf('names')).toEqual([
    'front',
    'front.shop.default.svc.cluster.local',
    'search a.b',
    'nameserver 192.0.2.53',
    'options ndots:3',
  ]);
  expect(await outputOf('whole')).toEqual(['front.shop.default.svc.cluster.local']);
});

test('a pod waits for a missing ConfigMap, and starts once it is created', async () => {
  const source = { configMapKeyRef: { name: 'late', key: 'k' } };
  await cluster.client.create(podOf('waits', 'echo $A', { env: [{ name: 'A', valueFrom: source }] }));
  const waitingPod = await cluster.client
    .pod('waits')
    .until(
      (pod) => pod.status?.containerStatuses?.[0]?.state?.waiting?.reason === 'CreateContainerConfigError',
    );
  expect(waitingPod.status?.containerStatuses?.[0]?.state?.waiting?.message).toBe(
    'configmap "late" not found',
  );
  const configMap = { apiVersion: 'v1', kind: 'ConfigMap', metadata: { name: 'late' }, data: { k: 'v' } };
  await cluster.client.create(configMap);
  expect(await outputOf('waits')).toEqual(['v']);
  expect((await cluster.troupe('describe', 'pod', 'waits')).stdout).toContain(
    'Error: configmap "late" not found',
  );
});

/** The files below a directory that contain the Secret's value. */
async function filesWithCanary(directory: string): Promise<string[]> {
  const entries = await readdir(directory, { withFileTypes: true, recursive: true });
  const found = await Promise.all(
    entries
      .filter((entry) => entry.isFile())
      .map(async ({ parentPath, name }) => {
        const file = path.join(parentPath, name);
        return containsCanary(await readFile(file, 'latin1').catch(() => ''))
          ? [path.relative(directory, file)]
          : [];
      }),
  );
  return found.flat();
}

test("a Secret's value appears in no fact, Event, process log, command line or Pod object", async () => {
  await cluster.client.create(podOf('holds', 'sleep 1000', { env }));
  await cluster.client.pod('holds').until((pod) => pod.status?.phase === 'Running', waitLimit(30_000));
  const wrong = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'wrong' }, data: { a: CANARY } };
  await expect(cluster.client.create(wrong as KubeObject)).rejects.toMatchObject({
    message: expect.stringMatching(/data\[a\]: Invalid value: "<secret contents redacted>"/),
  });
  await until('a fact of the secret', () =>
    facts.find((line) => line.includes('.fact.secrets.default.login')),
  );
  const events = JSON.stringify((await cluster.client.list('events')).items);
  const pods = JSON.stringify((await cluster.client.list('pods')).items);
  const described = (await cluster.troupe('describe', 'pods,secrets')).stdout;
  expect([...facts, events, pods, described].filter(containsCanary)).toEqual([]);
  const processes: string[] = [];
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    processes.push(await readFile(`/proc/${pid}/cmdline`, 'latin1').catch(() => ''));
  }
  expect(processes.filter(containsCanary)).toEqual([]);
  // The store holds the Secret itself, and containerd holds container specs. The first pod's log has only a prefix of
  // the value.
  const all = await filesWithCanary(cluster.directory);
  expect(all.filter((file) => !/^(nats|node\/containerd)\//.test(file))).toEqual([]);
  await cluster.client.pod('holds').delete({ gracePeriodSeconds: 0 });
});
