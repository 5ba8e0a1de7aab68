// The agent relists the runtime periodically. A slow list omits sandboxes that were created while it ran.
import { aPod, stage } from '../../../support/fake-host.ts';

test("does not treat a sandbox that was created during a relist as lost", async () => {
  const all = stage();
  const listed = all.runtime.listPodSandbox.bind(all.runtime);
  let takesMs = 0;
  jest.spyOn(all.runtime, 'listPodSandbox').mockImplementation(async (filter) => {
    const answer = await listed(filter);
    await all.clock.sleep(takesMs);
    return answer;
  });
  const agent = await all.start();
  await all.clock.until(agent.ready);
  const started = all.clock.now();
  const missing = { volumes: [{ name: 'c', configMap: { name: 'late' } }] };
  const mount = { volumeMounts: [{ name: 'c', mountPath: '/c' }] };
  await all.clock.until(all.host.run(aPod('web', mount, missing)));
  takesMs = 5_000;
  await all.clock.advance(started + 61_000 - all.clock.now());
  all.host.put('configmaps', 'late', { data: {} });
  await all.clock.advance(10_000);
  expect(all.notes.map(({ reason }) => reason)).not.toContain('SandboxChanged');
  expect(await listed()).toMatchObject([{ attempt: 0, state: 'ready' }]);
  expect(all.host.lastOf('web').status.containerStatuses).toMatchObject([{ ready: true, restartCount: 0 }]);
  await agent.stop({ leavePods: true });
});
