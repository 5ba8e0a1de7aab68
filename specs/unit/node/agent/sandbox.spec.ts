// The configuration of a pod's sandbox.
import { agentFixture, aPod } from '../../../support/fake-host.ts';

test('maps the host ports of main containers and sidecars, but not of plain init containers', async () => {
  const fixture = agentFixture();
  const runSandbox = jest.spyOn(fixture.runtime, 'runPodSandbox');
  const agent = await fixture.start();
  await fixture.clock.until(agent.ready);
  const withHostPort = (name: string, hostPort: number, more: object = {}) => ({
    ...{ name, image: 'nginx', ports: [{ containerPort: 80, hostPort }] },
    ...more,
  });
  const initContainers = [
    withHostPort('first', 8081),
    withHostPort('proxy', 8082, { restartPolicy: 'Always' }),
  ];
  const pod = aPod('web', { ports: [{ containerPort: 80, hostPort: 8083 }] }, { initContainers });
  await fixture.clock.until(fixture.host.run(pod));
  await fixture.clock.advance(1_000);
  expect(runSandbox.mock.calls[0]![0].portMappings?.map(({ hostPort }) => hostPort)).toEqual([8082, 8083]);
  await agent.stop({ leavePods: true });
});
