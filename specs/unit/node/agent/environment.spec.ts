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

class Scene {
  readonly clock = new ManualClock();
  readonly made: ContainerConfig[] = [];
  cluster!: Cluster;

  static async start(): Promise<Scene> {
    const scene = new Scene();
    const run = (config: ContainerConfig) => {
      scene.made.push(config);
      return config.args?.includes('crash') ? { exitAfterMs: 100, exitCode: 1 } : {};
    };
    const { clock } = scene;
    const started = startCluster({ clock, random: seededRandom('env'), images: { app: { run } } });
    scene.cluster = await clock.until(started);
    return scene;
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
    return Object.fromEntries(this.made.at(-1)!.env!.map(({ name, value }) => [name, value]));
  }

  async events(): Promise<string[]> {
    const { items } = await this.clock.until(this.cluster.list('events'));
    return items.map(({ reason, message }) => `${reason}: ${message}`);
  }

  end(): Promise<void> {
    return this.clock.until(this.cluster.close());
  }
}

let scene: Scene;
beforeEach(async () => {
  scene = await Scene.start();
});
afterEach(() => scene.end());

const from = (valueFrom: object) => ({ valueFrom });
const field = (fieldPath: string) => from({ fieldRef: { fieldPath } });
const amount = (resource: string, more: object = {}) => from({ resourceFieldRef: { resource, ...more } });
const named = (variables: Record<string, object>) =>
  Object.entries(variables).map(([name, source]) => ({ name, ...source }));

test("expands $(VAR) references in env values, command and args", async () => {
  const env = [
    { name: 'A', value: 'a' },
    { name: 'B', value: '$(A)b $(LATER) $$(A) $A $( $(A' },
    { name: 'LATER', value: '$(B)' },
    { name: 'A', value: '$(A)2' },
    { name: 'EMPTY' },
  ];
  await scene.pod({
    env,
    command: ['/bin/$(A)', '$$x'],
    args: ['$(B)', '$(NONE)', '$(EMPTY)'],
    workingDir: '/w',
  });
  expect(scene.env).toEqual({
    A: 'a2',
    B: 'ab $(LATER) $(A) $A $( $(A',
    LATER: 'ab $(LATER) $(A) $A $( $(A',
    EMPTY: '',
  });
  expect(scene.made[0]).toMatchObject({
    command: ['/bin/a2', '$x'],
    args: ['ab $(LATER) $(A) $A $( $(A', '$(NONE)', ''],
    workingDir: '/w',
  });
});

test("uses the image's command and args if the container sets none", async () => {
  await scene.pod({});
  expect(scene.made[0]!.command).toBeUndefined();
  expect(scene.made[0]!.args).toBeUndefined();
});

test("resolves fieldRef to pod fields", async () => {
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
  await scene.pod({ env }, { serviceAccountName: 'robot' });
  const { podIP } = await scene.status();
  expect(podIP).toMatch(/^10\.244\.\d+\.\d+$/);
  expect(scene.env).toEqual({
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
  await scene.pod({ env: named({ IP: field('status.podIP') }) }, { hostNetwork: true });
  expect(scene.env).toEqual({ IP: '127.0.0.1' });
});

test("resolves resourceFieldRef, rounding up to the divisor and defaulting limits to the node's allocatable", async () => {
  const resources = { limits: { cpu: '1250m', memory: '100Mi' }, requests: { cpu: '250m', memory: '1500k' } };
  const env = named({
    CPU: amount('limits.cpu'),
    CPU_MILLIS: amount('limits.cpu', { divisor: '1m' }),
    MEMORY: amount('limits.memory'),
    MEMORY_MI: amount('limits.memory', { divisor: '1Mi' }),
    MEMORY_GI: amount('limits.memory', { divisor: '1Gi' }),
    REQUEST: amount('requests.cpu', { divisor: '1m' }),
    REQUEST_MEMORY: amount('requests.memory', { divisor: '1k' }),
    DISK_REQUEST: amount('requests.ephemeral-storage'),
    OTHER: amount('limits.memory', { containerName: 'setup', divisor: '1Mi' }),
    FREE: amount('limits.cpu', { containerName: 'setup' }),
  });
  const setup = { name: 'setup', image: 'one-shot', resources: { limits: { memory: '7Mi' } } };
  const pod = { env, resources };
  const all = [{ name: 'main', image: 'app', ...pod }, setup];
  const object = { apiVersion: 'v1', kind: 'Pod', metadata: METADATA, spec: { containers: all } };
  await scene.clock.until(scene.cluster.create(object as KubeObject));
  await scene.clock.advance(1_000);
  expect(scene.env).toEqual({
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

test("reports a resourceFieldRef to an unknown container", async () => {
  await scene.pod({ env: named({ X: amount('limits.cpu', { containerName: 'nobody' }) }) });
  expect(await scene.waiting()).toEqual({
    reason: 'CreateContainerConfigError',
    message: 'container nobody not found',
  });
});

test("envFrom applies prefixes, later sources override earlier ones, and env overrides all", async () => {
  await scene.put('ConfigMap', 'one', { data: { A: 'one', B: 'one', 'with.dot': '1', '2nd': '2' } });
  await scene.put('Secret', 'two', { stringData: { A: 'two', C: `ü${CANARY}` } });
  const envFrom = [
    { configMapRef: { name: 'one' } },
    { secretRef: { name: 'two' } },
    { prefix: 'P_', configMapRef: { name: 'one' } },
    { secretRef: { name: 'none', optional: true } },
  ];
  await scene.pod({ envFrom, env: [{ name: 'B', value: '$(A)!' }], args: ['$(P_A)'] });
  expect(scene.env).toEqual({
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
  expect(scene.made[0]!.args).toEqual(['one']);
});

test("resolves key references, and skips optional ones whose object or key is missing", async () => {
  await scene.put('ConfigMap', 'one', { data: { key: '$(A)' }, binaryData: { bytes: 'AQ==' } });
  await scene.put('Secret', 'two', { stringData: { key: CANARY } });
  const env = named({
    A: { value: 'a' },
    PLAIN: from({ configMapKeyRef: { name: 'one', key: 'key' } }),
    SECRET: from({ secretKeyRef: { name: 'two', key: 'key' } }),
    NO_KEY: from({ secretKeyRef: { name: 'two', key: 'no', optional: true } }),
    NO_BYTES: from({ configMapKeyRef: { name: 'one', key: 'bytes', optional: true } }),
    NO_OBJECT: from({ configMapKeyRef: { name: 'three', key: 'key', optional: true } }),
    ALL: { value: '$(PLAIN) $(SECRET) $(NO_KEY)' },
  });
  await scene.pod({ env });
  expect(scene.env).toEqual({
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
])("a missing or invalid reference keeps the container waiting (%#)", async (container, message) => {
  await scene.put('ConfigMap', 'here', {});
  await scene.put('Secret', 'here', {
    data: { bytes: '//8=', null: Buffer.from(`${CANARY}\0`).toString('base64') },
  });
  await scene.pod(container);
  expect(await scene.waiting()).toEqual({ reason: 'CreateContainerConfigError', message });
  expect((await scene.status()).phase).toBe('Pending');
  expect(await scene.events()).toContain(`Failed: Error: ${message}`);
  expect(scene.made).toEqual([]);
});

test("starts the container as soon as the missing key exists", async () => {
  await scene.pod({ env: named({ A: from({ configMapKeyRef: { name: 'late', key: 'k' } }) }) });
  await scene.clock.advance(12_000);
  expect(await scene.waiting()).toMatchObject({ message: 'configmap "late" not found' });
  await scene.clock.advance(2_000);
  await scene.put('ConfigMap', 'late', { data: { other: '1' } });
  await scene.clock.advance(500);
  expect(await scene.waiting()).toMatchObject({ message: "couldn't find key k in ConfigMap default/late" });
  await scene.put('ConfigMap', 'late', { data: { k: 'v' } });
  await scene.clock.advance(1_100);
  expect(scene.env).toEqual({ A: 'v' });
  expect((await scene.status()).phase).toBe('Running');
});

test("a restarted container gets the current values", async () => {
  await scene.put('ConfigMap', 'c', { data: { k: 'old' } });
  await scene.pod({ env: named({ A: from({ configMapKeyRef: { name: 'c', key: 'k' } }) }), args: ['crash'] });
  await scene.put('ConfigMap', 'c', { data: { k: 'new' } });
  await scene.clock.advance(15_000);
  const told = scene.made.map(({ env }) => env![0]!.value);
  expect(told[0]).toBe('old');
  expect(told.at(-1)).toBe('new');
});

describe('Services', () => {
  const service = (name: string, spec: object, namespace = 'default') =>
    scene.clock.until(
      scene.cluster.create({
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
    await scene.pod({});
    expect(scene.env).toEqual({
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
    expect(scene.all.KUBERNETES_SERVICE_HOST).toMatch(/^10\.96\./);
    expect(scene.all.KUBERNETES_SERVICE_PORT_HTTPS).toBe('443');
  });

  test("a pod's own variables can reference and override Service variables", async () => {
    await service('web', { clusterIP: '10.96.1.2' });
    const env = [
      { name: 'URL', value: 'http://$(WEB_SERVICE_HOST):$(WEB_SERVICE_PORT)/' },
      { name: 'WEB_PORT', value: 'mine' },
    ];
    await scene.pod({ env, args: ['$(WEB_SERVICE_HOST)', '$(WEB_PORT)'] });
    expect(scene.env).toMatchObject({ URL: 'http://10.96.1.2:80/', WEB_PORT: 'mine' });
    expect(scene.made[0]!.args).toEqual(['10.96.1.2', 'mine']);
  });

  test("with enableServiceLinks false, sets only the variables for `kubernetes`", async () => {
    await service('web', {});
    await scene.pod({}, { enableServiceLinks: false });
    expect(scene.env).toEqual({});
    expect(scene.all).toHaveProperty('KUBERNETES_SERVICE_HOST');
  });
});
