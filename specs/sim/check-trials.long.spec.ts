// `troupe sim check` and `troupe sim run` on Deployments whose releases have a trial.
import { withField } from '../../lab/check/patch.ts';
import { budget, object, PROBED, service, workload } from './support/apps.ts';
import { check, unfinished } from './support/check.ts';
import { run } from './support/scenarios.ts';

const SERVER = {
  ...PROBED,
  lifecycle: { preStop: { sleep: { seconds: 5 } } },
  resources: { requests: { cpu: '100m', memory: '64Mi' } },
};
const ACCOUNT = {
  apiVersion: 'v1',
  kind: 'ServiceAccount',
  metadata: { name: 'web', annotations: { 'nats.troupe.dev/subscribe': 'prices.get' } },
};
const metric = { name: 'nats_requests_per_second', selector: { matchLabels: { service: 'prices' } } };
const TO_ZERO = object('autoscaling/v2', 'HorizontalPodAutoscaler', 'web', {
  scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' },
  minReplicas: 0,
  maxReplicas: 3,
  metrics: [{ type: 'External', external: { metric, target: { type: 'AverageValue', averageValue: '1' } } }],
});
const ROLLOUT = { type: 'rollout', object: 'deployment/web', image: 'web:next', at: '1s' };

function web(spec: object, trial?: string, serviceAccountName = 'web') {
  const deployment = workload('Deployment', 'web', spec, SERVER, { serviceAccountName });
  const annotations = trial && { 'troupe.dev/trial': trial };
  return [ACCOUNT, service('web'), withField(deployment, 'metadata.annotations', annotations)];
}

async function findingsOf(...input: Parameters<typeof check>) {
  const report = await check(...input);
  expect(unfinished(report.unjudged)).toEqual([]);
  return report.findings;
}

describe('sim check', () => {
  test.each([
    [1, '30s', undefined],
    [2, '7m', ['rollout']],
  ])('finds nothing more with %i replicas and a trial of %s', async (replicas, trial, only) => {
    const ids = async (value?: string) =>
      (await findingsOf(web({ replicas }, value), only)).map(({ id }) => id);
    expect(await ids(trial)).toEqual(await ids());
  });

  test('finds nothing in the upgrade of a Deployment that an autoscaler holds at zero', async () => {
    const from = [...web({ replicas: 0 }), TO_ZERO];
    const next = from.with(2, withField(from[2]!, 'spec.template.spec.containers[0].image', 'web:2'));
    expect(await findingsOf(next, undefined, { from, waits: true })).toEqual([]);
  });

  test('does not advise an unavailable pod for a full cluster, which a trial cannot use', async () => {
    expect(await findingsOf(web({ replicas: 2 }, '30s'), ['rollout-full-cluster'])).toEqual([]);
  });

  test('verifies its patch for a quota that has no room for the trial', async () => {
    const quota = object('v1', 'ResourceQuota', 'few', { hard: { pods: '2' } });
    const [finding] = await findingsOf([...web({ replicas: 2 }, '30s'), quota], ['rollout']);
    expect(finding).toMatchObject({ id: 'quota-exceeded', patch: { fixed: true } });
  });

  test('says why a release without a NATS identity is rejected', async () => {
    const [finding] = await findingsOf(web({ replicas: 2 }, '30s', 'default'), ['rollout']);
    expect(finding!.cause).toContain('declares no NATS identity');
  });
});

describe('sim run', () => {
  const invariants = ['converges', 'service-available', 'disruption-budgets'].map((type) => ({ type }));
  const violationOf = async (objects: object[], spec: object = {}) =>
    (await run(objects as never, { steps: [ROLLOUT], invariants, ...spec })).violation?.message;

  test.each([
    ['a trial', web({ replicas: 1 }, '30s')],
    ['a trial that waits for a paused Deployment', web({ replicas: 1 }, '30s')],
    ['the pod that starts at zero', [...web({ replicas: 0 }), TO_ZERO]],
  ])('holds with %s', async (what, objects) => {
    const paused = withField(objects[2]!, 'spec.paused', true);
    const next = withField(paused, 'spec.template.spec.containers[0].image', 'web:2');
    const steps = [what.includes('paused') ? { type: 'apply', objects: [next], at: '1s' } : ROLLOUT];
    expect(await violationOf([...objects, budget('web', { minAvailable: 1 })], { steps })).toBeUndefined();
  });

  test.each([0, 2])('names a release that is rejected at %i replicas', async (replicas) => {
    const images = [{ image: 'web:next', crashAfter: '2s' }];
    const objects = [...web({ replicas }, '30s'), ...(replicas === 0 ? [TO_ZERO] : [])];
    expect(await violationOf(objects, { images })).toMatch(/has a rejected release: pod \S+ crashed/);
  });
});
