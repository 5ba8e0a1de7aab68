// A node that rejoins the cluster: after a partition, after a pause, with an empty disk, or as another machine.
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

test("stops a pod that was deleted during a partition soon after reconnecting", async () => {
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

test("sets `ending` in reports once it has received the stop request", async () => {
  const { all, agent } = await scene();
  expect(all.host.lastOf('web')).toMatchObject({ ending: false, gone: false });
  await all.clock.until(all.host.stop(aPod('web'), 30));
  await all.clock.advance(2_000);
  expect(all.host.lastOf('web')).toMatchObject({ ending: true, gone: true });
  await agent.stop({ leavePods: true });
});

test("does not resend its pod reports after a brief disconnection", async () => {
  const { all, agent } = await scene();
  const before = all.host.reportsOf('web').length;
  all.cut('agent-1');
  await all.clock.advance(5_000);
  all.mend('agent-1');
  await all.clock.advance(20_000);
  expect(all.host.reportsOf('web')).toHaveLength(before);
  await agent.stop({ leavePods: true });
});

test("resends its pod reports when the Node's `ready` fact is published", async () => {
  const { all, agent } = await scene();
  const before = all.host.reportsOf('web').length;
  const ready = subjectsOf(CLUSTER).fact({ plural: 'nodes', namespace: '', name: NODE }, 'ready');
  all.host.bus.publish(ready, encode({}));
  await all.clock.advance(3_000);
  expect(all.host.reportsOf('web')).toHaveLength(before + 1);
  expect(all.host.lastOf('web').counter).toBe(all.host.reportsOf('web').at(-2)!.counter);
  await agent.stop({ leavePods: true });
});

test("with an empty disk, reports its running pods as gone and skips finished ones", async () => {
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

test("does not report existing pods as gone after an agent restart", async () => {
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

test("ignores a request for a newer epoch, and rejects one for an older epoch", async () => {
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
