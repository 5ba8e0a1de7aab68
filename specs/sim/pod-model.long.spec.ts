// The behaviour that a scenario gives its containers, and the default invariants that need no scenario.
import { scenarioText } from '../../cli/sim/scenario-report.ts';
import { defaultScenario, parseScenario, type ScenarioSpec } from '../../lab/index.ts';
import { checkMachineSupport } from '../../lab/machines/scenario/support.ts';
import { singleRunOutcome } from '../../lab/reports/build.ts';
import { DEFAULT_INVARIANTS } from '../../lab/scenarios/defaults.ts';
import { app, budget, object, PROBED, template, workload } from './support/apps.ts';
import { run, runOnKubernetes } from './support/scenarios.ts';

const ONE_NODE = { cluster: { nodes: 1 }, setupTimeout: '20s' };
const DECLARED = { ports: [{ name: 'http', containerPort: 8080 }] };

describe('the ports of a Service', () => {
  const violationFor = async (
    targets: (number | string)[],
    container: object,
    images: ScenarioSpec['images'] = [],
  ) => {
    const ports = targets.map((targetPort, index) => ({ name: `p${index}`, port: 80 + index, targetPort }));
    const objects = [
      object('v1', 'Service', 'web', { selector: { app: 'web' }, ports }),
      workload('Deployment', 'web', {}, container),
    ];
    const { violation } = await runOnKubernetes(objects, {
      ...ONE_NODE,
      images,
      invariants: DEFAULT_INVARIANTS,
    });
    return violation?.message;
  };

  test('a name that no container has fails the default invariants, even beside a working port', async () => {
    expect(await violationFor(['http', 'metrics'], DECLARED)).toContain(
      'sends port 81 to targetPort "metrics"',
    );
  });

  test('an undeclared number fails only if the Service reaches no declared port', async () => {
    expect(await violationFor([80], DECLARED)).toContain('targetPort 80, on which none of its pods listens');
    expect(await violationFor([8080, 9090], DECLARED)).toBeUndefined();
    expect(await violationFor([80], {})).toBeUndefined();
  });

  test("the image's ports replace what the pod declares", async () => {
    const images = [{ image: 'web', ports: [80] }];
    expect(await violationFor([80], DECLARED, images)).toBeUndefined();
    expect(await violationFor(['http'], DECLARED, images)).toContain('targetPort "http"');
  });

  test('a workload that is scaled to zero is no mistake, and gets no requests', async () => {
    const { violation, services } = await runOnKubernetes(app('web', 0), {
      ...ONE_NODE,
      invariants: DEFAULT_INVARIANTS,
    });
    expect(violation).toBeUndefined();
    expect(services).toMatchObject([{ requests: 0, unavailableMs: 0 }]);
  });
});

test('a blocked drain fails the default invariants, and otherwise gives a warning', async () => {
  const objects = [...app('web', 1), budget('web', { minAvailable: 1 })];
  const spec = { duration: '70s', faults: [{ type: 'node-drain', target: { kind: 'Pod' }, at: '1s' }] };
  const { violation } = await run(objects, { ...spec, invariants: DEFAULT_INVARIANTS });
  expect(violation).toMatchObject({ invariant: 'drains-finish', subject: 'PodDisruptionBudget default/web' });
  expect((await run(objects, { ...spec, duration: '5s' })).warnings).toEqual([
    'node-drain (spec.faults[0]) was blocked by PodDisruptionBudget default/web',
  ]);
});

test('each probe gets its own answer', async () => {
  const objects = app('web', 1, {
    ...PROBED,
    livenessProbe: { exec: { command: ['check', 'alive'] }, periodSeconds: 1 },
  });
  const runWith = (probes: NonNullable<ScenarioSpec['images']>[number]['probes']) =>
    runOnKubernetes(objects, { ...ONE_NODE, images: [{ image: 'web', startTime: '10s', probes }] });
  const early = { probe: 'liveness', startTime: '0s' } as const;
  expect((await runWith([])).snapshot!.exits).not.toEqual([]);
  expect(await runWith([early])).toMatchObject({ explanation: [], snapshot: { exits: [] } });
  const slow = await runWith([
    { command: 'alive', startTime: '0s' },
    { port: 80, responseTime: '2s' },
  ]);
  expect(slow).toMatchObject({ violation: { id: 'setup' }, snapshot: { exits: [] } });
  const failing = await runWith([early, { probe: 'readiness', fails: true }]);
  expect(JSON.stringify(failing.snapshot!.events)).toContain('statuscode: 503');
});

test("a sidecar does not answer the probes of its pod's other containers", async () => {
  const containers = [
    { name: 'proxy', image: 'proxy' },
    { name: 'main', image: 'web', ...PROBED },
  ];
  const objects = [workload('Deployment', 'web', { template: template('web', {}, { containers }) })];
  const images = [{ image: '*', container: 'main', selector: 'app=web', startTime: '1m' }];
  const { violation } = await runOnKubernetes(objects, { ...ONE_NODE, images });
  expect(violation?.message).toContain('is Running and not ready');
});

test('a container serves for its shutdown delay, and is killed at the end of the grace period', async () => {
  const { services, snapshot } = await runOnKubernetes(
    app('web', 2, {}, { terminationGracePeriodSeconds: 10 }),
    {
      images: [{ image: 'web', shutdownDelay: '2s', shutdownTime: '1m' }],
      steps: [{ type: 'pod-kill', graceful: true }, { type: 'settle' }],
    },
  );
  expect(services[0]).toMatchObject({ port: 80, failedRequests: 0 });
  expect(snapshot!.exits).toMatchObject([{ exitCode: 137, atMs: expect.closeTo(10_000, -3) }]);
});

test('a container above its memory limit is OOM-killed', async () => {
  const objects = app('web', 1, { resources: { limits: { memory: '64Mi' } } });
  const { snapshot } = await runOnKubernetes(objects, {
    ...ONE_NODE,
    images: [{ image: 'web', memory: '65Mi' }],
  });
  expect(snapshot!.exits[0]).toMatchObject({ reason: 'OOMKilled' });
  expect(JSON.stringify(snapshot!.objects.filter(({ kind }) => kind === 'Pod'))).toContain('OOMKilled');
});

test('an ordered StatefulSet never forms a quorum that its readiness probe needs', async () => {
  const images = [{ image: 'db', quorum: 2, probes: [{ needsQuorum: true }] }];
  const runWith = (podManagementPolicy: string) =>
    runOnKubernetes(
      [workload('StatefulSet', 'db', { replicas: 3, serviceName: 'db', podManagementPolicy }, PROBED)],
      { ...ONE_NODE, images },
    );
  expect((await runWith('OrderedReady')).violation?.id).toBe('setup');
  expect((await runWith('Parallel')).explanation).toEqual([]);
});

test('clients count the requests that fail while a dependency is down', async () => {
  const result = await runOnKubernetes([...app('web', 2), ...app('db', 1)], {
    ...ONE_NODE,
    images: [{ image: 'web', dependsOn: ['db'] }],
    clients: [{ service: 'web', rate: 50 }],
    steps: [{ type: 'service-outage', service: 'db', at: '10s', duration: '8s' }],
    invariants: [{ type: 'error-rate', service: 'web', maxPercent: 39 }],
  });
  const { services, violation } = result;
  const heading = { scenario: defaultScenario(), world: 'simulation', elapsedMs: 0, warnings: [] } as const;
  expect(scenarioText(singleRunOutcome(result, heading, {}))).toContain(
    'Service default/db in seed 1: 80 of 200 requests failed (40%), no endpoint for 8s',
  );
  expect(services).toMatchObject([
    {
      service: 'default/web',
      requests: 1_000,
      errorPercent: 40,
      failures: { error: 400 },
      longestGapMs: 8_000,
    },
    { service: 'default/db', requests: 200, failures: { unreachable: 80 } },
  ]);
  expect(violation?.message).toContain('400 of 1000 requests to Service default/web failed (40%, above 39%)');
});

test.each([
  [{ memory: 'lots' }, 'memory: Invalid value: "lots": must be a quantity'],
  [{ probes: [{ needsQuorum: true }] }, 'quorum: Required value: needsQuorum needs it'],
  [{ probes: [{ command: 'check', port: 80 }] }, 'probes[0].command: Forbidden'],
  [{ container: 'main', pullTime: '1s' }, 'pullTime: Forbidden: applies to the whole image'],
])('refuses the image description %j', (fields, message) => {
  expect(() => parseScenario({ images: [{ image: 'web', ...fields }] })).toThrow(`spec.images[0].${message}`);
});

test.each([
  [{ cluster: { proxyDelay: '1s' } }, 'spec.cluster.proxyDelay'],
  [{ clients: [{ service: 'web' }] }, 'spec.clients'],
  [{ invariants: [{ type: 'error-rate' }] }, 'spec.invariants[0].type'],
] as const)('lab machines refuse %j', (spec, path) => {
  expect(() => checkMachineSupport(parseScenario(spec))).toThrow(`${path}: Forbidden: only troupe sim run`);
});
