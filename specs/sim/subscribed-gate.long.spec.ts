// Manifests with the readiness gate for NATS subscriptions, in `sim check` and `sim run`.
import { simulate } from '../../lab/sim/simulate.ts';
import { check } from './support/check.ts';

function manifests(annotations: Record<string, string>): any[] {
  const labels = { app: 'prices' };
  const spec = {
    serviceAccountName: 'prices',
    readinessGates: [{ conditionType: 'nats.troupe.dev/subscribed' }],
    containers: [{ name: 'prices', image: 'prices:v1' }],
  };
  return [
    { apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'prices', annotations } },
    {
      apiVersion: 'apps/v1',
      kind: 'Deployment',
      metadata: { name: 'prices' },
      spec: { replicas: 2, selector: { matchLabels: labels }, template: { metadata: { labels }, spec } },
    },
  ];
}

const GRANT = { 'nats.troupe.dev/subscribe': 'prices.get' };

test('pods with an identity pass the gate', async () => {
  const { findings } = await check(manifests(GRANT));
  expect(findings.filter(({ severity }) => severity === 'error')).toEqual([]);
  // It rejects unless every seed has passed.
  expect((await simulate({ manifests: manifests(GRANT), seeds: 2 })).results).toHaveLength(2);
}, 120_000);

test('the check names a gate that cannot open', async () => {
  const { findings } = await check(manifests({}));
  expect(JSON.stringify(findings.filter(({ severity }) => severity === 'error'))).toContain(
    'declared no NATS identity',
  );
}, 120_000);
