import { AgentClient } from '../../../actors/node/agent/api/agent-client.ts';
import { batchedEventSink } from '../../../actors/node/agent/api/event-batches.ts';
import { AGENT_LIMITS } from '../../../actors/node/agent/limits.ts';
import { EventRecorder } from '../../../actors/resources/index.ts';
import { ManualClock } from '../../../messaging/memory/index.ts';
import { silentTrace } from '../../../messaging/system/index.ts';
import { countedCluster } from '../../support/counted-cluster.ts';

async function start() {
  const clock = new ManualClock();
  const { world, client, take } = await clock.until(countedCluster(clock));
  const agent = new AgentClient({
    world: world('n1'),
    cluster: 'dev',
    node: 'n1',
    shards: 1,
    limits: AGENT_LIMITS,
  });
  const sink = batchedEventSink(agent, clock);
  const source = { component: 'kubelet', instance: 'n1', inFlight: 1_000 };
  const recorder = new EventRecorder({ sink, clock, trace: silentTrace, ...source });
  const record = (name: string, reason: string, namespace = 'default') =>
    recorder.record(
      { kind: 'Pod', apiVersion: 'v1', namespace, name, uid: name },
      { type: 'Normal', reason, message: reason },
    );
  const stored = async (namespace = 'default') =>
    (await clock.until(client.list('events', { namespace }))).items
      .filter(({ source }: any) => source?.host === 'n1')
      .map(({ involvedObject, reason, count }: any) => `${involvedObject.name} ${reason} ${count}`);
  await clock.advance(1_000);
  take();
  return { clock, agent, record, stored, take };
}

test('a node sends the 400 Events of 100 pods in 7 requests, which the host writes without a read', async () => {
  const { clock, record, stored, take } = await start();
  for (let pod = 0; pod < 100; pod += 1)
    for (const reason of ['Pulling', 'Pulled', 'Created', 'Started']) record(`p${pod}`, reason);
  await clock.advance(500);
  expect(take()).toMatchObject({ messages: 2 * 7, events: 400, reads: 0 });
  expect(await stored()).toHaveLength(400);
});

test('keeps namespaces and counts apart', async () => {
  const { clock, record, stored } = await start();
  for (let count = 0; count < 3; count += 1) record('web', 'BackOff');
  record('dns', 'Started', 'kube-system');
  await clock.advance(1_000);
  expect([await stored(), await stored('kube-system')]).toEqual([['web BackOff 3'], ['dns Started 1']]);
});

test('refuses a list with an Event of another node, namespace or no name, and a list that is too long', async () => {
  const { clock, agent, stored } = await start();
  const event = (metadata: object, host = 'n1') => ({
    kind: 'Event',
    metadata: { namespace: 'default', ...metadata },
    involvedObject: {},
    source: { host },
    reportingInstance: host,
  });
  const id = { plural: 'events', namespace: 'default', name: 'a' };
  const codeOf = (...items: unknown[]) =>
    clock.until(agent.callApi('apply', id, { kind: 'EventList', items }).catch(({ code }) => code));
  expect(await codeOf(event({ name: 'a' }), event({ name: 'b' }, 'n2'))).toBe('FORBIDDEN');
  expect(await codeOf(event({ name: 'a', namespace: 'other' }))).toBe('INVALID');
  expect(await codeOf(event({ name: 'a' }), null)).toBe('INVALID');
  expect(await codeOf(...Array(65).fill(event({ name: 'a' })))).toBe('INVALID');
  expect(await stored()).toEqual([]);
});
