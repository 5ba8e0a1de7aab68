// The states, facts and messages of workloads and Services, as a NATS subscriber sees them.
import { DEFINITIONS } from '../../../actors/host.ts';
import { upgradeRecord } from '../../../actors/runtime/index.ts';
import { startCluster } from '../../../index.ts';
import { daemonSet, deployment, job, statefulSet, template } from '../../support/workloads.ts';

const images = { missing: { exists: false }, busybox: { run: { exitAfterMs: 1, exitCode: 1 } } };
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
    });
    const update = () => cluster.patch(object.kind, 'web', { spec: { template: template('nginx:2') } });
    expect(await factAfter(type, update)).toMatchObject({ state: 'available', generation: 2 });
  },
);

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
    const stored: any = { object: {}, actor: { value: 'working', context: {}, deadlines } };
    const record = upgradeRecord(stored, definition, 'key');
    const timers = definition.machine.states[record.actor.value as string]!.after.map(
      ({ eventType }) => eventType,
    );
    expect(Object.keys(record.actor.deadlines)).toEqual(timers);
  },
);
