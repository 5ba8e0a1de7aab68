// The states, facts and messages of workloads and Services, as a NATS subscriber sees them.
import { DEFINITIONS } from '../../../actors/host.ts';
import { factsForStatusChange } from '../../../actors/pod/status-facts.ts';
import { decodeRecord } from '../../../actors/runtime/index.ts';
import { startCluster } from '../../../index.ts';
import { encode } from '../../../messaging/envelope.ts';
import { daemonSet, deployment, job, statefulSet, template } from '../../support/workloads.ts';

const images = {
  missing: { exists: false },
  busybox: { run: { exitAfterMs: 1, exitCode: 1 } },
  leaky: { run: { exitAfterMs: 600, isOutOfMemory: true } },
};
const WEB = { name: 'web', image: 'nginx' };
const CRASHING = { name: 'bad', image: 'leaky' };
const FAILING = { name: 'bad', image: 'busybox' };
const service = (spec = {}) => ({
  apiVersion: 'v1',
  kind: 'Service',
  metadata: { name: 'web' },
  spec: { selector: { app: 'web' }, ports: [{ port: 80 }], ...spec },
});

let cluster: Awaited<ReturnType<typeof startCluster>>;
beforeEach(async () => {
  cluster = await startCluster({ nodes: 2, images });
});
afterEach(() => cluster.close());

async function factAfter(type: string, act: () => Promise<unknown>) {
  const facts = cluster.facts();
  await act();
  for await (const fact of facts) if (fact.type === `dev.troupe.${type}`) return fact.data;
  throw new Error(`no ${type}`);
}

test.each([deployment(2), statefulSet(2), daemonSet()])(
  'a $kind announces each completed rollout',
  async (object) => {
    const type = `${object.kind.toLowerCase()}.rollout-complete`;
    expect(await factAfter(type, () => cluster.create(object))).toMatchObject({
      state: 'available',
      generation: 1,
      newRevision: true,
    });
    const update = () => cluster.patch(object.kind, 'web', { spec: { template: template('nginx:2') } });
    expect(await factAfter(type, update)).toMatchObject({
      state: 'available',
      generation: 2,
      newRevision: true,
    });
    const spec = object.kind === 'DaemonSet' ? { revisionHistoryLimit: 3 } : { replicas: 3 };
    const scale = () => cluster.patch(object.kind, 'web', { spec });
    expect(await factAfter(type, scale)).toMatchObject({ generation: 3, newRevision: false });
  },
);

test.each([
  ['unready', { containers: [WEB, CRASHING] }, { reason: 'OOMKilled', exitCode: 137 }],
  ['backedoff', { containers: [WEB, CRASHING] }, { reason: 'OOMKilled', exitCode: 137 }],
  ['backedoff', { initContainers: [FAILING], containers: [WEB] }, { reason: 'Error', exitCode: 1 }],
  ['backedoff', { containers: [WEB, { name: 'bad', image: 'missing' }] }, { reason: 'ErrImagePull' }],
  ['failed', { restartPolicy: 'Never', containers: [FAILING] }, { reason: 'Error', exitCode: 1 }],
])('the fact %s of a pod with %j names the container', async (fact, spec, cause) => {
  const pod = { apiVersion: 'v1', kind: 'Pod', metadata: { name: 'web' }, spec };
  const { uid, revision, state, node, ...details } = await factAfter(`pod.${fact}`, () =>
    cluster.create(pod),
  );
  expect(details).toEqual({ container: 'bad', ...cause });
});

test('a restart between two reports is a crash, unlike a failing readiness probe or a new image', () => {
  const status = (ready: boolean, restartCount = 1, image = 'old') => ({
    ready: { type: 'Ready', status: ready ? 'True' : 'False' },
    reported: {
      phase: 'Running',
      containerStatuses: [
        { name: 'a', image, ready, restartCount, state: {}, lastState: { terminated: { exitCode: 1 } } },
      ],
    },
  });
  expect(factsForStatusChange(status(true), status(false))).toEqual([{ fact: 'unready', container: 'a' }]);
  expect(factsForStatusChange(status(true), status(false, 2))).toMatchObject([
    { container: 'a', exitCode: 1 },
  ]);
  expect(factsForStatusChange(status(true), status(true))).toEqual([]);
  expect(factsForStatusChange(status(true), status(true, 2))).toMatchObject([
    { exitCode: 1 },
    { fact: 'ready' },
  ]);
  expect(factsForStatusChange(status(true), status(true, 2, 'new'))).toEqual([]);
});

test('a Deployment stalls past its progress deadline, and can be paused', async () => {
  const broken = deployment(1, { template: template('missing'), progressDeadlineSeconds: 1 });
  expect(await factAfter('deployment.stalled', () => cluster.create(broken))).toMatchObject({
    state: 'stalled',
  });
  const pause = () => cluster.patch('deploy', 'web', { spec: { paused: true } });
  expect(await factAfter('deployment.paused', pause)).toMatchObject({ state: 'paused' });
});

test('a Job announces its failure with the reason', async () => {
  const fact = await factAfter('job.failed', () => cluster.create(job({ backoffLimit: 0 })));
  expect(fact).toMatchObject({ reason: 'BackoffLimitExceeded' });
});

test('a LoadBalancer Service without an address is pending', async () => {
  const fact = await factAfter('service.created', () => cluster.create(service({ type: 'LoadBalancer' })));
  expect(fact).toMatchObject({ state: 'pending' });
});

test('Deployment, ReplicaSet, Pod and Endpoints actors communicate on mailbox subjects', async () => {
  await factAfter('endpoints.unavailable', () => cluster.create(service()));
  const pairs = new Set<string>();
  cluster.hosts[0]!.kernel.world.bus.subscribe('troupe.dev.mail.>', ({ subject, headers }) => {
    pairs.add(`${headers['Troupe-From']?.split('.')[0]} > ${subject.split('.')[4]}`);
  });
  await factAfter('deployment.rollout-complete', () => cluster.create(deployment(2)));
  await factAfter('endpoints.unavailable', () => cluster.scale('deploy', 'web', 0));
  expect([...pairs]).toEqual(
    expect.arrayContaining([
      'deployments > replicasets',
      'replicasets > pods',
      'pods > replicasets',
      'replicasets > deployments',
      'pods > endpoints',
      'endpoints > endpointslices',
    ]),
  );
});

test.each(['deployment', 'replicaset', 'daemonset', 'statefulset', 'job', 'cronjob'])(
  'upgrades a %s stored as `working` by 0.1.0 with its retry timer',
  (name) => {
    const definition = DEFINITIONS.find(({ kind }) => kind.singular === name)!;
    const deadlines = { [`xstate.after.20000.${name}.working`]: 5 };
    const { apiVersion, kind, plural } = definition.kind;
    const stored = {
      object: { apiVersion, kind, metadata: {} },
      actor: { value: 'working', context: {}, deadlines },
    };
    const record = decodeRecord(encode(stored), `${plural}.default.web`);
    const timers = definition.machine.states[record.actor.value as string]!.after.map(
      ({ eventType }) => eventType,
    );
    expect(Object.keys(record.actor.deadlines)).toEqual(timers);
  },
);
