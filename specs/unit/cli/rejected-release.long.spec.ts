// What `troupe rollout status`, `why`, `logs` and `untilComplete` say about a release that is on trial or rejected.
import { logCluster, workloadOf } from '../../support/log-cluster.ts';

const TRIED = { name: 'web', annotations: { 'troupe.dev/trial': '30s' } };
const tried = (image: string, replicas = 2) => ({
  ...workloadOf('Deployment', image, replicas),
  metadata: TRIED,
});

let runs = 0;
const images = {
  // Its second run is still there when the release is rejected.
  flaky: {
    run: () =>
      runs++ === 0
        ? { log: ['no such table'], exitAfterMs: 1_100, exitCode: 3 }
        : { log: ['started again'], ignoresTerm: true },
  },
  stubborn: { run: { log: ['no such table'], ignoresTerm: true } },
  slow: { run: { log: ['no such table'], termMs: 300 } },
};

describe.each([0, 400, 5_000])('if a sandbox takes %d ms to stop, the rejected pod is read', (ms) => {
  test.each([
    ['failing', 'exited with code 3'],
    ['flaky', 'exited with code 3'],
    ['stubborn', 'had not failed'],
    ['slow', 'had not failed'],
  ])('at once and at any later time: %s', async (image, end) => {
    runs = 0;
    await using cluster = await logCluster({ images, latencyMs: { stopPodSandbox: ms } });
    const { clock, client, troupe } = cluster;
    const evidence = new RegExp(`${end}. Its last lines:\\n {2}\\| no such table\\n?$`);
    await cluster.apply(tried('v1'));
    await cluster.apply(tried(image), 0);
    const waited = client.resource('deployments').ref('web').rollout.untilComplete().catch(String);
    expect(await troupe('rollout status deploy/web')).toMatchObject({
      code: 1,
      err: expect.stringMatching(evidence),
    });
    for (let step = 0; step < 12; step += 1) {
      expect((await troupe('why deploy/web')).out).toMatch(evidence);
      await clock.advance(step * 100);
    }
    expect(await clock.until(waited)).toMatch(evidence);
  });
});

test('after a scale to zero, the pod that was deleted last is read, and --deleted is in that order', async () => {
  await using cluster = await logCluster();
  await cluster.apply(tried('v1', 1));
  await cluster.apply(tried('failing', 1), 120_000);
  await cluster.apply(tried('v1', 0));
  expect((await cluster.troupe('logs deploy/web')).out).toBe('v1 started\n');
  expect((await cluster.troupe('logs deploy/web --deleted')).out).toBe('no such table\nv1 started\n');
});

test('rollout status does not go back to the spec update while the rejected pod stops', async () => {
  await using cluster = await logCluster();
  await cluster.apply(tried('v1', 1));
  await cluster.apply(tried('failing', 1), 500);
  const { out, err } = await cluster.troupe('rollout status deploy/web');
  expect([out, err]).toEqual([
    expect.not.stringContaining('to be observed'),
    expect.stringContaining('was rejected'),
  ]);
});

test('rollout status says why the pod of a trial does not start', async () => {
  await using cluster = await logCluster();
  await cluster.apply(tried('v1'));
  await cluster.apply(tried('nosuch'));
  expect((await cluster.troupe('rollout status deploy/web --watch=false')).out).toMatch(
    /the pod of the new release is not ready: (ErrImagePull|ImagePullBackOff): .*nosuch/,
  );
});

test('rollout status names no comparison if there are no old pods', async () => {
  await using cluster = await logCluster();
  const metric = { name: 'nats_requests_per_second', selector: { matchLabels: { service: 'none' } } };
  const spec = {
    scaleTargetRef: { apiVersion: 'apps/v1', kind: 'Deployment', name: 'web' },
    minReplicas: 0,
    maxReplicas: 4,
    metrics: [
      { type: 'External', external: { metric, target: { type: 'AverageValue', averageValue: '1' } } },
    ],
  };
  await cluster.apply(tried('v1', 0));
  await cluster.apply({
    apiVersion: 'autoscaling/v2',
    kind: 'HorizontalPodAutoscaler',
    metadata: { name: 'web' },
    spec,
  });
  await cluster.apply(tried('v2', 0));
  expect((await cluster.troupe('rollout status deploy/web --watch=false')).out).toContain(
    'one pod of the new release is on trial, without old pods to compare it with',
  );
});
