// The HorizontalPodAutoscaler on simulated nodes, whose containers each use 1m of CPU and 1Mi of memory.
import { rateLimits, recommend, stabilize } from '../../../actors/workload/autoscaler/behavior.ts';
import {
  estimateExternal,
  estimateResource,
  type Workload,
} from '../../../actors/workload/autoscaler/replicas.ts';
import { clusterPerSpec, deployment, eventMessages, pod } from '../../support/policy-cluster.ts';

const scaleTargetRef = { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' };
const utilization = (averageUtilization: number) => ({ type: 'Utilization', averageUtilization }) as const;
const cpu = (percent: number) => ({
  type: 'Resource',
  resource: { name: 'cpu', target: utilization(percent) },
});
const memory = (averageValue: string) => ({
  type: 'ContainerResource',
  containerResource: { name: 'memory', container: 'main', target: { type: 'AverageValue', averageValue } },
});

describe('in a cluster', () => {
  const spec = clusterPerSpec();
  const autoscalers = () => spec.cluster.resource('horizontalpodautoscalers');
  const autoscale = (more: object, name = 'web') =>
    autoscalers().apply({ metadata: { name }, spec: { scaleTargetRef, maxReplicas: 6, ...more } });
  const stateAfter = async (time: string) => {
    await spec.cluster.advance(time);
    const [target] = (await spec.cluster.resource('deployments').list()).items;
    const { conditions = [] } = (await autoscalers().get('web')).status!;
    return [target?.spec?.replicas, ...conditions.map(({ reason }) => reason)];
  };

  test('scales up on CPU, writes nothing while steady, and scales down after five minutes [long]', async () => {
    await spec.cluster.create(deployment(1, { resources: { requests: { cpu: '2m' } } }));
    await spec.cluster.advance('5s');
    await autoscale({ metrics: [cpu(10)] });
    expect(await stateAfter('5s')).toEqual([4, 'SucceededRescale', 'ValidMetricFound', 'ScaleUpLimit']);
    expect(await stateAfter('90s')).toEqual([6, 'ReadyForNewScale', 'ValidMetricFound', 'TooManyReplicas']);
    const steady = await autoscalers().get('web');
    expect(steady.status?.currentMetrics?.[0]?.resource?.current).toEqual({
      averageUtilization: 50,
      averageValue: '1m',
    });
    await spec.cluster.advance('40s');
    expect(await autoscalers().get('web')).toEqual(steady);
    await autoscale({ minReplicas: 2, metrics: [cpu(1_000)] });
    expect((await stateAfter('290s')).slice(0, 2)).toEqual([6, 'ScaleDownStabilized']);
    expect(await stateAfter('45s')).toEqual([2, 'ReadyForNewScale', 'ValidMetricFound', 'TooFewReplicas']);
    expect(await eventMessages(spec.cluster, 'SuccessfulRescale')).toContain(
      'New size: 2; reason: All metrics below target',
    );
  });

  test('scales on memory at the rate of its policy; a metric that fails prevents only scaling down', async () => {
    await spec.cluster.create(deployment(1));
    await spec.cluster.advance('5s');
    const behavior = {
      scaleUp: { policies: [{ type: 'Pods', value: 1, periodSeconds: 60 }] },
      scaleDown: { stabilizationWindowSeconds: 0 },
    };
    await autoscale({ behavior, metrics: [cpu(50), memory('100Ki')] });
    expect([(await stateAfter('55s'))[0], (await stateAfter('30s'))[0]]).toEqual([2, 3]);
    await autoscale({ behavior, metrics: [cpu(50), memory('1Gi')] });
    expect((await stateAfter('20s')).slice(0, 3)).toEqual([
      3,
      'SucceededGetScale',
      'FailedGetResourceMetric',
    ]);
    expect(String(await eventMessages(spec.cluster, 'FailedGetResourceMetric'))).toContain(
      'missing request for cpu',
    );
    await autoscale({ behavior, metrics: [memory('1Gi')] });
    expect((await stateAfter('5s'))[0]).toBe(1);
  });

  test('reports a missing target, a target at zero and a second autoscaler', async () => {
    await autoscale({ minReplicas: 2 });
    expect(await stateAfter('1s')).toEqual([undefined, 'FailedGetScale']);
    await spec.cluster.apply(deployment(0));
    expect(await stateAfter('40s')).toEqual([0, 'SucceededGetScale', 'ScalingDisabled']);
    await spec.cluster.apply(deployment(1));
    expect((await stateAfter('20s'))[0]).toBe(2);
    await autoscale({ maxReplicas: 1 }, 'second');
    expect(await stateAfter('20s')).toEqual([2, 'SucceededGetScale', 'AmbiguousSelector']);
  });

  test('rejects or warns about metrics that cannot work', async () => {
    const external = (name: string, matchLabels = {}) => ({
      metrics: [
        {
          type: 'External',
          external: { metric: { name, selector: { matchLabels } }, target: { type: 'Value', value: '1' } },
        },
      ],
    });
    await expect(autoscale({ minReplicas: 0 })).rejects.toThrow('at least one Object or External metric');
    await expect(autoscale(external('jetstream_consumer_backlog', { stream: 'a.>' }))).rejects.toThrow(
      /must be the name of a JetStream stream.*matchLabels\[consumer\]: Required/,
    );
    await autoscale(external('queue_length'));
    expect(spec.warnings).toEqual([expect.stringContaining('spec.metrics[0]: only cpu, memory, ')]);
  });
});

type Load = number | 'missing' | 'starting';

/** Pods that request 100m of CPU and use the given millicores. */
function workloadOf(loads: Load[]): Workload {
  const time = new Date(0).toISOString();
  const pods: any[] = loads.map((load, i) => ({
    ...pod('', { resources: { requests: { cpu: '100m' } } }),
    metadata: { uid: String(i) },
    status: {
      startTime: time,
      conditions: [
        { type: 'Ready', status: load === 'starting' ? 'False' : 'True', lastTransitionTime: time },
      ],
    },
  }));
  const samples = new Map();
  for (const [i, load] of loads.entries()) {
    if (load === 'missing') continue;
    samples.set(String(i), {
      since: 60_000,
      containers: [{ cpuNanoCores: (load === 'starting' ? 900 : load) * 1e6 }],
    });
  }
  return { replicas: loads.length, pods, samples, behavior: undefined };
}

test.each<[Load[], number]>([
  [[100, 100], 4],
  [[55, 55], 2],
  [[56, 56], 3],
  [[10, 10, 10, 10], 1],
  [[10, 10, 10, 'missing'], 3],
  [[60, 'missing', 'missing'], 3],
  [[100, 'starting'], 2],
  [[200, 'starting'], 4],
])('at a target of 50 percent, the loads %j need %i replicas', (loads, replicas) => {
  expect(estimateResource({ name: 'cpu', target: utilization(50) }, workloadOf(loads)).replicas).toBe(
    replicas,
  );
});

test('a Value target multiplies the ready pods, also from zero', () => {
  const needed = (value: number, loads: Load[]) =>
    estimateExternal(value, { type: 'Value', value: '10' }, workloadOf(loads)).replicas;
  expect([
    needed(10, []),
    needed(20, [1, 1]),
    needed(12, [1, 'starting', 'starting']),
    needed(0, [1]),
  ]).toEqual([1, 4, 3, 0]);
});

test('selectPolicy chooses among the policies, and a window delays scaling up', () => {
  const policies = [
    { type: 'Pods' as const, value: 4, periodSeconds: 60 },
    { type: 'Percent' as const, value: 10, periodSeconds: 60 },
  ];
  const limits = (['Max', 'Min', 'Disabled'] as const).map((selectPolicy) => {
    const rules = { selectPolicy, policies };
    return Object.values(rateLimits([{ at: 0, by: -2 }], 78, { scaleUp: rules, scaleDown: rules }, 1_000));
  });
  expect(limits).toEqual([
    [72, 88],
    [76, 84],
    [78, 78],
  ]);
  const behavior = { scaleUp: { stabilizationWindowSeconds: 60 } };
  const history = recommend([{ replicas: 2 }], 8, behavior, 0);
  expect([59_000, 60_000].map((nowMs) => stabilize(history, 2, behavior, nowMs))).toEqual([2, 8]);
});
