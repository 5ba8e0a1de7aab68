// A node that comes back: after being cut off, after standing still, with an empty disk, or as another machine.
import { encode, HEADER } from '../../../../messaging/envelope.ts';
import { subjectsOf } from '../../../../messaging/subjects.ts';
import { aPod, CLUSTER, NODE, stage } from '../../../support/fake-host.ts';

async function scene() {
  const all = stage();
  const agent = await all.start();
  await all.clock.until(agent.ready);
  await all.clock.until(all.host.run(aPod('web')));
  await all.clock.advance(2_000);
  expect(all.host.lastOf('web').status.phase).toBe('Running');
  return { all, agent };
}

test('a pod that was given away while its node was cut off is stopped soon after its return', async () => {
  const { all, agent } = await scene();
  all.cut('agent-1');
  await all.clock.advance(60_000);
  expect(agent.pods()).toHaveLength(1);
  all.host.acknowledge = () => ({ accepted: false, unknown: true });
  all.mend('agent-1');
  await all.clock.advance(40_000);
  expect(agent.pods()).toEqual([]);
  await agent.stop({ leavePods: true });
});

test('a report says whether the node has heard that the pod is to end', async () => {
  const { all, agent } = await scene();
  expect(all.host.lastOf('web')).toMatchObject({ ending: false, gone: false });
  await all.clock.until(all.host.stop(aPod('web'), 30));
  await all.clock.advance(2_000);
  expect(all.host.lastOf('web')).toMatchObject({ ending: true, gone: true });
  await agent.stop({ leavePods: true });
});

test('a node that was cut off for a moment does not ask for all its pods', async () => {
  const { all, agent } = await scene();
  const before = all.host.reportsOf('web').length;
  all.cut('agent-1');
  await all.clock.advance(5_000);
  all.mend('agent-1');
  await all.clock.advance(20_000);
  expect(all.host.reportsOf('web')).toHaveLength(before);
  await agent.stop({ leavePods: true });
});

test('when the cluster says that the node is ready again, its pods are asked for', async () => {
  const { all, agent } = await scene();
  const before = all.host.reportsOf('web').length;
  const ready = subjectsOf(CLUSTER).fact({ plural: 'nodes', namespace: '', name: NODE }, 'ready');
  all.host.bus.publish(ready, encode({}));
  await all.clock.advance(3_000);
  expect(all.host.reportsOf('web')).toHaveLength(before + 1);
  expect(all.host.lastOf('web').counter).toBe(all.host.reportsOf('web').at(-2)!.counter);
  await agent.stop({ leavePods: true });
});

test('pods of which a machine with an empty disk has nothing are told as gone, ended ones are not', async () => {
  const all = stage();
  const { metadata, spec } = aPod('web');
  const over = aPod('over');
  all.host.podList = [
    { metadata, spec, status: { phase: 'Running' } },
    { metadata: over.metadata, spec: over.spec, status: { phase: 'Succeeded' } },
  ];
  const answers = [{ accepted: false, unknown: false, counter: 9e12 }];
  all.host.acknowledge = () => answers.shift() ?? { accepted: true, unknown: false };
  const agent = await all.start();
  await all.clock.until(agent.ready);
  await all.clock.advance(5_000);
  expect(all.host.reportsOf('web').map(({ gone, counter }) => [gone, counter])).toEqual([
    [true, expect.any(Number)],
    [true, 9e12 + 1],
  ]);
  expect(all.host.reportsOf('over')).toEqual([]);
  await agent.stop({ leavePods: true });
});

test('pods that are here are not missed when the agent starts again', async () => {
  const { all, agent } = await scene();
  await agent.stop({ leavePods: true });
  const { metadata, spec } = aPod('web');
  all.host.podList = [{ metadata, spec, status: { phase: 'Running' } }];
  const next = await all.start();
  await all.clock.until(next.ready);
  await all.clock.advance(70_000);
  expect(all.host.reportsOf('web').filter(({ gone }) => gone)).toEqual([]);
  await next.stop({ leavePods: true });
});

test('an order for another machine of this name is not obeyed: one for a later is left to it, one for a former refused', async () => {
  const { all, agent } = await scene();
  const { bus } = all.host;
  const stop = (epoch: number) => {
    const body = { uid: 'uid-web', namespace: 'default', name: 'web', graceSeconds: 0, fence: 900 };
    const subject = subjectsOf(CLUSTER).node(NODE, 'stop');
    const headers = { [HEADER.epoch]: String(epoch) };
    return bus.request(subject, encode(body), { timeoutMs: 1_000, headers });
  };
  const claims = all.host.claims.length;
  await expect(all.clock.until(stop(2))).rejects.toMatchObject({ code: 'TIMEOUT' });
  expect(all.host.claims.length).toBe(claims + 1);
  const refused = await all.clock.until(stop(0));
  expect(JSON.parse(new TextDecoder().decode(refused.data))).toMatchObject({
    code: 503,
    message: 'node "n1" is now registered by another machine: its epoch is 1, not 0',
  });
  expect(agent.pods()).toHaveLength(1);
  await all.clock.until(stop(1));
  await all.clock.advance(3_000);
  expect(agent.pods()).toEqual([]);
  await agent.stop({ leavePods: true });
});
