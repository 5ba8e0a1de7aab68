// Changes to the spec of a running pod: ephemeral containers, images and the deadline.
import { agentFixture, aPod } from '../../../support/fake-host.ts';

const debug = (image: string) => ({ ephemeralContainers: [{ name: 'debug', image }] });

async function setup(container: object = {}, spec: object = {}) {
  const failing = { run: () => ({ exitAfterMs: 100, exitCode: 3 }) };
  const images = { nginx: {}, httpd: {}, failing, large: { pullMs: 2_000 }, huge: { pullMs: 12_000 } };
  const { clock, host, start, runtime } = agentFixture({ runtime: { images } });
  let agent = await start();
  await clock.until(agent.ready);
  let generation = 0;
  const after = async (work: Promise<unknown>) => {
    await clock.until(work);
    await clock.advance(3_000);
    return host.lastReportOf('web').status;
  };
  const update = (ofContainer: object, ofSpec: object = {}) => {
    const pod = aPod('web', { ...container, ...ofContainer }, { ...spec, ...ofSpec });
    generation += 1;
    return after(host.run({ ...pod, metadata: { ...pod.metadata, generation } }));
  };
  const restart = async () => {
    await agent.stop({ leavePods: true });
    agent = await start();
    return after(agent.ready);
  };
  await update({});
  return { update, restart, after, host, runtime, clock };
}

test('an ephemeral container is not restarted and does not affect the pod', async () => {
  const { update, restart } = await setup();
  const expected = {
    phase: 'Running',
    observedGeneration: 2,
    containerStatuses: [{ ready: true, restartCount: 0 }],
    ephemeralContainerStatuses: [{ restartCount: 0, state: { terminated: { exitCode: 3 } } }],
  };
  expect(await update({}, debug('failing'))).toMatchObject(expected);
  expect(await restart()).toMatchObject(expected);
});

test('an ephemeral container survives an agent restart, but not its sandbox', async () => {
  const { update, restart, after, runtime } = await setup();
  const { ephemeralContainerStatuses: running } = await update({}, debug('httpd'));
  expect(running).toMatchObject([{ state: { running: {} } }]);
  expect((await restart()).ephemeralContainerStatuses).toEqual(running);
  await after(runtime.stopPodSandbox((await runtime.listPodSandbox())[0]!.id));
  expect(await restart()).toMatchObject({
    containerStatuses: [{ state: { running: {} } }],
    ephemeralContainerStatuses: [{ restartCount: 0, state: { terminated: {} } }],
  });
});

test('an ephemeral container does not advance initialization, and is removed with the pod', async () => {
  const { update, after, host, runtime } = await setup(
    {},
    { initContainers: [{ name: 'init', image: 'nginx' }] },
  );
  expect(await update({}, debug('failing'))).toMatchObject({
    phase: 'Pending',
    initContainerStatuses: [{ state: { running: {} } }],
    ephemeralContainerStatuses: [{ state: { terminated: { exitCode: 3 } } }],
  });
  await after(host.stop(aPod('web'), 1));
  expect(await runtime.listContainers()).toEqual([]);
});

test.each([
  ['nginx', 'Never', 1],
  ['failing', 'Always', 2],
  ['NOT A NAME', 'Always', 0],
])('a new image replaces %s under the policy %s', async (image, restartPolicy, restartCount) => {
  const { update, restart } = await setup({ image }, { restartPolicy });
  const expected = [{ image: expect.stringContaining('httpd'), ready: true, restartCount }];
  expect((await update({ image: 'httpd' })).containerStatuses).toMatchObject(expected);
  expect((await restart()).containerStatuses).toMatchObject(expected);
});

test.each([
  ['is pulled', 'large', {}, ['True 0', 'True 1']],
  ['takes long to pull', 'huge', {}, ['True 0', 'False 1', 'True 1']],
  ['cannot be pulled', 'NOT A NAME', {}, ['True 0', 'False 1']],
  [
    'has a postStart hook',
    'large',
    { lifecycle: { postStart: { sleep: { seconds: 1 } } } },
    ['True 0', 'False 1', 'True 1'],
  ],
])('Ready and the restart count while a new image %s', async (_, image, container, expected) => {
  const { update, host, clock } = await setup(container);
  const before = host.reportsOf('web').length;
  await update({ image });
  await clock.advance(15_000);
  const reported = host
    .reportsOf('web')
    .slice(before - 1)
    .map(({ status }) => {
      const ready = status.conditions!.find(({ type }) => type === 'Ready')!;
      return `${ready.status} ${status.containerStatuses![0]!.restartCount}`;
    });
  expect(reported.filter((one, at) => one !== reported[at - 1])).toEqual(expected);
});

test('a deadline that is set later fails the pod', async () => {
  const { update } = await setup();
  expect(await update({}, { activeDeadlineSeconds: 4 })).toMatchObject({
    phase: 'Failed',
    reason: 'DeadlineExceeded',
  });
});

test('a pod with seLinuxOptions or empty windowsOptions runs', async () => {
  const securityContext = { windowsOptions: { hostProcess: false } };
  const { host } = await setup(
    { securityContext },
    { securityContext: { seLinuxOptions: { level: 's0:c1,c2' } } },
  );
  expect(host.lastReportOf('web').status.phase).toBe('Running');
});
