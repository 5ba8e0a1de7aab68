import type { SimulatedImage } from '../../../../drivers/simulated/runtime-images.ts';
import { Pulling } from '../../../../schemas/protocols/node.ts';
import { type AgentFixtureOptions, agentFixture, aPod } from '../../../support/fake-host.ts';

const PASSWORD = 'correct-horse';

async function running(images: Readonly<Record<string, SimulatedImage>>, more: AgentFixtureOptions = {}) {
  const fixture = agentFixture({ ...more, runtime: { images, ...more.runtime } });
  const recordedEvents: { type: string; reason: string; message: string; name: string }[] = [];
  const agent = await fixture.start({
    recordEvent: ({ name }, occurrence) => recordedEvents.push({ ...occurrence, name }),
  });
  await fixture.clock.until(agent.ready);
  const eventLines = () => recordedEvents.map(({ reason, message }) => `${reason}: ${message}`);
  return { ...fixture, recordedEvents, eventLines, end: () => agent.stop({ leavePods: true }) };
}

/** Builds an image pull Secret. */
function secret(type: 'dockerconfigjson' | 'dockercfg', entries: object): object {
  const config = type === 'dockercfg' ? entries : { auths: entries };
  const data = { [`.${type}`]: btoa(JSON.stringify(config)) };
  return { type: `kubernetes.io/${type}`, data };
}

const waitingOf = ({ host }: Pick<Awaited<ReturnType<typeof running>>, 'host'>) =>
  host.lastReportOf('web').status.containerStatuses![0]!.state?.waiting;

test("records kubelet's Events for a pulled image and for one that is already present", async () => {
  const fixture = await running({ nginx: { pullMs: 1_594, sizeBytes: 64_753_325 } });
  await fixture.clock.until(fixture.host.run(aPod('web')));
  await fixture.clock.advance(5_000);
  expect(fixture.eventLines()).toEqual([
    'Pulling: Pulling image "nginx"',
    'Pulled: Successfully pulled image "nginx" in 1.594s (1.594s including waiting). Image size: 64753325 bytes.',
    'Created: Created container: main',
    'Started: Started container main',
  ]);
  await fixture.clock.until(fixture.host.run(aPod('web2', { imagePullPolicy: 'IfNotPresent' })));
  await fixture.clock.advance(1_000);
  expect(fixture.eventLines()[4]).toBe('Pulled: Container image "nginx" already present on machine');
  await fixture.end();
});

test('publishes pull progress as facts for each waiting pod: at the start, at the end and at most once a second', async () => {
  const fixture = await running({ nginx: { pullMs: 8_000, sizeBytes: 800 } });
  await fixture.clock.until(fixture.host.run(aPod('web')));
  await fixture.clock.advance(3_000);
  await fixture.clock.until(fixture.host.run(aPod('later')));
  await fixture.clock.advance(20_000);
  const facts = fixture.host.facts.filter(({ type }) => type === 'dev.troupe.pod.pulling');
  const of = (name: string) => facts.filter(({ subject }) => subject === `pods.default.${name}`);
  const data = { uid: 'uid-web', revision: 0, state: 'pulling', image: 'nginx' };
  expect(of('web').map((fact) => fact.data)).toEqual([
    { ...data, bytes: 0 },
    { ...data, bytes: 200, totalBytes: 800 },
    { ...data, bytes: 400, totalBytes: 800 },
    { ...data, bytes: 600, totalBytes: 800 },
    { ...data, bytes: 800, totalBytes: 800 },
    { ...data, bytes: 800, totalBytes: 800, outcome: 'pulled' },
  ]);
  expect(facts.every((fact) => Pulling.is(fact.data))).toBe(true);
  expect(of('later').map((fact) => fact.data.bytes)).toEqual([0, 400, 600, 800, 800]);
  expect(new Set(facts.map(({ id }) => id)).size).toBe(facts.length);
  expect(facts[0]).toMatchObject({ specversion: '1.0', source: 'troupe/dev/n1' });
  await fixture.end();
});

test.each([
  ['dockerconfigjson', { 'r.example': { auth: btoa(`u:${PASSWORD}`) } }],
  ['dockercfg', { 'https://r.example/v2/': { username: 'u', password: PASSWORD } }],
] as const)('authenticates to the registry with a pull secret of type %s', async (type, entries) => {
  const image = 'r.example/team/web:1';
  const fixture = await running({ [image]: { password: PASSWORD } });
  fixture.host.put('secrets', 's', secret(type, entries));
  const spec = { imagePullSecrets: [{ name: 's' }] };
  await fixture.clock.until(fixture.host.run(aPod('web', { image }, spec)));
  await fixture.clock.advance(1_000);
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Running');
  await fixture.end();
});

test('fails to pull while the pull secret is missing or wrong, and succeeds once it is fixed', async () => {
  const image = 'r.example/team/web:1';
  const fixture = await running({ [image]: { password: PASSWORD } });
  await fixture.clock.until(
    fixture.host.run(aPod('web', { image }, { imagePullSecrets: [{ name: 's' }, { name: 'none' }] })),
  );
  await fixture.clock.advance(1_500);
  expect(fixture.eventLines()).toContain(
    'FailedToRetrieveImagePullSecret: Unable to retrieve some image pull secrets (s, none); attempting to pull the image may not succeed.',
  );
  expect(waitingOf(fixture)).toMatchObject({
    reason: 'ImagePullBackOff',
    message: expect.stringMatching(/ErrImagePull: .*no basic auth credentials$/),
  });
  const wrong = { 'r.example': { username: 'u', password: 'wrong-horse' } };
  fixture.host.put('secrets', 's', secret('dockerconfigjson', wrong));
  await fixture.clock.advance(10_000);
  expect(fixture.eventLines()).toContainEqual(
    expect.stringMatching(/^Failed: Failed to pull image .*401 Unauthorized$/),
  );
  const right = { '*.example': { username: 'u', password: PASSWORD } };
  fixture.host.put('secrets', 's', secret('dockerconfigjson', { r: {}, ...right, ...wrong }));
  fixture.host.put('secrets', 'none', secret('dockerconfigjson', { 'r.example/team': right['*.example'] }));
  await fixture.clock.advance(30_000);
  expect(fixture.host.lastReportOf('web').status.phase).toBe('Running');
  expect(JSON.stringify([fixture.recordedEvents, fixture.host.facts, fixture.host.reports])).not.toMatch(
    /wrong-horse|correct-horse/,
  );
  await fixture.end();
});

test('reports an invalid docker config by Secret name and key, without its content', async () => {
  const fixture = await running({});
  const broken = { ...secret('dockerconfigjson', {}), data: { '.dockerconfigjson': btoa(`{"${PASSWORD}`) } };
  fixture.host.put('secrets', 's', broken);
  await fixture.clock.until(fixture.host.run(aPod('web', {}, { imagePullSecrets: [{ name: 's' }] })));
  await fixture.clock.advance(500);
  expect(waitingOf(fixture)).toEqual({
    reason: 'ErrImagePull',
    message: 'secret "default/s": data[.dockerconfigjson]: the docker config is not JSON',
  });
  await fixture.end();
});

test.each([
  [
    { image: 'NGINX:1' },
    'InvalidImageName',
    'InspectFailed: Failed to apply default image tag "NGINX:1": ' +
      'couldn\'t parse image name "NGINX:1": ' +
      'invalid reference format: repository name (library/NGINX) must be lowercase',
  ],
  [
    { imagePullPolicy: 'Never' },
    'ErrImageNeverPull',
    'ErrImageNeverPull: Container image "nginx" is not present with pull policy of Never',
  ],
])('a container with %j waits with %s', async (container, reason, event) => {
  const fixture = await running({});
  await fixture.clock.until(fixture.host.run(aPod('web', container)));
  await fixture.clock.advance(500);
  expect(waitingOf(fixture)?.reason).toBe(reason);
  expect(fixture.eventLines()).toEqual([event, `Failed: Error: ${reason}`]);
  await fixture.end();
});

test('reports ImageInspectError and RegistryUnavailable as distinct reasons', async () => {
  const { simulatedError } = await import('../../../../drivers/simulated/runtime-errors.ts');
  const fixture = await running(
    {},
    {
      runtime: {
        fault: (call, subject) => {
          if (call === 'imageStatus' && subject === 'odd:1')
            return simulatedError('other', 'ImageStatus', 'odd');
          if (call !== 'pullImage' || subject !== 'away:1') return undefined;
          return simulatedError('other', 'PullImage', 'RegistryUnavailable: connection refused');
        },
      },
    },
  );
  const containers = [
    { name: 'odd', image: 'odd:1' },
    { name: 'away', image: 'away:1' },
  ];
  await fixture.clock.until(fixture.host.run(aPod('web', {}, { containers })));
  await fixture.clock.advance(500);
  const waiting = () =>
    fixture.host.lastReportOf('web').status.containerStatuses!.map(({ state }) => state?.waiting);
  expect(waiting()).toEqual([
    { reason: 'ImageInspectError', message: 'Failed to inspect image "odd:1": odd' },
    {
      reason: 'RegistryUnavailable',
      message: 'image pull failed for away:1 because the registry is unavailable: connection refused',
    },
  ]);
  await fixture.clock.advance(1_000);
  expect(waiting()[1]).toMatchObject({
    reason: 'ImagePullBackOff',
    message: expect.stringMatching(
      /^Back-off pulling image "away:1": RegistryUnavailable: image pull failed/,
    ),
  });
  expect(fixture.recordedEvents.filter(({ reason }) => reason === 'BackOff')).toEqual([
    { name: 'web', type: 'Normal', reason: 'BackOff', message: 'Back-off pulling image "away:1"' },
  ]);
  expect(fixture.eventLines()).toContain('Failed: Error: ImagePullBackOff');
  await fixture.end();
});

test('deletes a pod without waiting for its image pull', async () => {
  const fixture = await running({ nginx: { pullMs: 600_000 } });
  const pod = aPod('web');
  await fixture.clock.until(fixture.host.run(pod));
  await fixture.clock.advance(1_000);
  await fixture.clock.until(fixture.host.stop(pod));
  await fixture.clock.advance(1_000);
  expect(fixture.host.lastReportOf('web').gone).toBe(true);
  await fixture.clock.advance(600_000);
  expect(await fixture.runtime.listContainers()).toEqual([]);
  await fixture.end();
});

describe('a container whose image appears', () => {
  const addImage = ({ runtime }: Awaited<ReturnType<typeof running>>) =>
    runtime.importImages({
      archive: (async function* () {})(),
      images: ['late:1'],
      signal: new AbortController().signal,
    });

  test.each([
    ['ImagePullBackOff', 'IfNotPresent', { exists: false }],
    ['ErrImageNeverPull', 'Never', { exists: false }],
    ['ContainerCreating', 'IfNotPresent', { pullMs: 3_000_000 }],
  ])('leaves %s when the node next lists its images', async (reason, imagePullPolicy, image) => {
    const fixture = await running({ 'late:1': image });
    await fixture.clock.until(fixture.host.run(aPod('web', { image: 'late:1', imagePullPolicy })));
    await fixture.clock.advance(320_000);
    expect(waitingOf(fixture)?.reason).toBe(reason);
    await addImage(fixture);
    await fixture.clock.advance(65_000);
    expect(fixture.host.lastReportOf('web').status.phase).toBe('Running');
    await fixture.end();
  });

  test('keeps its back-off with the pull policy Always', async () => {
    const fixture = await running({ 'late:1': { exists: false } });
    await fixture.clock.until(fixture.host.run(aPod('web', { image: 'late:1', imagePullPolicy: 'Always' })));
    await fixture.clock.advance(320_000);
    const events = fixture.eventLines();
    await addImage(fixture);
    await fixture.clock.advance(200_000);
    expect(fixture.eventLines()).toEqual(events);
    await fixture.end();
  });
});
