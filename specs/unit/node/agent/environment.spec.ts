// Container environment variables, on an in-memory cluster with a manual clock.
import type { ContainerConfig } from '../../../../actors/node/ports/runtime.ts';
import { type Cluster, startCluster } from '../../../../library/cluster.ts';
import { ManualClock, seededRandom } from '../../../../messaging/memory/index.ts';
import type { KubeObject } from '../../../../schemas/object.ts';

const CANARY = 'c4n4ry';
const METADATA = {
  name: 'web',
  labels: { app: 'shop', 'a/b': 'x' },
  annotations: { note: 'two\nlines' },
};

class Fixture {
  readonly clock = new ManualClock();
  readonly configs: ContainerConfig[] = [];
  cluster!: Cluster;

  static async start(): Promise<Fixture> {
    const fixture = new Fixture();
    const run = (config: ContainerConfig) => {
      fixture.configs.push(config);
      return config.args?.includes('crash') ? { exitAfterMs: 100, exitCode: 1 } : {};
    };
    const { clock } = fixture;
    const started = startCluster({ clock, random: seededRandom('env'), images: { app: { run } } });
    fixture.cluster = await clock.until(started);
    return fixture;
  }

  async put(kind: 'ConfigMap' | 'Secret', name: string, fields: object): Promise<void> {
    await this.clock.until(this.cluster.apply({ apiVersion: 'v1', kind, metadata: { name }, ...fields }));
  }

  async pod(container: object, spec: object = {}): Promise<void> {
    const containers = [{ name: 'main', image: 'app', imagePullPolicy: 'IfNotPresent', ...container }];
    const pod = { apiVersion: 'v1', kind: 'Pod', metadata: METADATA, spec: { ...spec, containers } };
    await this.clock.until(this.cluster.create(pod as KubeObject));
    await this.clock.advance(1_000);
  }

  async status(): Promise<any> {
    return (await this.clock.until(this.cluster.pod('web').get())).status;
  }

  async waiting(): Promise<any> {
    return (await this.status()).containerStatuses[0].state.waiting;
  }

  /** The environment of the newest container, without the variables of the `kubernetes` Service. */
  get env(): Record<string, string> {
    return Object.fromEntries(Object.entries(this.all).filter(([name]) => !name.startsWith('KUBERNETES_')));
  }

  get all(): Record<string, string> {
    return Object.fromEntries(this.configs.at(-1)!.env!.map(({ name, value }) => [name, value]));
  }

  async events(): Promise<string[]> {
    const { items } = await this.clock.until(this.cluster.list('events'));
    return items.map(({ reason, message }) => `${reason}: ${message}`);
  }

  close(): Promise<void> {
    return this.clock.until(this.cluster.close());
  }
}

let fixture: Fixture;
beforeEach(async () => {
  fixture = await Fixture.start();
});
afterEach(() => fixture.close());

const from = (valueFrom: object) => ({ valueFrom });
const field = (fieldPath: string) => from({ fieldRef: { fieldPath } });
const resourceRef = (resource: string, more: object = {}) =>
  from({ resourceFieldRef: { resource, ...more } });
const named = (variables: Record<string, object>) =>
  Object.entries(variables).map(([name, source]) => ({ name, ...source }));

test('expands $(VAR) references in env values, command and args', async () => {
  const env = [
    { name: 'A', value: 'a' },
    { name: 'B', value: '$(A)b $(LATER) $$(A) $A $( $(A' },
    { name: 'LATER', value: '$(B)' },
    { name: 'A', value: '$(A)2' },
    { name: 'EMPTY' },
  ];
  await fixture.pod({
    env,
    command: ['/bin/$(A)', '$$x'],
    args: ['$(B)', '$(NONE)', '$(EMPTY)'],
    workingDir: '/w',
  });
  expect(fixture.env).toEqual({
    A: 'a2',
    B: 'ab $(LATER) $(A) $A $( $(A',
    LATER: 'ab $(LATER) $(A) $A $( $(A',
    EMPTY: '',
  });
  expect(fixture.configs[0]).toMatchObject({
    command: ['/bin/a2', '$x'],
    args: ['ab $(LATER) $(A) $A $( $(A', '$(NONE)', ''],
    workingDir: '/w',
  });
});

test("uses the image's command and args if the container sets none", async () => {
  await fixture.pod({});
  expect(fixture.configs[0]!.command).toBeUndefined();
  expect(fixture.configs[0]!.args).toBeUndefined();
});

test('resolves fieldRef to pod fields', async () => {
  const env = named({
    NAME: field('metadata.name'),
    NAMESPACE: field('metadata.namespace'),
    UID: field('metadata.uid'),
    LABEL: field("metadata.labels['app']"),
    PREFIXED: field("metadata.labels['a/b']"),
    NO_LABEL: field("metadata.labels['none']"),
    NOTE: field("metadata.annotations['note']"),
    NODE: field('spec.nodeName'),
    ACCOUNT: field('spec.serviceAccountName'),
    HOST: field('status.hostIP'),
    HOSTS: field('status.hostIPs'),
    IP: field('status.podIP'),
    IPS: field('status.podIPs'),
  });
  await fixture.pod({ env }, { serviceAccountName: 'robot' });
  const { podIP } = await fixture.status();
  expect(podIP).toMatch(/^10\.244\.\d+\.\d+$/);
  expect(fixture.env).toEqual({
    NAME: 'web',
    NAMESPACE: 'default',
    UID: expect.stringMatching(/^[0-9a-f-]{36}$/),
    LABEL: 'shop',
    PREFIXED: 'x',
    NO_LABEL: '',
    NOTE: 'two\nlines',
    NODE: 'n1',
    ACCOUNT: 'robot',
    HOST: '127.0.0.1',
    HOSTS: '127.0.0.1',
    IP: podIP,
    IPS: podIP,
  });
});

test("a hostNetwork pod's podIP is the node's address", async () => {
  await fixture.pod({ env: named({ IP: field('status.podIP') }) }, { hostNetwork: true });
  expect(fixture.env).toEqual({ IP: '127.0.0.1' });
});

test("resolves resourceFieldRef, rounding up to the divisor and defaulting limits to the node's allocatable", async () => {
  const resources = { limits: { cpu: '1250m', memory: '100Mi' }, requests: { cpu: '250m', memory: '1500k' } };
  const env = named({
    CPU: resourceRef('limits.cpu'),
    CPU_MILLIS: resourceRef('limits.cpu', { divisor: '1m' }),
    MEMORY: resourceRef('limits.memory'),
    MEMORY_MI: resourceRef('limits.memory', { divisor: '1Mi' }),
    MEMORY_GI: resourceRef('limits.memory', { divisor: '1Gi' }),
    REQUEST: resourceRef('requests.cpu', { divisor: '1m' }),
    REQUEST_MEMORY: resourceRef('requests.memory', { divisor: '1k' }),
    DISK_REQUEST: resourceRef('requests.ephemeral-storage'),
    OTHER: resourceRef('limits.memory', { containerName: 'setup', divisor: '1Mi' }),
    FREE: resourceRef('limits.cpu', { containerName: 'setup' }),
  });
  const setup = { name: 'setup', image: 'one-shot', resources: { limits: { memory: '7Mi' } } };
  const pod = { env, resources };
  const all = [{ name: 'main', image: 'app', ...pod }, setup];
  const object = { apiVersion: 'v1', kind: 'Pod', metadata: METADATA, spec: { containers: all } };
  await fixture.clock.until(fixture.cluster.create(object as KubeObject));
  await fixture.clock.advance(1_000);
  expect(fixture.env).toEqual({
    CPU: '2',
    CPU_MILLIS: '1250',
    MEMORY: '104857600',
    MEMORY_MI: '100',
    MEMORY_GI: '1',
    REQUEST: '250',
    REQUEST_MEMORY: '1500',
    DISK_REQUEST: '0',
    OTHER: '7',
    FREE: '8',
  });
});

test('reports a resourceFieldRef to an unknown container', async () => {
  await fixture.pod({ env: named({ X: resourceRef('limits.cpu', { containerName: 'nobody' }) }) });
  expect(await fixture.waiting()).toEqual({
    reason: 'CreateContainerConfigError',
    message: 'container nobody not found',
  });
});

test('envFrom applies prefixes, later sources override earlier ones, and env overrides all', async () => {
  await fixture.put('ConfigMap', 'one', { data: { A: 'one', B: 'one', 'with.dot': '1', '2nd': '2' } });
  await fixture.put('Secret', 'two', { stringData: { A: 'two', C: `ü${CANARY}` } });
  const envFrom = [
    { configMapRef: { name: 'one' } },
    { secretRef: { name: 'two' } },
    { prefix: 'P_', configMapRef: { name: 'one' } },
    { secretRef: { name: 'none', optional: true } },
  ];
  await fixture.pod({ envFrom, env: [{ name: 'B', value: '$(A)!' }], args: ['$(P_A)'] });
  expect(fixture.env).toEqual({
    A: 'two',
    B: 'two!',
    C: `ü${CANARY}`,
    'with.dot': '1',
    '2nd': '2',
    P_A: 'one',
    P_B: 'one',
    'P_with.dot': '1',
    P_2nd: '2',
  });
  expect(fixture.configs[0]!.args).toEqual(['one']);
});

test('resolves key references, and skips optional ones whose object or key is missing', async () => {
  await fixture.put('ConfigMap', 'one', { data: { key: '$(A)' }, binaryData: { bytes: 'AQ==' } });
  await fixture.put('Secret', 'two', { stringData: { key: CANARY } });
  const env = named({
    A: { value: 'a' },
    PLAIN: from({ configMapKeyRef: { name: 'one', key: 'key' } }),
    SECRET: from({ secretKeyRef: { name: 'two', key: 'key' } }),
    NO_KEY: from({ secretKeyRef: { name: 'two', key: 'no', optional: true } }),
    NO_BYTES: from({ configMapKeyRef: { name: 'one', key: 'bytes', optional: true } }),
    NO_OBJECT: from({ configMapKeyRef: { name: 'three', key: 'key', optional: true } }),
    ALL: { value: '$(PLAIN) $(SECRET) $(NO_KEY)' },
  });
  await fixture.pod({ env });
  expect(fixture.env).toEqual({
    A: 'a',
    PLAIN: '$(A)',
    SECRET: CANARY,
    ALL: `$(A) ${CANARY} $(NO_KEY)`,
  });
});

test.each([
  [{ envFrom: [{ configMapRef: { name: 'x' } }] }, 'configmap "x" not found'],
  [{ envFrom: [{ secretRef: { name: 'x' } }] }, 'secret "x" not found'],
  [{ env: named({ A: from({ configMapKeyRef: { name: 'x', key: 'k' } }) }) }, 'configmap "x" not found'],
  [{ env: named({ A: from({ secretKeyRef: { name: 'x', key: 'k' } }) }) }, 'secret "x" not found'],
  [
    { env: named({ A: from({ configMapKeyRef: { name: 'here', key: 'k' } }) }) },
    "couldn't find key k in ConfigMap default/here",
  ],
  [
    { env: named({ A: from({ secretKeyRef: { name: 'here', key: 'k' } }) }) },
    "couldn't find key k in Secret default/here",
  ],
  [
    { env: named({ A: from({ secretKeyRef: { name: 'here', key: 'bytes' } }) }) },
    'key bytes in Secret default/here cannot be an environment variable: it is not valid UTF-8',
  ],
  [
    { env: named({ A: from({ secretKeyRef: { name: 'here', key: 'null' } }) }) },
    'key null in Secret default/here cannot be an environment variable: it contains a null byte',
  ],
])('a missing or invalid reference keeps the container waiting (%#)', async (container, message) => {
  await fixture.put('ConfigMap', 'here', {});
  await fixture.put('Secret', 'here', {
    data: { bytes: '//8=', null: Buffer.from(`${CANARY}\0`).toString('base64') },
  });
  await fixture.pod(container);
  expect(await fixture.waiting()).toEqual({ reason: 'CreateContainerConfigError', message });
  expect((await fixture.status()).phase).toBe('Pending');
  expect(await fixture.events()).toContain(`Failed: Error: ${message}`);
  expect(fixture.configs).toEqual([]);
});

test('starts the container as soon as the missing key exists', async () => {
  await fixture.pod({ env: named({ A: from({ configMapKeyRef: { name: 'late', key: 'k' } }) }) });
  await fixture.clock.advance(12_000);
  expect(await fixture.waiting()).toMatchObject({ message: 'configmap "late" not found' });
  await fixture.clock.advance(2_000);
  await fixture.put('ConfigMap', 'late', { data: { other: '1' } });
  await fixture.clock.advance(500);
  expect(await fixture.waiting()).toMatchObject({ message: "couldn't find key k in ConfigMap default/late" });
  await fixture.put('ConfigMap', 'late', { data: { k: 'v' } });
  await fixture.clock.advance(1_100);
  expect(fixture.env).toEqual({ A: 'v' });
  expect((await fixture.status()).phase).toBe('Running');
});

test('a restarted container gets the current values', async () => {
  await fixture.put('ConfigMap', 'c', { data: { k: 'old' } });
  await fixture.pod({
    env: named({ A: from({ configMapKeyRef: { name: 'c', key: 'k' } }) }),
    args: ['crash'],
  });
  await fixture.put('ConfigMap', 'c', { data: { k: 'new' } });
  await fixture.clock.advance(15_000);
  const values = fixture.configs.map(({ env }) => env![0]!.value);
  expect(values[0]).toBe('old');
  expect(values.at(-1)).toBe('new');
});

describe('Services', () => {
  const service = (name: string, spec: object, namespace = 'default') =>
    fixture.clock.until(
      fixture.cluster.create({
        apiVersion: 'v1',
        kind: 'Service',
        metadata: { name, namespace },
        spec: { ports: [{ name: 'http', port: 80 }], ...spec },
      } as KubeObject),
    );
  const ports = [
    { name: 'http-web', port: 80 },
    { name: 'dns', port: 53, protocol: 'UDP' },
  ];

  test("sets kubelet's variables for the Services in the namespace and for `kubernetes`", async () => {
    await service('my-web', { clusterIP: '10.96.1.2', ports });
    await service('db', { clusterIP: 'None' });
    await service('outer', { type: 'ExternalName', externalName: 'example.com' });
    await service('theirs', {}, 'kube-system');
    await fixture.pod({});
    expect(fixture.env).toEqual({
      MY_WEB_SERVICE_HOST: '10.96.1.2',
      MY_WEB_SERVICE_PORT: '80',
      MY_WEB_SERVICE_PORT_HTTP_WEB: '80',
      MY_WEB_SERVICE_PORT_DNS: '53',
      MY_WEB_PORT: 'tcp://10.96.1.2:80',
      MY_WEB_PORT_80_TCP: 'tcp://10.96.1.2:80',
      MY_WEB_PORT_80_TCP_PROTO: 'tcp',
      MY_WEB_PORT_80_TCP_PORT: '80',
      MY_WEB_PORT_80_TCP_ADDR: '10.96.1.2',
      MY_WEB_PORT_53_UDP: 'udp://10.96.1.2:53',
      MY_WEB_PORT_53_UDP_PROTO: 'udp',
      MY_WEB_PORT_53_UDP_PORT: '53',
      MY_WEB_PORT_53_UDP_ADDR: '10.96.1.2',
    });
    expect(fixture.all.KUBERNETES_SERVICE_HOST).toMatch(/^10\.96\./);
    expect(fixture.all.KUBERNETES_SERVICE_PORT_HTTPS).toBe('443');
  });

  test("a pod's own variables can reference and override Service variables", async () => {
    await service('web', { clusterIP: '10.96.1.2' });
    const env = [
      { name: 'URL', value: 'http://$(WEB_SERVICE_HOST):$(WEB_SERVICE_PORT)/' },
      { name: 'WEB_PORT', value: 'mine' },
    ];
    await fixture.pod({ env, args: ['$(WEB_SERVICE_HOST)', '$(WEB_PORT)'] });
    expect(fixture.env).toMatchObject({ URL: 'http://10.96.1.2:80/', WEB_PORT: 'mine' });
    expect(fixture.configs[0]!.args).toEqual(['10.96.1.2', 'mine']);
  });

  test('with enableServiceLinks false, sets only the variables for `kubernetes`', async () => {
    await service('web', {});
    await fixture.pod({}, { enableServiceLinks: false });
    expect(fixture.env).toEqual({});
    expect(fixture.all).toHaveProperty('KUBERNETES_SERVICE_HOST');
  });
});
