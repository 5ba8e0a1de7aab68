// Heartbeat monitoring on a host. Only the time during which the host was listening counts towards the timeout, and
// only a heartbeat resets it.
import { encode } from '../../../messaging/envelope.ts';
import { subjectsOf } from '../../../messaging/subjects.ts';
import { KernelWorld } from '../../support/kernel-world.ts';
import { POD_KINDS } from '../../support/kind-sets.ts';

const subjects = subjectsOf('spec');

async function started() {
  const world = new KernelWorld().withKinds(POD_KINDS);
  const host = await world.host('h1');
  await world.agent('n1');
  const client = world.client();
  const bus = world.network.bus('n1-heart');
  const sendHeartbeatsFor = async (ms: number) => {
    for (let passed = 0; passed < ms; passed += 1_000) {
      bus.publish(subjects.beat('n1'), encode({ node: 'n1' }));
      await world.clock.advance(1_000);
    }
  };
  const ready = async () => {
    const { status } = await world.clock.until(client.get('nodes', 'n1'));
    const { conditions } = status as { conditions: { type: string; status: string }[] };
    return conditions.find(({ type }) => type === 'Ready')?.status;
  };
  const nodeEvents = async () => {
    const fieldSelector = 'involvedObject.kind=Node,involvedObject.name=n1';
    const { items } = await world.clock.until(client.list('events', { fieldSelector }));
    const events = items.map(({ type, reason, message, count }) => ({ type, reason, message, count }));
    return events.sort((one, other) => (String(one.reason) < String(other.reason) ? -1 : 1));
  };
  return { world, host, sendHeartbeatsFor, ready, nodeEvents };
}

test('a node becomes Unknown after 40 s without heartbeats, and Ready with the next one', async () => {
  const { world, sendHeartbeatsFor, ready } = await started();
  await sendHeartbeatsFor(50_000);
  expect(await ready()).toBe('True');
  await world.clock.advance(42_000);
  expect(await ready()).toBe('Unknown');
  await sendHeartbeatsFor(3_000);
  expect(await ready()).toBe('True');
});

test('records NodeNotReady and NodeReady Events', async () => {
  const { world, sendHeartbeatsFor, nodeEvents } = await started();
  const event = (reason: string, count: number) => ({
    type: 'Normal',
    reason,
    message: `Node n1 status is now: ${reason}`,
    count,
  });
  await sendHeartbeatsFor(2_000);
  expect(await nodeEvents()).toEqual([event('NodeReady', 1)]);
  await world.clock.advance(42_000);
  expect(await nodeEvents()).toEqual([event('NodeNotReady', 1), event('NodeReady', 1)]);
  await sendHeartbeatsFor(3_000);
  await world.clock.advance(42_000);
  await sendHeartbeatsFor(3_000);
  expect(await nodeEvents()).toEqual([event('NodeNotReady', 2), event('NodeReady', 3)]);
});

test('a restarted host does not mark a node without heartbeats as Ready', async () => {
  const { world, host, ready } = await started();
  await world.clock.advance(45_000);
  expect(await ready()).toBe('Unknown');
  await world.clock.until(host.stop());
  await world.host('h1');
  await world.clock.advance(10_000);
  expect(await ready()).toBe('Unknown');
});

test('a host does not count its own partition as missed heartbeats', async () => {
  const { world, sendHeartbeatsFor, ready } = await started();
  await sendHeartbeatsFor(5_000);
  world.network.faults = { connected: (client) => client !== 'h1' };
  world.network.refresh();
  await world.clock.advance(60_000);
  world.network.faults = {};
  world.network.refresh();
  await world.clock.advance(12_000);
  expect(await ready()).toBe('True');
  await world.clock.advance(45_000);
  expect(await ready()).toBe('Unknown');
});

test('attributes a heartbeat to the node in its subject, not in its body', async () => {
  const { world, ready } = await started();
  const bus = world.network.bus('stranger');
  for (let passed = 0; passed < 45; passed += 1) {
    bus.publish(subjects.beat('stranger'), encode({ node: 'n1' }));
    await world.clock.advance(1_000);
  }
  expect(await ready()).toBe('Unknown');
});
