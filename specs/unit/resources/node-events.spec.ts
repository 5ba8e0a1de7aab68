import { handleNodeEvent } from '../../../actors/resources/api/node-events.ts';
import { ManualClock, memoryNetwork, seededRandom } from '../../../messaging/memory/index.ts';

test('creates an Event once when a node sends it to two hosts, and both report success', async () => {
  const clock = new ManualClock();
  const network = memoryNetwork({ clock, random: seededRandom('node-events') });
  const bucket = await clock.until(network.store('h1').bucket('events', { history: 1, storage: 'memory' }));
  const metadata = { name: 'web.1', namespace: 'default' };
  const create = (count: number) => {
    const body = { kind: 'Event', metadata, count, source: { host: 'n1' } };
    const request = { plural: 'events', ...metadata, verb: 'create', options: {}, body };
    return clock.until(handleNodeEvent(bucket, 'n1', request));
  };
  const created = await create(1);
  expect(await create(1)).toEqual(created);
  await expect(create(2)).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
});
