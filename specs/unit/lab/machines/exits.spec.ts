// Which exits of containers count as crashes.
import { ObjectIndex } from '../../../../lab/engine/objects.ts';
import { ExitWatch } from '../../../../lab/machines/scenario/exits.ts';
import { ManualClock } from '../../../../messaging/memory/index.ts';

const N1 = [{ kind: 'Node', name: 'n1' }] as const;
const APP = [{ kind: 'Pod', name: 'default/app' }] as const;
const probed = (livenessProbe: object) => ({
  spec: { containers: [{ name: 'main', ports: [{ name: 'http', containerPort: 80 }], livenessProbe }] },
});
const PROBED = probed({ httpGet: { port: 'http' } });
const mounting = (volume: object, mount?: object) => ({
  spec: {
    containers: [{ name: 'main', volumeMounts: [{ name: 'data', mountPath: '/data', ...mount }] }],
    volumes: [{ name: 'data', ...volume }],
  },
});
const CLAIM = { persistentVolumeClaim: { claimName: 'data' } };
const EVICTED = { status: { conditions: [{ type: 'DisruptionTarget', reason: 'TerminationByKubelet' }] } };

function start(events: object[] = []) {
  const clock = new ManualClock();
  const objects = new ObjectIndex();
  async function* logs() {
    yield Buffer.from('connected\n\u001b[2Jconnection lost\n');
  }
  const list = async () => ({ items: [...events] });
  const exits = new ExitWatch({ clock, objects, client: { logs, list } } as never);
  const time = () => new Date(clock.now()).toISOString();
  const startedAt = time();
  /** The container of the pod `app` exits now, and runs again. */
  const exit = (fields: object = {}, { metadata, spec, status }: Partial<Record<string, object>> = {}) => {
    const terminated = {
      exitCode: 1,
      containerID: 'containerd://a',
      startedAt,
      finishedAt: time(),
      ...fields,
    };
    const object = {
      apiVersion: 'v1',
      kind: 'Pod',
      metadata: { namespace: 'default', name: 'app', uid: 'app', ...metadata },
      spec: { nodeName: 'n1', containers: [{ name: 'main' }], ...spec },
      status: {
        ...status,
        containerStatuses: [{ name: 'main', state: { running: {} }, lastState: { terminated } }],
      },
    };
    objects.set({ key: 'app', object });
  };
  /** `fields` are those of the fault and of its injection. */
  const inject = (type: string, fields: object = {}) =>
    exits.during(
      { type, direction: 'both', ...fields } as never,
      { targets: N1, ...fields },
      async () => () => {},
    );
  const pass = (ms: number) => clock.until(clock.sleep(ms));
  const kill = (container = 'main') =>
    events.push({ message: `Container ${container} failed liveness probe`, lastTimestamp: time() });
  return { objects, exits, exit, inject, pass, kill };
}

test('a container is named once, with the count of its exits and the end of its log', async () => {
  const { exits, exit } = start();
  for (const id of ['a', 'a', 'b']) exit({ containerID: `containerd://${id}`, reason: 'OOMKilled' });
  expect(await exits.describe()).toEqual([
    {
      type: 'exit',
      name: 'exit:default/app',
      message:
        'Container main of Pod default/app has exited with code 1 (OOMKilled), and 1 more time, which no fault caused',
      details: ['| connected', '| [2Jconnection lost'],
      needsStrict: true,
    },
  ]);
});

test('the exits of all pods of a workload are one finding, with the name of the workload', async () => {
  const { objects, exits, exit } = start();
  const ownedBy = (kind: string, name: string) => ({ ownerReferences: [{ kind, name, controller: true }] });
  const set = (kind: string, name: string, more?: object) =>
    objects.set({
      key: name,
      object: { apiVersion: 'apps/v1', kind, metadata: { namespace: 'default', name, ...more } },
    });
  set('Deployment', 'worker');
  set('ReplicaSet', 'worker-1', ownedBy('Deployment', 'worker'));
  for (const name of ['worker-1-a', 'worker-1-b'])
    exit({ containerID: name }, { metadata: { name, ...ownedBy('ReplicaSet', 'worker-1') } });
  expect(await exits.describe()).toMatchObject([
    { name: 'exit:default/worker', message: expect.stringMatching(/worker-1-a .* 1 more time/) },
  ]);
});

test('a container that its node has killed is named with the reason', async () => {
  const { exits, exit } = start([{ message: 'Container main failed liveness probe' }]);
  exit({ exitCode: 0 });
  expect((await exits.describe())[0]!.details[0]).toBe('Event: Container main failed liveness probe');
});

test.each<[string, number, object, object]>([
  ['a server that exits with 0', 1, { exitCode: 0 }, {}],
  ['a finished task', 0, { exitCode: 0 }, { spec: { restartPolicy: 'Never' } }],
  ['a failed task', 1, {}, { spec: { restartPolicy: 'Never' } }],
  ['the pod of a Job', 0, {}, { metadata: { ownerReferences: [{ kind: 'Job', controller: true }] } }],
  ['a deleted pod', 0, {}, { metadata: { deletionTimestamp: '2026-01-01T00:00:00Z' } }],
  ['a container that was lost with its node', 0, { exitCode: 255, reason: 'Unknown' }, {}],
])('%s gives %d findings', async (_, count, fields, pod) => {
  const { exits, exit } = start();
  exit(fields, pod);
  expect(await exits.describe()).toHaveLength(count);
});

test('a kill explains only the run that it has ended', async () => {
  const { exits, exit } = start();
  exits.expect('a');
  exit({ exitCode: 137 });
  expect(await exits.describe()).toEqual([]);
  exit({ containerID: 'containerd://b' });
  expect(await exits.describe()).toHaveLength(1);
});

test.each<[string, object, object, number, number]>([
  ['node-kill', {}, {}, 60_000, 0],
  ['node-kill', { targets: [{ kind: 'Node', name: 'n2' }] }, {}, 0, 1],
  ['disk-full', {}, mounting(CLAIM), 1_000, 0],
  ['disk-full', {}, mounting(CLAIM), 60_000, 1],
  ['disk-full', {}, mounting({ emptyDir: {} }), 0, 0],
  ['disk-full', {}, EVICTED, 60_000, 0],
  ['disk-full', {}, {}, 0, 1],
  ['disk-full', {}, PROBED, 0, 1],
  ['disk-full', {}, mounting(CLAIM, { readOnly: true }), 0, 1],
  ['disk-full', {}, mounting({ emptyDir: { medium: 'Memory' } }), 0, 1],
  ['disk-full', {}, mounting({ hostPath: { path: '/data' } }), 0, 1],
  ['disk-stall', {}, mounting(CLAIM), 0, 0],
  ['disk-stall', {}, PROBED, 0, 0],
  ['disk-stall', {}, {}, 0, 1],
  ['network-delay', { targets: APP, delayMs: 500 }, PROBED, 0, 0],
  ['network-delay', { targets: APP, delayMs: 50 }, PROBED, 0, 1],
  ['node-pause', {}, PROBED, 30_000, 0],
  ['node-pause', {}, {}, 0, 1],
  ['network-loss', {}, PROBED, 0, 1],
  ['network-loss', { targets: APP }, PROBED, 0, 0],
  ['network-loss', { targets: APP }, probed({ exec: {} }), 0, 1],
  ['network-loss', { targets: APP, port: 5432 }, PROBED, 0, 1],
  ['network-loss', { targets: APP, peers: [{ kind: 'Pod', name: 'default/db' }] }, PROBED, 0, 1],
  ['network-loss', { targets: APP, peers: N1 }, PROBED, 0, 0],
  ['partition', {}, PROBED, 0, 1],
  ['partition', { targets: APP, port: 80 }, PROBED, 0, 0],
  ['connection-refusal', { targets: APP }, probed({ tcpSocket: { port: 81 } }), 0, 0],
  ['connection-refusal', { targets: APP, direction: 'out' }, PROBED, 0, 1],
  ['connection-reset', { targets: APP }, PROBED, 0, 1],
])(
  'after %s %j of the pod %j, a kill for a probe %d ms later gives %d findings',
  async (type, sides, pod, ms, count) => {
    const { exits, exit, inject, pass, kill } = start();
    await (await inject(type, sides))();
    await pass(ms);
    kill();
    exit({}, pod);
    expect(await exits.describe()).toHaveLength(count);
  },
);

describe.each(['network-loss', 'pod-pause', 'disk-stall'])('%s can fail a probe', (type) => {
  async function injected() {
    const started = start();
    await started.inject(type, type === 'disk-stall' ? {} : { targets: APP });
    return started;
  }

  test.each([
    [{ exitCode: 1 }, 1],
    [{ exitCode: 0 }, 1],
    [{ exitCode: 137, reason: 'OOMKilled' }, 1],
    [{ exitCode: 137 }, 0],
    [{ exitCode: 143 }, 0],
  ])('without an Event, the exit %j gives %d findings', async (fields, count) => {
    const { exits, exit, kill } = await injected();
    kill('sidecar');
    exit(fields, PROBED);
    expect(await exits.describe()).toHaveLength(count);
  });

  test('an Event that arrives late explains its exit, and not the next one', async () => {
    const { exits, exit, kill } = await injected();
    exit({ exitCode: 0 }, PROBED);
    await exits.describe();
    kill();
    expect(await exits.describe()).toEqual([]);
    exit({ exitCode: 2, containerID: 'containerd://b' }, PROBED);
    expect(await exits.describe()).toMatchObject([{ message: expect.stringContaining('code 2, which') }]);
  });
});

test('a full disk explains a container that cannot start', async () => {
  const { exits, exit, inject } = start();
  await inject('disk-full');
  exit({ exitCode: 128, reason: 'StartError' });
  expect(await exits.describe()).toEqual([]);
});

test('a crash after a reboot is not explained by the power cut', async () => {
  const { exits, exit, inject, pass } = start();
  await inject('node-kill');
  await pass(10_000);
  exit({ startedAt: '2999-01-01T00:00:00Z' });
  expect(await exits.describe()).toHaveLength(1);
});
