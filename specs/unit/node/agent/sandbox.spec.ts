// The configuration of a pod's sandbox.
import { aPod, stage } from '../../../support/fake-host.ts';

test("maps the host ports of main containers and sidecars, but not of plain init containers", async () => {
  const all = stage();
  const made = jest.spyOn(all.runtime, 'runPodSandbox');
  const agent = await all.start();
  await all.clock.until(agent.ready);
  const one = (name: string, hostPort: number, more: object = {}) => ({
    ...{ name, image: 'nginx', ports: [{ containerPort: 80, hostPort }] },
    ...more,
  });
  const initContainers = [one('first', 8081), one('proxy', 8082, { restartPolicy: 'Always' })];
  const pod = aPod('web', { ports: [{ containerPort: 80, hostPort: 8083 }] }, { initContainers });
  await all.clock.until(all.host.run(pod));
  await all.clock.advance(1_000);
  expect(made.mock.calls[0]![0].portMappings?.map(({ hostPort }) => hostPort)).toEqual([8082, 8083]);
  await agent.stop({ leavePods: true });
});
