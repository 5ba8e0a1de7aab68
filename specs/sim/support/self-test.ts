// Runs one seed against Troupe itself, with random workloads, user steps and faults of most types. It checks client
// watches, request outcomes, and the kernel's invariants at every commit. The cluster must converge after any
// combination of faults.

import type { ActorRecord } from '../../../actors/runtime/index.ts';
import { Order } from '../../../examples/kinds/order.ts';
import { hasCondition } from '../../../lab/engine/objects.ts';
import { runScenario } from '../../../lab/engine/run.ts';
import { always, eventually, type ScenarioSpec } from '../../../lab/index.ts';
import type { SimProcess } from '../../../lab/sim/process.ts';
import { CLUSTER } from '../../../lab/sim/trace.ts';
import { SimWorld } from '../../../lab/sim/world.ts';
import { seededRandom } from '../../../messaging/memory/index.ts';
import type { Entry, Random } from '../../../messaging/ports.ts';
import { bucketsOf } from '../../../messaging/subjects.ts';
import type { KubeObject } from '../../../schemas/object.ts';
import { troupeScenario } from '../../support/troupe-scenario.ts';
import { app, budget, CLAIM, DISK, MOUNTED, object, PROBED, service, template, workload } from './apps.ts';
import { History } from './history.ts';
import { Invariants } from './invariants.ts';
import { watchChecks } from './watch-checks.ts';

const COMPLETIONS = 3;
/** A short toleration, so that lost nodes cause evictions within a run. */
const SHORT_TOLERATION = {
  tolerations: [
    { key: 'node.kubernetes.io/unreachable', operator: 'Exists', effect: 'NoExecute', tolerationSeconds: 5 },
  ],
};

class CheckedWorld extends SimWorld {
  broken: string | undefined;
  readonly history = new History(this.timeline);
  readonly invariants = new Invariants({
    bucket: bucketsOf(CLUSTER).objects,
    history: this.history,
    clocksDifferMs: 0,
    isGracefulOnly: false,
    isFaultFree: false,
    onBroken: ({ invariant, expected, actual }) => {
      this.broken ??= `${invariant}: expected ${expected}, actual ${actual}`;
    },
  });

  override newProcess(name: string): SimProcess {
    return super.newProcess(name, {
      log: (line) => this.history.log(line),
      onAcknowledged: (write) => this.invariants.acknowledged(write),
    });
  }

  protected override onCommit(entry: Entry, record: ActorRecord | undefined): void {
    super.onCommit(entry, record);
    this.invariants.committed(entry, record);
  }
}

/** Draws one or two workloads, each with its user steps. */
function drawWorkloads(random: Random): { objects: KubeObject[]; steps: object[] }[] {
  const pick = <T>(...all: T[]) => all[random.below(all.length)]!;
  const changes = (name: string, image: string) => [
    { type: 'rollout', object: name, image },
    { type: 'scale', object: name, replicas: random.below(4) },
  ];
  const task = {
    template: template('task', {}, { restartPolicy: pick('Never', 'OnFailure'), ...SHORT_TOLERATION }),
  };
  const job = object('batch/v1', 'Job', 'task', {
    ...task,
    completions: COMPLETIONS,
    parallelism: 2,
    completionMode: pick('Indexed', 'NonIndexed'),
  });
  const db = {
    replicas: 2,
    serviceName: 'db',
    podManagementPolicy: pick('OrderedReady', 'Parallel'),
    volumeClaimTemplates: [{ metadata: { name: 'data' }, spec: CLAIM }],
  };
  const web = app('web', 2, PROBED, SHORT_TOLERATION);
  const recreate = [
    { type: 'delete', object: pick('deployment/web', 'service/web') },
    { type: 'apply', objects: web },
  ];
  const order = object('example.dev/v1', 'Order', 'first', { cents: 1, payWithinSeconds: 40 });
  const all = [
    {
      objects: [...web, budget('web', { maxUnavailable: 1 })],
      steps: [...changes('deployment/web', 'web:2'), { type: 'serial', steps: recreate }],
    },
    {
      objects: [DISK, service('db'), workload('StatefulSet', 'db', db, MOUNTED, SHORT_TOLERATION)],
      steps: changes('statefulset/db', 'db:2'),
    },
    {
      objects: [workload('DaemonSet', 'logs', {}, {}, { initContainers: [{ name: 'init', image: 'init' }] })],
      steps: [{ type: 'rollout', object: 'daemonset/logs' }],
    },
    { objects: [], steps: [{ type: 'apply', objects: [job] }] },
    {
      objects: [
        object('batch/v1', 'CronJob', 'tick', {
          schedule: '1,2 * * * *',
          concurrencyPolicy: pick('Allow', 'Forbid', 'Replace'),
          jobTemplate: { spec: task },
        }),
        order,
      ],
      steps: [{ type: 'send', object: 'order/first', event: { type: 'pay', payment: 'card' } }],
    },
  ];
  return [...new Set([pick(...all), pick(...all)])];
}

function drawFaults(random: Random): object[] {
  const lasting = (type: string, more: object = {}) => ({
    type,
    duration: `${1 + Math.floor(65 * random.next() ** 2)}s`,
    ...more,
  });
  const share = (type: string) => ({ type, percent: 1 + random.below(20), duration: '50s' });
  const anyMachine = () => ({ kind: random.next() < 0.5 ? 'Host' : 'Node' });
  const busyPod = () => ({
    target: { kind: 'Pod', state: ['placing', 'bound', 'stopping'][random.below(3)] },
  });
  return [
    ...[
      'node-kill',
      'node-pause',
      'node-drain',
      'agent-crash',
      'host-crash',
      'host-pause',
      'host-restart',
    ].map((type) => lasting(type)),
    ...['probe-failure', 'pull-failure', 'store-outage'].map((type) => lasting(type)),
    ...['node-kill', 'agent-crash', 'host-crash'].map((type) => lasting(type, busyPod())),
    ...['both', 'in', 'out'].map((direction) => lasting('partition', { direction, target: anyMachine() })),
    ...[
      'message-loss',
      'message-duplication',
      'message-delay',
      'message-reordering',
      'write-ack-loss',
      'watch-break',
    ].map(share),
    ...['pod-kill', 'container-kill', 'store-restart'].map((type) => ({ type })),
    lasting('clock-skew', { target: anyMachine(), offset: random.next() < 0.5 ? '2m' : '-2m' }),
    lasting('disk-full', { target: anyMachine() }),
  ];
}

/** Mostly small, since the cost of a seed grows with its requests. */
function drawCallers(random: Random): object {
  const share = random.next();
  if (share < 0.01) return { callers: 200, interval: '20s' };
  return { callers: share < 0.06 ? 20 : 1 + random.below(4), interval: '15s' };
}

const OUTCOMES = [
  always(
    'a Job counts each success once',
    (cluster) => (cluster.get('jobs', 'task')?.status?.succeeded ?? 0) <= COMPLETIONS,
  ),
  eventually(
    'every Job ends',
    (cluster) =>
      cluster.list('jobs').every((job) => hasCondition(job, 'Complete') || hasCondition(job, 'Failed')),
    { within: '20m' },
  ),
  eventually('every Order ends', (cluster) =>
    cluster.list(Order).every(({ status }) => status.phase === 'shipped' || status.phase === 'expired'),
  ),
];

/** `failure` is undefined if the seed passed. */
export async function selfTest(seed: number): Promise<{ failure?: string; world: CheckedWorld }> {
  const random = seededRandom(`self-test ${seed}`);
  const workloads = drawWorkloads(random);
  const objects = workloads.flatMap((one) => one.objects);
  const scenario = troupeScenario({
    cluster: { nodes: 2 + random.below(2), hosts: 1 + random.below(3) },
    duration: '75s',
    images: [
      { image: 'web', startTime: '3s', pullTime: '1s' },
      { image: 'task', crashAfter: '1s', crashPercent: 15 },
    ],
    faults: [
      { type: 'random', count: 3 + random.below(6), steps: drawFaults(random) },
      { type: 'random', count: 2, steps: workloads.flatMap((one) => one.steps) },
    ],
    invariants: [
      { type: 'converges', within: '20m' },
      { type: 'request-outcomes', ...drawCallers(random.fork('callers')) },
    ],
  } as ScenarioSpec);
  const world = new CheckedWorld(scenario, seed, objects.some(({ kind }) => kind === 'Order') ? [Order] : []);
  try {
    await world.start();
    const watcher = world.newClient('(watcher)');
    const invariants = [
      always('the kernel keeps its invariants', () => world.broken),
      ...watchChecks(watcher, world.invariants, 'pods', random.next() < 0.5 ? 'app!=logs' : undefined),
      ...watchChecks(watcher, world.invariants, random.next() < 0.5 ? 'nodes' : 'endpointslices'),
      ...OUTCOMES,
    ];
    const { violation, explanation } = await world.timeline.until(
      runScenario(world, { objects, scenario, seed, invariants }),
    );
    return { failure: violation && explanation.join('\n'), world };
  } catch (error) {
    return { failure: (error as Error).stack, world };
  }
}
